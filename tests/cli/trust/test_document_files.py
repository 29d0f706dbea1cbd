"""Trust files that are out of date, or that an editor has saved."""

import json
import shutil
from pathlib import Path

import pytest

from sidecar.core.peers import redis_keys
from sidecar.terminal import BAD_DATA

pytestmark = pytest.mark.redis


def test_version_1_on_disk_is_enough_for_later_changes(operator):
    for version in (2, 3, 4):
        operator.run("trust renew PEERS")
        assert "still has version 1" in operator.enact(version).stdout
        operator.run(f"trust show trust-{version}.draft.json --previous trust.json")
        Path(f"trust-{version}.draft.json").unlink()


def test_an_unsigned_version_beside_the_draft_is_not_trusted(operator):
    operator.run("trust renew PEERS")
    unsigned = Path("trust-2.draft.json").read_bytes()
    operator.enact(2)
    operator.run("trust renew PEERS")
    for name in ("trust-2.json", "trust-2.draft.json"):
        Path(name).write_bytes(unsigned)
    operator.run("trust sign trust-3.draft.json --previous trust.json --key root-1.key", BAD_DATA)


def test_an_updated_file_keeps_its_previous_version_and_publishing_can_be_repeated(operator):
    operator.run("trust renew PEERS")
    operator.enact(2, "--update-file")
    assert Path("trust.json").read_bytes() == Path("trust-2.draft.json").read_bytes()
    assert Path("trust-1.json").read_bytes() == operator.fleet.trust.raw
    assert "already in force" in operator.run("trust publish trust-2.draft.json PEERS").stderr


def test_a_file_that_was_updated_too_early_does_not_skip_the_checks(operator):
    operator.run("trust renew PEERS")
    operator.sign(2)
    shutil.copy("trust-2.draft.json", "trust.json")
    said = operator.run("trust publish trust-2.draft.json PEERS", BAD_DATA).stderr
    assert "give the previous version with --trust" in said


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_reformatted_files_are_read_and_canonical_bytes_are_published(operator, encoding):
    def reformat(path):
        text = json.dumps(json.loads(path.read_bytes()), indent=2) + "\n\n"
        path.write_bytes(text.replace("\n", "\r\n").encode(encoding))

    draft = Path("trust-2.draft.json")
    reformat(Path("trust.json"))
    for edit in ("renew", "set --expires 9d"):
        operator.run(f"trust {edit} PEERS")
        reformat(draft)
    operator.sign(2)
    canonical = draft.read_bytes()
    reformat(draft)
    operator.run(f"trust publish {draft} PEERS")
    assert operator.fleet.servers[0].do("GET", redis_keys.trust_key("test", 2)) == canonical
