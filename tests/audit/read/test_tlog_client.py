"""A log can be read and verified from its tiles with nothing but a key."""

from pathlib import Path

import pytest

from sidecar.audit.format import checkpoints
from sidecar.audit.read import prover, tlog_client
from sidecar.core.log import merkle
from sidecar.core.reason import ProtocolError
from tests.audit.journals import KEY, make_journal

COUNT = 259


@pytest.fixture(scope="module")
def copy(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, list[bytes]]:
    folder = tmp_path_factory.mktemp("published")
    lines = make_journal(folder / "audit", COUNT, COUNT)
    prover.export(folder / "audit", folder / "to", KEY)
    return folder / "to", lines


def test_all_records_and_the_requested_roots_are_returned(
    copy: tuple[Path, list[bytes]],
) -> None:
    folder, lines = copy
    over = checkpoints.verify((folder / "checkpoint").read_bytes(), KEY)
    roots: dict[int, str] = {}
    found = list(
        tlog_client.read_records(
            lambda path: (folder / path).read_bytes(), over, roots, {5, 257, 999}
        )
    )
    assert [one.seq for one in found] == list(range(COUNT))
    tree = merkle.Tree()
    wanted = {}
    for line in lines:
        tree.append(merkle.leaf_hash(line))
        wanted[tree.size] = tree.root().hex()
    assert roots == {5: wanted[5], 257: wanted[257]}


def test_a_bundle_of_another_length_is_refused(copy: tuple[Path, list[bytes]]) -> None:
    folder, _ = copy
    over = checkpoints.verify((folder / "checkpoint").read_bytes(), KEY)
    with pytest.raises(ProtocolError, match=r"tile/entries/000: 0 entries, not 256"):
        list(tlog_client.read_records(lambda _: b"", over, {}))
