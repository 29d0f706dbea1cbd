"""An export verifies like its journal, and damage to one of its files is found and located."""

import shutil
from pathlib import Path

import pytest

from sidecar.audit.format import checkpoints, exports, segments
from sidecar.audit.format.hash_chain import HashChain
from sidecar.audit.read import lookup, prover, tail, verifier
from sidecar.audit.read.verification import export_check
from sidecar.audit.read.verification.result import VerificationReport
from sidecar.core.log import merkle, tiles
from sidecar.core.reason import ProtocolError
from tests.console.records import LogWriter

SIZE = 600
SECOND, LAST = "tile/entries/001", "tile/entries/002.p/88"


@pytest.fixture(scope="module")
def journal(tmp_path_factory) -> Path:
    writer = LogWriter(tmp_path_factory.mktemp("journal"), "prod", "chat")
    for at in range(SIZE):
        writer.decide(1000 + at, reason="EG204")
    writer.close()
    return writer.folder


@pytest.fixture
def export(journal, tmp_path) -> Path:
    prover.export(journal, tmp_path / "export", checkpoints.read_vkey(journal))
    return tmp_path / "export"


def verify(folder, **options) -> VerificationReport:
    return verifier.verify(folder, checkpoints.read_vkey(folder), **options)


def edit(export, index, old=b'"POST"', new=b'"HEAD"'):
    """Edit a record as a text editor would, without correcting its length."""
    [line] = lookup.lines_between(export, index, index + 1)
    path = export / (LAST if index >= 512 else tiles.path(tiles.ENTRIES, index // 256))
    path.write_bytes(path.read_bytes().replace(line, line.replace(old, new)))


def flip(path, at):
    content = bytearray(path.read_bytes())
    content[at] ^= 1
    path.write_bytes(content)


def exchange(one, other):
    first, second = one.read_bytes(), other.read_bytes()
    one.write_bytes(second)
    other.write_bytes(first)


def append(path, more):
    path.write_bytes(path.read_bytes() + more)


def test_an_untouched_export_gives_the_same_result_as_its_journal(journal, export):
    sizes = (0, 300, SIZE, SIZE + 1)
    ours, theirs = verify(export, sizes=sizes), verify(journal, sizes=sizes)
    assert (ours.verified, ours.is_export, ours.records) == (True, True, SIZE)
    assert (ours.ended, ours.bytes_read) == (theirs.ended, theirs.bytes_read)
    assert ours.roots == theirs.roots
    assert (sorted(ours.roots), ours.roots[SIZE]) == ([0, 300, SIZE], ours.checkpoint.root)


def test_all_readers_return_the_records_of_the_journal(journal, export):
    key = checkpoints.read_vkey(export)
    assert list(segments.lines(export)) == list(segments.lines(journal))
    assert tail.last_lines(export, 90)[0] == tail.last_lines(journal, 90)[0]
    assert prover.prove(export, 257, key) == prover.prove(journal, 257, key)
    for span in ((0, 1), (255, 257), (256, 512), (599, 2**63), (600, 601), (5, 5)):
        assert [*lookup.lines_between(export, *span)] == [*lookup.lines_between(journal, *span)]


DAMAGE = {
    "edited": (lambda at: edit(at, 300), 300, SECOND),
    "last of a bundle edited": (lambda at: edit(at, 255), 255, "tile/entries/000"),
    "last of the log edited": (lambda at: edit(at, 599), 599, LAST),
    "made longer": (lambda at: edit(at, 300, new=b'"DELETE"'), 300, SECOND),
    "only a length edited": (lambda at: flip(at / SECOND, 1), 256, SECOND),
    "bundle cut": (lambda at: (at / LAST).write_bytes((at / LAST).read_bytes()[:-9]), 599, LAST),
    "bundle emptied": (lambda at: (at / SECOND).write_bytes(b""), 256, SECOND),
    "entry added": (lambda at: append(at / LAST, tiles.bundle([b'{"v":1}'])), 600, LAST),
    "bundle missing": (lambda at: (at / SECOND).unlink(), 256, "tile/entries"),
    "bundles exchanged": (
        lambda at: exchange(at / "tile/entries/000", at / SECOND), 0, "tile/entries/000"
    ),
    "hash edited": (lambda at: flip(at / "tile/0/001", 32 * 4), 260, "tile/0/001"),
    "hash added": (lambda at: append(at / "tile/0/001", bytes(32)), 256, "tile/0/001"),
    "tile missing": (lambda at: (at / "tile/0/002.p/88").unlink(), 512, "tile/0/002.p/88"),
    "tiles exchanged": (lambda at: exchange(at / "tile/0/000", at / "tile/0/001"), 0, "tile/0/000"),
    "upper hash edited": (lambda at: flip(at / "tile/1/000.p/2", 32), 256, "tile/1/000.p/2"),
}  # fmt: skip


@pytest.mark.parametrize(("damage", "index", "file"), DAMAGE.values(), ids=DAMAGE)
def test_damage_is_named_by_record_and_file(export, damage, index, file):
    damage(export)
    fault = verify(export).fault
    assert (fault.index, fault.where) == (index, file)
    assert ("records themselves are intact" in fault.why) == ("entries" not in file)


def test_an_edit_with_matching_tiles_is_found_by_the_signed_root(export):
    edit(export, 599)
    leaves = map(merkle.leaf_hash, lookup.lines_between(export, 512, SIZE))
    (export / "tile/0/002.p/88").write_bytes(b"".join(leaves))
    assert "differs from the signed one" in verify(export).fault.why


def test_a_reader_that_does_not_verify_still_refuses_a_missing_bundle(export):
    (export / SECOND).unlink()
    with pytest.raises(ProtocolError, match="records 256 to 511"):
        list(segments.lines(export))


def test_a_full_file_stands_for_a_partial_one_that_was_deleted(journal, export):
    """The specification lets a server delete a partial file once the full one exists."""
    chain = HashChain()
    for line in segments.first_lines(journal, 0, 200):
        chain.append_unchecked(line)
    signed = verify(export).checkpoint
    older = type(signed)(signed.origin, 200, chain.tree.root())
    chain = HashChain()
    assert export_check.check(export, older, chain, chain.append_unchecked) is None


def test_partial_files_of_an_earlier_export_are_no_part_of_it(export):
    current = exports.files(export)
    for name in ("tile/entries/001.p/7", "tile/entries/002.p/9", "tile/0/002.p/9", "tile/0/003"):
        (export / name).parent.mkdir(exist_ok=True)
        (export / name).write_bytes(b"")
    assert (exports.files(export), len(current)) == (current, 7)
    assert verify(export).verified


def test_a_full_tile_of_an_upper_level_is_checked(tmp_path):
    tiler, line = tiles.Tiler(), b'{"v":1}'
    leaf = merkle.leaf_hash(line)
    files = [file for _ in range(256**2 + 1) for file in tiler.append(line, leaf)]
    for name, content in (*files, *tiler.partial_files()):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    flip(tmp_path / "tile/1/000", 32 * 255)
    chain = HashChain()
    chain.leaf = leaf
    assert export_check.check(tmp_path, None, chain, lambda _: None)[:2] == (65280, "tile/1/000")


@pytest.mark.parametrize(
    ("name", "lost"),
    [("edited", ()), ("made longer", ()), ("hash edited", ()), ("bundle missing", range(256, 512))],
)
def test_after_a_fault_each_remaining_record_is_passed_on_once(export, name, lost):
    DAMAGE[name][0](export)
    before, after = [], []
    report = verify(export, begin_reading=lambda: before.append, after_fault=after.append)
    assert [one.seq for one in before + after] == [n for n in range(SIZE) if n not in lost]
    assert (report.records, report.unverified_records) == (len(before), len(after))


def test_a_journal_is_read_on_after_a_line_that_is_no_record(journal, tmp_path):
    copy = shutil.copytree(journal, tmp_path / "copy")
    lines = list(segments.lines(copy))
    (copy / segments.name(0)).write_bytes(b"".join([*lines[:9], b"?\n", *lines[10:20]]))
    (copy / segments.name(1)).write_bytes(b"".join(lines[20:]))
    after = []
    report = verify(copy, after_fault=after.append)
    assert (report.fault.index, report.unreadable_lines) == (9, 1)
    assert [one.seq for one in after] == list(range(10, SIZE))
