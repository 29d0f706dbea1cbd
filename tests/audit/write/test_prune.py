"""Pruning real files: compared with an unpruned copy, and interrupted at each step."""

import errno
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from sidecar.audit.format import log_start, segments
from sidecar.audit.format.log_start import UNPRUNED, LogStart
from sidecar.audit.read import prover, rollback_check, verifier
from sidecar.audit.read.prover import PrunedError
from sidecar.audit.write import prune, recovery
from sidecar.audit.write.prune import Pruner
from sidecar.core.canonical import Json
from sidecar.core.decision.gate import Gate
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.merkle import Tree, leaf_hash
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host import atomic_file
from tests.audit import journals
from tests.audit.journals import KEY, ORIGIN
from tests.support import builders

RECORDS = 36
SEGMENT_BYTES = 1500


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, list[bytes]]:
    """Return a journal of about ten segments and its lines; tests must not change it."""
    folder = tmp_path_factory.mktemp("prune") / "audit"
    lines = journals.make_journal(folder, RECORDS, RECORDS, SEGMENT_BYTES)
    assert len(segments.find(folder)) > 8
    return folder, lines


@pytest.fixture
def lines(folder: Path, made: tuple[Path, list[bytes]]) -> list[bytes]:
    """Copy this journal to `folder`, and return its lines."""
    shutil.copytree(made[0], folder)
    return list(made[1])


def there(folder: Path) -> list[int]:
    """Return the numbers of all segment files in a folder, including ignored ones."""
    return sorted(segments.number_of(path) for path in folder.glob("*.jsonl"))


def remembered(lines: list[bytes], size: int) -> Checkpoint:
    tree = Tree()
    for line in lines[:size]:
        tree.append(leaf_hash(line))
    return Checkpoint(ORIGIN, size, tree.root())


