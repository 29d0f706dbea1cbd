"""Signing and flushing off the hot path, and the holds when one of them is too slow."""

import asyncio
import errno
import os
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractContextManager, asynccontextmanager
from pathlib import Path

import pytest

from sidecar.audit.format import checkpoints
from sidecar.audit.read import verifier
from sidecar.audit.write import recovery, sequencer
from sidecar.audit.write.flush import Flush
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.audit.write.sequencer import Sequencer
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import HoldKind
from sidecar.core.instant import Now
from sidecar.core.log.merkle import Tree, leaf_hash
from sidecar.core.reason import Reason
from sidecar.runtime.config import sections
from sidecar.runtime.host import clock as clocks
from tests.audit import journals
from tests.audit.journals import DENIAL, HEAD, KEY, ORIGIN, SIGNER
from tests.support import builders, descriptors, mounted
from tests.support.builders import now
from tests.support.compiled import COMPILED, WHY
from tests.support.waiting import until


class Clock:
    """A clock that only moves when a test changes it."""

    def __init__(self) -> None:
        self.ms = 0

    def __call__(self) -> Now:
        return builders.now(self.ms)


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def sequence(journal: Journal, gate: Gate, clock: Clock) -> Sequencer:
    settings = sections.Audit(dir=journal.folder, sync_period_ms=1, unsynced_max_ms=500)
    return Sequencer(
        journal,
        SIGNER,
        ORIGIN,
        settings,
        clock=clock,
        place_hold=gate.place_hold,
        lift_hold=gate.lift_hold,
    )


def append(recorder: Recorder, count: int) -> None:
    for _ in range(count):
        assert recorder.record_decision(DENIAL, HEAD, None, builders.now()) is not None


@asynccontextmanager
async def running(sequence: Sequencer) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(sequence.run())
        try:
            yield
        finally:
            sequence.stop()


async def test_records_are_signed_by_a_checkpoint_over_their_tree(
    folder: Path, journal: Journal, recorder: Recorder, sequence: Sequencer
) -> None:
    append(recorder, 5)
    tree = Tree()
    for line in journal.unsequenced:
        tree.append(leaf_hash(line))
    reported: list[object] = []
    sequence.on_checkpoint = lambda: reported.append(sequence.checkpoint)
    async with running(sequence):
        await until(lambda: sequence.gauges.checkpoint_size == 5)
    assert reported == [sequence.checkpoint]
    signed = checkpoints.read(folder, KEY)
    assert signed is not None
    assert (signed.size, signed.root, signed.origin) == (5, tree.root(), ORIGIN)
    assert sequence.checkpoint == signed
    assert verifier.verify(folder, KEY).verified


async def test_a_stop_signs_everything_up_to_it(
    folder: Path, recorder: Recorder, sequence: Sequencer
) -> None:
    """The clock stands still, so no further checkpoint is due; the stop writes one nevertheless."""
    async with running(sequence):
        append(recorder, 1)
        await until(lambda: sequence.gauges.checkpoint_size == 1)
        append(recorder, 1000)
    assert sequence.gauges.checkpoint_size == 1001
    assert verifier.verify(folder, KEY).tail_records == 0


async def test_a_cancelled_sequencer_signs_everything(
    folder: Path, recorder: Recorder, sequence: Sequencer
) -> None:
    append(recorder, 10)
    task = asyncio.get_running_loop().create_task(sequence.run())
    await until(lambda: sequence.gauges.checkpoint_size == 10)
    append(recorder, 10)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert verifier.verify(folder, KEY).tail_records == 0


async def test_a_callback_that_waits_for_the_disk_does_not_wait_for_the_period(
    journal: Journal, recorder: Recorder, gate: Gate, clock: Clock
) -> None:
    settings = sections.Audit(dir=journal.folder, sync_period_ms=3_600_000, unsynced_max_ms=500)
    sequence = Sequencer(
        journal,
        SIGNER,
        ORIGIN,
        settings,
        clock=clock,
        place_hold=gate.place_hold,
        lift_hold=gate.lift_hold,
    )
    durable: list[int] = []
    async with running(sequence):
        for _ in range(3):  # each of the later ones comes while the disk is at work
            append(recorder, 1)
            seq = journal.seq
            recorder.when_durable(lambda seq=seq: durable.append(journal.durable - seq))  # type: ignore[misc]
            await asyncio.sleep(0)
        assert journal.has_waiters
        await until(lambda: len(durable) == 3)
        assert min(durable) >= 0, "nobody is told before the record is on the disk"
        recorder.when_durable(lambda: durable.append(0))
        assert len(durable) == 4, "what is on the disk need not be waited for"