@settings(
    max_examples=6, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(st.lists(st.integers(1, 7), min_size=1, max_size=3, unique=True).map(sorted))
def test_a_pruned_journal_matches_an_unpruned_copy(
    made: tuple[Path, list[bytes]], tmp_path_factory: pytest.TempPathFactory, points: list[int]
) -> None:
    folder, twin = (tmp_path_factory.mktemp("twins") / name for name in ("audit", "twin"))
    shutil.copytree(made[0], folder)
    lines = list(made[1])
    start, bases = UNPRUNED, list[LogStart]()
    for segment in points:
        start = journals.announce(folder, lines, segment)
        bases.append(start)
        journals.write_checkpoint(folder, lines)
        shutil.copytree(folder, twin, dirs_exist_ok=True)
        prune.prune_to(folder, start)
    (twin / log_start.BASE).unlink(missing_ok=True)

    ours, theirs = recovery.read_journal(folder, KEY), recovery.read_journal(twin, KEY)
    assert (ours.chain.tree.root(), ours.chain.prev) == (
        theirs.chain.tree.root(),
        theirs.chain.prev,
    )
    assert (ours.segment_number, ours.offset) == (theirs.segment_number, theirs.offset)
    assert ours.boundaries == theirs.boundaries[points[-1] :]
    report, whole = verifier.verify(folder, KEY), verifier.verify(twin, KEY)
    assert report.verified
    assert (report.size, report.tail_records) == (whole.records, 0)
    first, last = start.pruned, len(lines) - 1
    for index in {0, first - 1, first, first + 1, (first + last) // 2, last}:
        if index < first:
            with pytest.raises(PrunedError, match=f"record {start.record}"):
                prover.prove(folder, index, KEY)
        else:
            assert prover.prove(folder, index, KEY) == prover.prove(twin, index, KEY)
    roots = {one.pruned for one in bases if one.record >= start.pruned}
    for size in range(len(lines) + 1):
        comparable = size >= start.pruned or size in roots
        assert rollback_check.check_extends(folder, remembered(lines, size), KEY) == comparable


def announced(folder: Path, start: LogStart) -> None:
    """Stop after the `prune` record was written and signed."""


def based(folder: Path, start: LogStart) -> None:
    (folder / log_start.BASE).write_bytes(log_start.encode(start))


def half_based(folder: Path, start: LogStart) -> None:
    (folder / "base.new").write_bytes(log_start.encode(start)[:40])


def half_removed(folder: Path, start: LogStart) -> None:
    based(folder, start)
    for path in segments.find_pruned(folder, start.boundary.segment)[:2]:
        path.unlink()


@pytest.mark.parametrize("step", [announced, half_based, based, half_removed, prune.prune_to])
async def test_a_crash_between_any_two_steps_leaves_a_complete_journal(
    folder: Path, lines: list[bytes], step: Callable[[Path, LogStart], None]
) -> None:
    start = journals.announce(folder, lines, 4)
    journals.write_checkpoint(folder, lines)
    step(folder, start)
    report = verifier.verify(folder, KEY)
    assert report.verified
    assert report.size == len(lines)
    journal = journals.open_journal(folder)
    assert journal.seq == len(lines)
    recovered = journal.recovery
    assert recovered is not None
    boundaries = list(recovered.boundaries)
    pruner = make_pruner(folder, recovered.start, boundaries, signed=len(lines), now_ms=None)
    await pruner.run_step()
    journal.close()
    assert there(folder)[0] == (0 if step in (announced, half_based) else 4)
    assert verifier.verify(folder, KEY).verified


def test_a_crash_before_the_record_is_signed_changes_nothing(
    folder: Path, lines: list[bytes]
) -> None:
    start = journals.announce(folder, lines, 4)
    assert recovery.read_journal(folder, KEY).start == UNPRUNED
    based(folder, start)
    with pytest.raises(ProtocolError, match="no checkpoint covers"):
        recovery.read_journal(folder, KEY)


def make_pruner(
    folder: Path,
    start: LogStart,
    boundaries: list[log_start.SegmentBoundary],
    *,
    signed: int,
    now_ms: int | None,
    write: Callable[[Mapping[str, Json]], int | None] = lambda _: None,
    told: list[LogStart | Exception] | None = None,
    retention_ms: int = 1,
) -> Pruner:
    return Pruner(
        folder, start, boundaries, retention_ms,
        signed_size=lambda: signed, signed_time_ms=lambda: now_ms, write_record=write,
        on_result=(told if told is not None else []).append,
    )  # fmt: skip


FAR = builders.NOW + 10_000


def test_only_old_signed_segments_before_the_last_two_are_pruned(
    folder: Path, lines: list[bytes]
) -> None:
    boundaries = recovery.read_journal(folder, KEY).boundaries
    whole = prune.find_boundary(folder, boundaries, RECORDS, FAR)
    assert whole == boundaries[-2]
    assert prune.find_boundary(folder, boundaries, boundaries[3].size, FAR) == boundaries[3]
    assert prune.find_boundary(folder, boundaries, boundaries[3].size - 1, FAR) == boundaries[2]
    assert prune.find_boundary(folder, boundaries, 0, FAR) is None
    # Record i was written at NOW + i ms.
    assert (
        prune.find_boundary(folder, boundaries, RECORDS, builders.NOW + boundaries[3].size)
        == boundaries[3]
    )
    assert (
        prune.find_boundary(folder, boundaries, RECORDS, builders.NOW + boundaries[3].size - 1)
        == boundaries[2]
    )
    for few in range(3):
        assert prune.find_boundary(folder, boundaries[:few], RECORDS, FAR) is None


@pytest.mark.parametrize(("now_ms", "retention_ms"), [(None, 1), (FAR, 0), (builders.NOW, 1)])
async def test_nothing_is_pruned_without_a_signed_time_a_retention_or_old_records(
    folder: Path, lines: list[bytes], now_ms: int | None, retention_ms: int
) -> None:
    asked: list[Mapping[str, Json]] = []
    boundaries = list(recovery.read_journal(folder, KEY).boundaries)
    pruner = make_pruner(
        folder, UNPRUNED, boundaries, signed=RECORDS, now_ms=now_ms, retention_ms=retention_ms,
        write=asked.append,
    )  # fmt: skip
    await pruner.run_step()
    assert asked == []


async def test_nothing_is_pruned_if_the_prune_record_cannot_be_written(
    folder: Path, lines: list[bytes]
) -> None:
    boundaries = list(recovery.read_journal(folder, KEY).boundaries)
    pruner = make_pruner(folder, UNPRUNED, boundaries, signed=RECORDS, now_ms=FAR)
    await pruner.run_step()
    await pruner.run_step()
    assert log_start.read_raw(folder) is None
    assert len(there(folder)) == len(boundaries)


async def test_segments_are_deleted_once_the_prune_record_is_signed(
    folder: Path, lines: list[bytes]
) -> None:
    journal = journals.open_journal(folder)
    assert journal.recovery is not None
    recorder = journals.make_recorder(journal, Gate())
    boundaries, told = list(journal.recovery.boundaries), list[LogStart | Exception]()
    signed = RECORDS

    def write(detail: Mapping[str, Json]) -> int | None:
        assert recorder.record_state_change("prune", detail, builders.now())
        return journal.seq - 1

    pruner = Pruner(
        folder, UNPRUNED, boundaries, 1, signed_size=lambda: signed, signed_time_ms=lambda: FAR,
        write_record=write,
        on_result=told.append,
    )  # fmt: skip
    last = boundaries[-2]
    for _ in range(2):
        await pruner.run_step()
        assert journal.seq == RECORDS + 1, "said once"
        assert log_start.read_raw(folder) is None
    lines += journal.unsequenced
    journals.write_checkpoint(folder, lines)
    signed = RECORDS + 1
    await pruner.run_step()
    assert told == [LogStart(last, RECORDS)]
    assert pruner.log_start == told[0]
    assert boundaries[0] == last
    assert there(folder) == [last.segment, last.segment + 1]
    await pruner.run_step()
    assert journal.seq == RECORDS + 1, "nothing more is old"
    journal.close()
    assert verifier.verify(folder, KEY).verified


@pytest.mark.parametrize("spoilt", [0, 3])
async def test_damaged_segments_are_not_pruned(
    folder: Path, lines: list[bytes], spoilt: int
) -> None:
    """Damaged segments are evidence."""
    boundaries, told = (
        list(recovery.read_journal(folder, KEY).boundaries),
        list[LogStart | Exception](),
    )
    path = folder / segments.name(spoilt)
    path.write_bytes(path.read_bytes().replace(b"EG905", b"EG904"))
    asked: list[Mapping[str, Json]] = []
    pruner = make_pruner(
        folder, UNPRUNED, boundaries, signed=RECORDS, now_ms=FAR, told=told,
        write=asked.append,
    )  # fmt: skip
    await pruner.run_step()
    await pruner.run_step()
    assert asked == []
    assert [type(one) for one in told] == [ProtocolError]


def test_a_journal_cannot_start_at_a_segment_with_other_records(
    folder: Path, lines: list[bytes]
) -> None:
    start = journals.announce(folder, lines, 4)
    journals.write_checkpoint(folder, lines)
    path = folder / segments.name(4)
    path.write_bytes(path.read_bytes().partition(b"\n")[2])  # one record less
    with pytest.raises(ProtocolError, match="differs from what was written"):
        prune.prune_to(folder, start)
    assert log_start.read_raw(folder) is None
    assert (folder / segments.name(0)).exists()


async def prune_open_journal(folder: Path) -> list[LogStart | Exception]:
    """Run four steps of pruning on a journal that is in use, and return the results."""
    journal = journals.open_journal(folder)
    assert journal.recovery is not None
    recorder, told = journals.make_recorder(journal, Gate()), list[LogStart | Exception]()
    pruner = make_pruner(
        folder, UNPRUNED, list(journal.recovery.boundaries), signed=RECORDS + 1, now_ms=FAR,
        told=told,
        write=lambda detail: (
            recorder.record_state_change("prune", detail, builders.now()) and journal.seq - 1
        ),
    )  # fmt: skip
    for _ in range(4):
        await pruner.run_step()
    journal.close()
    return told


async def test_pruning_stops_after_an_error_and_reports_it_once(
    folder: Path, lines: list[bytes]
) -> None:
    """A folder with the name of the temporary file prevents the replacement of `base`."""
    (folder / "base.new").mkdir()
    told = await prune_open_journal(folder)
    assert [type(one) for one in told] == [IsADirectoryError]
    assert (folder / segments.name(0)).exists()


async def test_pruning_continues_after_the_disk_was_too_full_for_its_first_step(
    folder: Path, lines: list[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Pruning itself makes room."""
    replace, full = atomic_file.replace, [errno.ENOSPC, errno.EDQUOT]

    def crowded(path: Path, *rest: Any, **more: Any) -> None:
        if path.name == log_start.BASE and full:
            raise OSError(full.pop(), "full")
        replace(path, *rest, **more)

    monkeypatch.setattr(atomic_file, "replace", crowded)
    told = await prune_open_journal(folder)
    assert [type(one) for one in told] == [LogStart]
    assert not (folder / segments.name(0)).exists()


def test_a_truncated_log_is_detected_after_pruning_too(folder: Path, lines: list[bytes]) -> None:
    start = journals.announce(folder, lines, 4)
    journals.write_checkpoint(folder, lines)
    prune.prune_to(folder, start)
    for size, other in ((len(lines) + 1, [*lines, b"more"]), (len(lines), [*lines[:-1], b"else"])):
        with pytest.raises(ProtocolError) as caught:
            rollback_check.check_extends(folder, remembered(other, size), KEY)
        expected = Reason.AUDIT_TRUNCATED if size > len(lines) else Reason.AUDIT_INCONSISTENT
        assert caught.value.reason is expected
    with pytest.raises(ProtocolError) as caught:
        rollback_check.check_extends(folder, remembered([b"x", *lines[1:]], start.pruned), KEY)
    assert caught.value.reason is Reason.AUDIT_INCONSISTENT
    assert not rollback_check.check_extends(folder, remembered(lines, start.pruned - 1), KEY)


def test_a_pruned_log_cannot_be_exported(folder: Path, tmp_path: Path, lines: list[bytes]) -> None:
    start = journals.announce(folder, lines, 4)
    journals.write_checkpoint(folder, lines)
    prune.prune_to(folder, start)
    with pytest.raises(PrunedError, match=f"records 0 to {start.pruned - 1}"):
        prover.export(folder, tmp_path / "to", KEY)
    assert not (tmp_path / "to").exists()