async def test_callbacks_are_not_called_if_the_disk_fails(
    journal: Journal, recorder: Recorder, gate: Gate, sequence: Sequencer
) -> None:
    reported: list[bool] = []
    append(recorder, 1)
    (journal.folder / "00000000.jsonl").unlink()
    recorder.when_durable(lambda: reported.append(True))
    async with running(sequence):
        await until(lambda: journal.failed is not None)
    assert not reported
    assert [hold.reason for hold in gate.snapshot.holds] == [Reason.AUDIT_UNWRITABLE]


async def test_checkpoints_keep_their_period_and_need_new_records(
    recorder: Recorder, sequence: Sequencer, clock: Clock
) -> None:
    async with running(sequence):
        append(recorder, 1)
        await until(lambda: sequence.gauges.checkpoints == 1)
        append(recorder, 1)
        await until(lambda: sequence.gauges.durable == 2)
        assert sequence.gauges.checkpoints == 1, "the period has not passed"
        clock.ms += 1000
        await until(lambda: sequence.gauges.checkpoints == 2)
        clock.ms += 5000
        append(recorder, 0)
    assert sequence.gauges.checkpoints == 2, "nothing new, nothing to sign"


async def test_the_sequencer_sleeps_while_no_record_arrives(
    recorder: Recorder, sequence: Sequencer, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    visits = 0
    visit = Sequencer._drive_flush

    def count(self: Sequencer, now: Now) -> None:
        nonlocal visits
        visits += 1
        visit(self, now)

    monkeypatch.setattr(Sequencer, "_drive_flush", count)
    async with running(sequence):
        append(recorder, 1)
        await until(lambda: sequence.gauges.checkpoint_size == 1)
        await until(sequence._is_idle)
        await asyncio.sleep(0)
        before = visits
        await asyncio.sleep(0.2)  # ten periods
        assert visits <= before + 1
        append(recorder, 1)
        await until(lambda: sequence.gauges.durable == 2)


async def test_signing_continues_from_the_recovered_checkpoint(
    folder: Path, gate: Gate, clock: Clock
) -> None:
    journals.make_journal(folder, records=7, signed=4)
    journal = journals.open_journal(folder)
    again = Sequencer(
        journal, SIGNER, ORIGIN, sections.Audit(dir=folder),
        clock=clock, place_hold=gate.place_hold, lift_hold=gate.lift_hold,
    )  # fmt: skip
    append(journals.make_recorder(journal, gate), 2)
    async with running(again):
        pass
    journal.close()
    report = verifier.verify(folder, KEY)
    assert (report.records, report.tail_records, report.fault) == (9, 0, None)


class Disk:
    """A real disk that can be made to hang or to fail."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.free = threading.Event()
        self.free.set()
        self.entered = threading.Event()
        self.error: OSError | None = None
        self.calls = 0
        real = Flush.run

        def run(flush: Flush) -> int | None:
            self.calls += 1
            self.entered.set()
            assert self.free.wait(10)
            if self.error is not None:
                raise self.error
            return real(flush)

        monkeypatch.setattr(Flush, "run", run)


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> Disk:
    if COMPILED:
        pytest.skip(WHY)
    return Disk(monkeypatch)


async def test_a_disk_that_hangs_holds_the_gate_until_it_has_caught_up(
    recorder: Recorder, sequence: Sequencer, clock: Clock, gate: Gate, disk: Disk
) -> None:
    async with running(sequence):
        disk.free.clear()
        append(recorder, 1)
        await until(disk.entered.is_set)
        clock.ms += 500
        append(recorder, 1)  # the loop and the journal go on meanwhile
        await until(lambda: sequence.gauges.size == 2)
        assert not gate.snapshot.holds, "exactly the bound is still within it"
        clock.ms += 1
        await until(lambda: bool(gate.snapshot.holds))
        hold = gate.snapshot.holds[0]
        assert (hold.reason, hold.kind) == (Reason.AUDIT_BACKPRESSURE, HoldKind.PASSING)
        disk.free.set()
        await until(lambda: not gate.snapshot.holds)
        assert sequence.gauges.durable == 2


async def test_an_idle_log_is_never_behind(
    sequence: Sequencer, recorder: Recorder, clock: Clock, gate: Gate
) -> None:
    seen: list[Reason] = []
    gate._changed = lambda snapshot: seen.extend(hold.reason for hold in snapshot.holds)
    async with running(sequence):
        append(recorder, 1)
        await until(sequence._is_idle)
        clock.ms += 3_600_000
        append(recorder, 1)
        await until(lambda: sequence.gauges.durable == 2)
    assert seen == []


@pytest.mark.parametrize("number", [errno.EIO, errno.ENOSPC, errno.EROFS, errno.EDQUOT])
async def test_a_sync_error_holds_the_gate_for_good_and_is_never_retried(
    number: int,
    folder: Path,
    recorder: Recorder,
    sequence: Sequencer,
    gate: Gate,
    disk: Disk,
) -> None:
    disk.error = OSError(number, os.strerror(number))
    append(recorder, 1)
    async with running(sequence):
        await until(lambda: bool(gate.snapshot.holds))
        hold = gate.snapshot.holds[0]
        assert (hold.reason, hold.kind) == (Reason.AUDIT_UNWRITABLE, HoldKind.LATCHED)
        disk.error = None
        size = (folder / "00000000.jsonl").stat().st_size
        assert recorder.record_decision(DENIAL, HEAD, None, builders.now()) is None
    assert disk.calls == 1
    assert (folder / "00000000.jsonl").stat().st_size == size
    signed = checkpoints.read(folder, KEY)
    assert signed is not None
    assert signed.size == 0


async def test_an_error_of_the_last_sync_holds_the_gate(
    recorder: Recorder, sequence: Sequencer, gate: Gate, disk: Disk
) -> None:
    disk.error = OSError(errno.EIO, "input/output error")
    append(recorder, 1)
    sequence.stop()
    await sequence.run()
    assert gate.snapshot.holds[0].reason is Reason.AUDIT_UNWRITABLE


async def test_a_checkpoint_that_cannot_be_written_holds_the_gate(
    folder: Path, recorder: Recorder, sequence: Sequencer, gate: Gate
) -> None:
    (folder / "checkpoint.new").mkdir()
    append(recorder, 1)
    async with running(sequence):
        await until(lambda: bool(gate.snapshot.holds))
    assert gate.snapshot.holds[0].reason is Reason.AUDIT_UNWRITABLE


async def test_a_log_on_a_full_disk_continues_once_there_is_room(
    tmp_path: Path, gate: Gate
) -> None:
    with mounted.small_disk(tmp_path / "small") as disk:
        journal = journals.open_journal(disk / "audit", segment_bytes=100_000)
        recorder = journals.make_recorder(journal, gate)
        settings = sections.Audit(dir=journal.folder, sync_period_ms=1, checkpoint_period_ms=1)
        sequence = Sequencer(
            journal,
            SIGNER,
            ORIGIN,
            settings,
            clock=clocks.now,
            place_hold=gate.place_hold,
            lift_hold=gate.lift_hold,
        )
        async with running(sequence):
            append(recorder, 5)
            await until(lambda: sequence.gauges.checkpoint_size == 5)
            ballast = mounted.fill(disk)
            while recorder.record_decision(DENIAL, HEAD, None, now()) is not None:
                await asyncio.sleep(0)
            assert gate.snapshot.closed_reason is Reason.AUDIT_UNWRITABLE
            written = journal.seq - 1  # the last one waits
            await until(lambda: journal.durable == written)
            recorder.record_decision(DENIAL, HEAD, None, now())
            ballast.unlink()
            await until(lambda: not gate.snapshot.holds)
            append(recorder, 3)
        journal.close()
        found = verifier.verify(journal.folder, KEY)
        assert (found.fault, found.records) == (None, written + 5)


async def test_a_checkpoint_that_finds_no_room_is_written_later(
    recorder: Recorder, sequence: Sequencer, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    write, failures = checkpoints.write, [errno.ENOSPC, errno.EDQUOT]

    def full(folder: Path, sealed: str) -> None:
        if failures:
            raise OSError(failures.pop(), "full")
        write(folder, sealed)

    monkeypatch.setattr(checkpoints, "write", full)
    append(recorder, 1)
    async with running(sequence):
        await until(lambda: sequence.gauges.checkpoint_size == 1)
    assert not gate.snapshot.holds


@pytest.mark.parametrize("shortage", [descriptors.none_left, descriptors.one_left])
async def test_a_log_without_descriptors_catches_up_when_they_are_back(
    folder: Path, gate: Gate, shortage: Callable[[], AbstractContextManager[None]]
) -> None:
    """With one descriptor, a new segment can be created, but its folder cannot be synced."""
    journal = journals.open_journal(folder, segment_bytes=1500)
    recorder = journals.make_recorder(journal, gate)
    made = Sequencer(
        journal, SIGNER, ORIGIN, sections.Audit(folder, sync_period_ms=1, checkpoint_period_ms=1),
        clock=clocks.now, place_hold=gate.place_hold, lift_hold=gate.lift_hold,
    )  # fmt: skip
    await asyncio.to_thread(int)  # the first thread imports modules
    async with running(made):
        with shortage():
            append(recorder, 10)
            await until(lambda: journal.durable == 10 or journal.failed is not None)
        assert (journal.failed, journal.lacks_segment_space) == (None, False)
        while journal.segment_number < 2:
            append(recorder, 1)
            await until(lambda: made.gauges.checkpoint_size == journal.seq)
    assert not gate.snapshot.holds
    journal.close()
    assert verifier.verify(folder, KEY).verified


async def test_a_cancelled_sequencer_does_not_cancel_the_next_one(sequence: Sequencer) -> None:
    """Only the compiled build can fail this."""
    task = asyncio.create_task(sequence.run())
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
    sequence.stop()
    second = asyncio.create_task(sequence.run())
    await asyncio.wait([second])
    assert (task.cancelled(), second.cancelled()) == (True, False)


async def test_a_checkpoint_never_precedes_its_records(
    folder: Path, recorder: Recorder, sequence: Sequencer, disk: Disk
) -> None:
    """The old checkpoint must stay in place while newer records are not durable yet."""
    disk.free.clear()
    append(recorder, 3)
    async with running(sequence):
        await until(disk.entered.is_set)
        signed = checkpoints.read(folder, KEY)
        assert signed is not None
        assert signed.size == 0
        disk.free.set()
        await until(lambda: sequence.gauges.checkpoint_size == 3)


async def test_a_deleted_journal_file_holds_the_gate(
    folder: Path, recorder: Recorder, sequence: Sequencer, gate: Gate
) -> None:
    async with running(sequence):
        (folder / "00000000.jsonl").unlink()
        append(recorder, 1)
        await until(lambda: bool(gate.snapshot.holds))
    assert gate.snapshot.holds[0].reason is Reason.AUDIT_UNWRITABLE


async def test_a_too_large_backlog_holds_the_gate_until_it_is_hashed(
    monkeypatch: pytest.MonkeyPatch, recorder: Recorder, sequence: Sequencer, gate: Gate
) -> None:
    seen: list[Reason] = []
    monkeypatch.setattr(sequencer, "BACKLOG_MAX", 100)
    gate._changed = lambda snapshot: seen.extend(hold.reason for hold in snapshot.holds)
    append(recorder, 101)
    async with running(sequence):
        await until(lambda: bool(seen) and not gate.snapshot.holds)
    assert set(seen) == {Reason.AUDIT_BACKPRESSURE}


async def test_an_unrecovered_journal_holds_the_gate_and_is_not_changed(
    folder: Path, gate: Gate, clock: Clock
) -> None:
    journal = Journal(folder, 1000)
    made = Sequencer(
        journal, SIGNER, ORIGIN, sections.Audit(dir=folder),
        clock=clock, place_hold=gate.place_hold, lift_hold=gate.lift_hold,
    )  # fmt: skip
    async with running(made):
        await until(lambda: bool(gate.snapshot.holds))
    assert gate.snapshot.holds[0].kind is HoldKind.LATCHED
    journal.close()
    assert checkpoints.read(folder, KEY) is None


async def test_segments_are_prepared_and_closed_while_records_are_written(
    folder: Path, gate: Gate
) -> None:
    journal = journals.open_journal(folder, segment_bytes=20_000)
    recorder = journals.make_recorder(journal, gate)
    made = Sequencer(
        journal, SIGNER, ORIGIN, sections.Audit(dir=folder, sync_period_ms=1),
        clock=builders.now, place_hold=gate.place_hold, lift_hold=gate.lift_hold,
    )  # fmt: skip
    async with running(made):
        for _ in range(20):
            append(recorder, 10)
            await until(lambda: made.gauges.durable == journal.seq)
    journal.close()
    report = verifier.verify(folder, KEY)
    assert report.segments > 3
    assert (report.records, report.fault) == (200, None)


async def test_a_full_segment_that_cannot_be_closed_holds_the_gate(
    folder: Path, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Some file systems report a failed write only when the file is closed."""
    journal = journals.open_journal(folder, segment_bytes=1500)
    recorder = journals.make_recorder(journal, gate)
    settings = sections.Audit(dir=folder, sync_period_ms=1)
    sequence = Sequencer(
        journal,
        SIGNER,
        ORIGIN,
        settings,
        clock=Clock(),
        place_hold=gate.place_hold,
        lift_hold=gate.lift_hold,
    )
    first, close = journal._segment, os.close

    def refuse(descriptor: int) -> None:
        close(descriptor)
        if descriptor == first:
            raise OSError(errno.EDQUOT, "quota exceeded")

    monkeypatch.setattr(os, "close", refuse)
    async with running(sequence):
        while not gate.snapshot.holds:
            recorder.record_decision(DENIAL, HEAD, None, builders.now())
            await asyncio.sleep(0.002)
        assert gate.snapshot.holds[0].reason is Reason.AUDIT_UNWRITABLE
        assert recorder.record_decision(DENIAL, HEAD, None, builders.now()) is None
    monkeypatch.setattr(os, "close", close)
    journal.close()


async def test_syncs_are_counted_by_duration(recorder: Recorder, sequence: Sequencer) -> None:
    append(recorder, 1)
    async with running(sequence):
        await until(lambda: sequence.gauges.durable == 1)
    gauges = sequence.gauges
    assert sum(gauges.sync_counts) >= 1
    assert len(gauges.sync_counts) == len(sequencer.SYNC_BOUNDS_US) + 1
    assert (gauges.records, gauges.size, gauges.backlog) == (1, 1, 0)
    assert gauges.checkpoint_wall_ms == builders.NOW


async def test_too_many_unsynced_bytes_hold_the_gate(
    monkeypatch: pytest.MonkeyPatch, recorder: Recorder, sequence: Sequencer, gate: Gate, disk: Disk
) -> None:
    monkeypatch.setattr(sequencer, "UNSYNCED_MAX", 1000)
    async with running(sequence):
        disk.free.clear()
        append(recorder, 1)
        await until(disk.entered.is_set)
        append(recorder, 1)
        sequence._check_backpressure(sequence._clock())
        assert not gate.snapshot.holds
        append(recorder, 5)
        await until(lambda: bool(gate.snapshot.holds))
        disk.free.set()
        await until(lambda: not gate.snapshot.holds)


async def test_the_recorded_segment_boundaries_match_the_files(folder: Path, gate: Gate) -> None:
    """Some records are deferred, and a segment never starts among those."""
    journal = journals.open_journal(folder, segment_bytes=5000)
    recorder = journals.make_recorder(journal, gate)
    made = Sequencer(
        journal, SIGNER, ORIGIN, sections.Audit(dir=folder, sync_period_ms=1),
        clock=builders.now, place_hold=gate.place_hold, lift_hold=gate.lift_hold,
    )  # fmt: skip
    permit = journals.make_permit(journals.make_snapshot())
    async with running(made):
        while journal.segment_number < 5:
            decision_id = recorder.record_decision(permit, HEAD, None, builders.now())
            assert decision_id is not None
            recorder._is_write_scheduled = True  # nobody settles: the next decision takes it along
            recorder.record_outcome(
                decision_id, "permit", None, builders.now(), dur_ns=1, sent=True, status=200
            )
            await until(lambda: made.gauges.size == journal.seq)
        append(recorder, 1)  # the first of the last segment
    journal.close()
    found = recovery.read_journal(folder, KEY)
    assert len(found.boundaries) > 5
    assert made.boundaries == list(found.boundaries)


async def test_an_unexpected_error_of_an_iteration_ends_the_sequencer_after_its_last_checkpoint(
    folder: Path, recorder: Recorder, sequence: Sequencer
) -> None:
    def fail() -> None:
        sequence.on_checkpoint = lambda: None
        append(recorder, 1)
        raise LookupError

    sequence.on_checkpoint = fail
    append(recorder, 1)
    with pytest.raises(LookupError):
        await asyncio.wait_for(sequence.run(), 10)
    report = verifier.verify(folder, KEY)
    assert (report.records, report.tail_records) == (2, 0)


async def test_a_flush_does_not_wake_the_event_loop_if_nobody_waits_for_it(
    recorder: Recorder, sequence: Sequencer, monkeypatch: pytest.MonkeyPatch
) -> None:
    loop, wake_ups = asyncio.get_running_loop(), []
    wake = loop.call_soon_threadsafe
    monkeypatch.setattr(loop, "call_soon_threadsafe", lambda *call: wake_ups.append(wake(*call)))
    async with running(sequence):
        append(recorder, 1)
        await until(lambda: sequence.gauges.durable == 1)
        assert not wake_ups


async def test_the_flush_thread_ends_with_the_sequencer(
    recorder: Recorder, sequence: Sequencer
) -> None:
    before = set(threading.enumerate())
    async with running(sequence):
        append(recorder, 1)
        await until(lambda: sequence.gauges.durable == 1)
        (thread,) = set(threading.enumerate()) - before
    await until(lambda: not thread.is_alive())
