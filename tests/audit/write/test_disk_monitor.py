"""A real log near its budget or on a full disk: what is pruned, and when the gate closes."""

import asyncio
import io
import json
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from sidecar.audit.format import log_start, segments
from sidecar.audit.read import verifier
from sidecar.audit.sinks import cursor, feed, refusals
from sidecar.audit.write import disk_monitor, disk_usage, early_prune, holds
from sidecar.audit.write.disk_usage import Level
from sidecar.core.decision.gate import Denial, Gate
from sidecar.core.reason import Reason
from sidecar.gate.recording import audit_log
from sidecar.runtime.config.sections import Audit, Sink
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry import logs
from tests.audit.journals import HEAD, KEY, ORIGIN, SIGNER
from tests.support import mounted

SEGMENT = 64 * 1024
BUDGET = 12 * SEGMENT
COPY, OTHER = Sink("copy", "stdout"), Sink("other", "stdout")
REQUIRED = Sink("required", "stdout", required=True, max_lag_ms=1000)
SPANS = Sink("spans", "otlp-traces")


class Rig:
    """A running log whose sinks confirm records when the test says so."""

    def __init__(self, folder, state, **changes):
        settings = Audit(
            folder, segment_bytes=SEGMENT, sync_period_ms=1, checkpoint_period_ms=3_600_000,
            unsynced_max_ms=60_000, disk_budget_bytes=BUDGET, retention_ms=3_600_000, sinks=(COPY,),
        )  # fmt: skip
        self.folder, self.state, self.gate, self.stream = folder, state, Gate(), io.StringIO()
        self.log = audit_log.open_audit_log(
            replace(settings, **changes), audit_log.Keys(SIGNER, bytes(32)), ORIGIN, self.gate,
            logs.setup("info", self.stream, lambda _: None), state_dir=state,
        )  # fmt: skip

    async def until(self, condition):
        async with asyncio.timeout(30):
            while not condition():
                await self.log.monitor.check()
                await asyncio.sleep(0.002)

    async def write(self, condition):
        """Write signed records until a condition holds, without a step of the monitor."""
        sequencer, journal = self.log.sequencer, self.log.journal
        while not condition():
            self.log.recorder.record_state_change("sync", {"x": "y" * 20_000}, clock.now())
            while sequencer.gauges.checkpoint_size < journal.seq and not journal.is_full:
                sequencer.checkpoint_soon()
                await asyncio.sleep(0.001)

    async def fill(self, share=1.0):
        await self.write(lambda: disk_usage.measure(self.folder).used_bytes >= share * BUDGET)

    async def settle(self):
        await self.log.monitor.check()
        await self.until(lambda: not self.log.pruner.is_pending)

    def confirm(self, sink, records=None):
        path = cursor.cursor_path(self.state / cursor.FOLDER, sink.name, ORIGIN)
        path.parent.mkdir(parents=True, exist_ok=True)
        position, size = cursor.load(path, ORIGIN), records or self.log.journal.durable
        while position.seq < size:
            position = feed.read(self.folder, position, size).after
        cursor.store(path, position)

    def deny(self, reason=Reason.AUDIT_BUDGET_FULL):
        denial = Denial(reason, self.gate.snapshot)
        return self.log.recorder.record_decision(denial, HEAD, None, clock.now())

    @property
    def pruned(self):
        return log_start.read(self.folder).pruned

    def records(self, kind):
        found = map(json.loads, segments.lines(self.folder))
        return [record["detail"] for record in found if record["type"] == kind]

    def events(self, name):
        found = map(json.loads, self.stream.getvalue().splitlines())
        return [line for line in found if line["event"] == name]


@asynccontextmanager
async def running(tmp_path, folder=None, **changes):
    rig = Rig(folder or tmp_path / "audit", tmp_path, **changes)
    writing = asyncio.create_task(rig.log.sequencer.run())
    try:
        yield rig
    finally:
        rig.log.finish()
        await writing
        rig.log.journal.close()
    assert verifier.verify(rig.folder, KEY).verified


@pytest.fixture
def no_grace(monkeypatch):
    monkeypatch.setattr(disk_monitor, "GRACE_S", 0)


async def test_confirmed_segments_are_pruned_before_the_warning_and_only_as_needed(tmp_path):
    async with running(tmp_path) as rig:
        await rig.fill(0.5)
        rig.confirm(COPY)
        await rig.settle()
        assert not rig.pruned
        while rig.log.journal.segment_number < 14:
            await rig.write(lambda seq=rig.log.journal.seq: rig.log.journal.seq > seq)
            rig.confirm(COPY)
            await rig.settle()
            assert not rig.gate.snapshot.holds
        assert len(segments.find(rig.folder)) >= 4
        assert rig.records("prune")[-1]["cause"] == rig.events("audit_pruned")[-1]["cause"]
        assert rig.records("prune")[-1]["cause"] == "budget"
        assert not rig.events("audit_room")


async def test_the_prune_record_names_the_records_that_a_sink_rejected(tmp_path):
    async with running(tmp_path) as rig:
        await rig.fill(0.8)
        rig.confirm(COPY)
        [path] = (tmp_path / cursor.FOLDER / COPY.name).glob("*.json")
        refusals.store(path, [refusals.RefusedRange(0, 0, 1), refusals.RefusedRange(9999, 9999, 1)])
        await rig.settle()
        assert rig.pruned
        assert rig.records("prune")[0]["refused_by_sinks"] == {
            COPY.name: {"at_most": 1, "first": 0, "last": 0}
        }


@pytest.mark.parametrize(
    ("changes", "confirming", "advice"),
    [
        ({"sinks": ()}, (), "add a sink"),
        ({"retention_ms": 0}, (COPY,), "set `audit.retention`"),
        ({"sinks": (SPANS,)}, (SPANS,), "add a sink"),
        ({"sinks": (COPY, SPANS)}, (SPANS,), "Check the sinks"),
        ({"sinks": (COPY, REQUIRED)}, (COPY,), "Check the sinks"),
    ],
)
@pytest.mark.usefixtures("no_grace")
async def test_records_without_a_confirmed_copy_stay_and_the_gate_closes(
    tmp_path, changes, confirming, advice
):
    async with running(tmp_path, **changes) as rig:
        for share, is_closed in ((0.8, False), (1, True)):
            await rig.fill(share)
            for sink in confirming:
                rig.confirm(sink)
            await rig.settle()
            assert rig.gate.snapshot.holds == (holds.BUDGET_FULL,) * is_closed
        assert not rig.records("prune")
        lines = rig.events("audit_room")
        assert [line["level"] for line in lines] == ["warning", "error"]
        assert all(advice in line["advice"] for line in lines)
        assert (rig.log.state()["low_space_logs"], rig.log.state()["full_logs"]) == (1, 1)


@pytest.mark.usefixtures("no_grace")
async def test_one_sink_suffices_and_the_gate_opens_when_it_has_confirmed(tmp_path):
    async with running(tmp_path, sinks=(OTHER, COPY)) as rig:
        await rig.fill()
        await rig.settle()
        assert rig.gate.snapshot.holds
        second = rig.log.sequencer.boundaries[2].size
        rig.confirm(COPY, second - 1)
        await rig.settle()
        assert 0 < rig.pruned < second, "the sink lacks one record of the second segment"
        rig.confirm(COPY)
        await rig.settle()
        assert not rig.gate.snapshot.holds
        assert rig.log.monitor.level is Level.ENOUGH


@pytest.mark.usefixtures("no_grace")
async def test_the_gate_stays_closed_when_temporary_space_is_returned(tmp_path, monkeypatch):
    """The next checkpoint would close it again, so requests would pass and fail in turns."""
    async with running(tmp_path) as rig:
        await rig.fill(0.6)
        temporary = segments.SLACK_BYTES + 40 * 1024  # the end of a segment, and two checkpoints
        for used, is_closed in (
            (BUDGET - 1, False), (BUDGET, True), (BUDGET - temporary, True),
            (BUDGET * 3 // 4, False),
        ):  # fmt: skip
            usage = disk_usage.DiskUsage(used, free_bytes=1 << 30)
            monkeypatch.setattr(disk_usage, "measure", lambda _, usage=usage: usage)
            await rig.settle()
            assert rig.gate.snapshot.holds == (holds.BUDGET_FULL,) * is_closed


@pytest.mark.parametrize(
    ("sinks", "is_pruned"), [((), True), ((COPY,), True), ((REQUIRED,), False)]
)
@pytest.mark.usefixtures("no_grace")
async def test_a_log_that_may_prune_without_a_copy_waits_only_for_a_required_sink(
    tmp_path, sinks, is_pruned
):
    async with running(tmp_path, sinks=sinks, retention_ms=0, when_full="prune") as rig:
        await rig.fill()
        await rig.settle()
        assert (rig.pruned > 0, not rig.gate.snapshot.holds) == (is_pruned, is_pruned)
        assert rig.log.state()["prunes_at_budget"] == is_pruned
        assert len(segments.find(rig.folder)) >= 4


async def test_a_cursor_of_another_history_confirms_nothing(tmp_path):
    async with running(tmp_path) as rig:
        await rig.fill()
        rig.confirm(COPY)
        path = cursor.cursor_path(tmp_path / cursor.FOLDER, COPY.name, ORIGIN)
        stored = json.loads(path.read_bytes())
        cursor.store(path, cursor.Cursor(**stored | {"prev": "a" * 64}))
        await rig.settle()
        assert not rig.records("prune")


async def test_a_log_that_prunes_by_itself_gets_time_for_it(tmp_path, monkeypatch):
    async with running(tmp_path) as rig:
        await rig.fill()
        await rig.settle()
        assert (rig.gate.snapshot.holds, rig.log.monitor.level) == ((), Level.LOW)
        later = rig.log.monitor._now_s() + disk_monitor.GRACE_S
        monkeypatch.setattr(rig.log.monitor, "_now_s", lambda: later)
        await rig.settle()
        assert rig.gate.snapshot.holds == (holds.BUDGET_FULL,)


async def test_a_budget_below_the_reserved_space_does_not_close_the_gate_for_good(tmp_path):
    async with running(tmp_path, sinks=(), disk_budget_bytes=SEGMENT) as rig:
        await rig.write(lambda: rig.log.journal.seq > 1)
        await rig.settle()
        assert not rig.gate.snapshot.holds
        await rig.write(lambda: len(rig.log.sequencer.boundaries) > 1)
        await rig.settle()
        assert rig.gate.snapshot.holds
        early_prune.request_path(tmp_path, rig.log.sequencer.boundaries[1].prev).touch()
        await rig.settle()
        assert not rig.gate.snapshot.holds


async def test_denials_at_the_budget_are_counted_in_one_record(tmp_path):
    async with running(tmp_path, sinks=(), retention_ms=0) as rig:
        await rig.fill()
        await rig.settle()
        written = rig.log.journal.seq
        assert {rig.deny() for _ in range(500)} == {rig.deny(Reason.HALT_GLOBAL)} == {None}
        await rig.settle()
        assert rig.log.journal.seq == written
        early_prune.request_path(tmp_path, rig.log.sequencer.boundaries[-1].prev).touch()
        await rig.settle()
        assert [gap["denied"] for gap in rig.records("gap")] == [{"EG708": 500, "EG901": 1}]
        assert rig.deny(Reason.HALT_GLOBAL) is not None
        assert not list(tmp_path.glob("prune-*"))
    report = verifier.verify(rig.folder, KEY)
    assert (report.ended["deny"], report.counted_denials) == (502, 501)


async def test_the_count_is_also_written_from_time_to_time_and_at_the_end(tmp_path, monkeypatch):
    async with running(tmp_path, sinks=()) as rig:
        await rig.fill()
        await rig.settle()
        rig.deny()
        monkeypatch.setattr(disk_monitor, "COUNT_PERIOD_MS", 0)
        await rig.settle()
        rig.deny(), rig.deny()
    assert [gap["denied"] for gap in rig.records("gap")] == [{"EG708": 1}, {"EG708": 2}]


async def test_the_count_beyond_the_share_is_written_soon_and_pruning_ends_it(tmp_path):
    async with running(tmp_path, sinks=()) as rig:
        await rig.settle()
        while rig.deny(Reason.POLICY_DENY):
            await asyncio.sleep(0)
        await rig.settle()
        assert [(gap["cause"], gap["denied"]) for gap in rig.records("gap")] == [
            ("share", {"EG204": 1})
        ]
        await rig.write(lambda: rig.log.journal.segment_number > 2)
        early_prune.request_path(tmp_path, rig.log.sequencer.boundaries[-1].prev).touch()
        await rig.settle()
        assert all(rig.deny(Reason.POLICY_DENY) for _ in range(10))


async def test_a_prune_that_is_being_planned_adds_no_record_after_the_stop(tmp_path, monkeypatch):
    rig, loop = Rig(tmp_path / "audit", tmp_path), asyncio.get_running_loop()

    def stop_meanwhile(*_):
        loop.call_soon_threadsafe(rig.log.finish)
        return {}

    monkeypatch.setattr(early_prune.EarlyPruning, "describe_copies", stop_meanwhile)
    async with asyncio.timeout(30):
        writing = asyncio.create_task(rig.log.run())
        await rig.fill(0.8)
        rig.confirm(COPY)
        await writing
    rig.log.journal.close()
    assert json.loads(list(segments.lines(rig.folder))[-1])["type"] == "stop"


async def test_a_request_does_not_remove_what_a_required_sink_lacks(tmp_path):
    async with running(tmp_path, sinks=(REQUIRED,), retention_ms=0) as rig:
        await rig.fill(0.5)
        early_prune.request_path(tmp_path, rig.log.sequencer.boundaries[-1].prev).touch()
        await rig.settle()
        assert not rig.records("prune")


async def test_a_log_that_has_filled_its_disk_can_still_be_pruned(tmp_path):
    with mounted.small_disk(tmp_path / "disk") as disk:
        async with running(tmp_path, disk / "audit", sinks=(), disk_budget_bytes=0) as rig:
            await rig.settle()
            await rig.write(lambda: rig.log.journal.is_full)
            mounted.fill(disk)
            await rig.settle()
            assert rig.log.monitor.level is Level.FULL
            assert rig.deny(Reason.AUDIT_UNWRITABLE) is None
            early_prune.request_path(tmp_path, rig.log.sequencer.boundaries[-1].prev).touch()
            await rig.until(lambda: not rig.gate.snapshot.holds)
            assert rig.pruned, "the gate stays closed until the prune is done"
            await rig.settle()
            assert [gap["denied"] for gap in rig.records("gap")] == [{"EG702": 1}]
            # It fits again once the sequencer has returned the unused space of the full segment.
            reserve = rig.folder / disk_usage.RESERVE
            await rig.until(lambda: reserve.exists() and reserve.stat().st_blocks)


async def test_a_disk_that_is_smaller_than_the_budget_is_pruned_in_time(tmp_path):
    with mounted.small_disk(tmp_path / "disk") as disk:
        async with running(tmp_path, disk / "audit", disk_budget_bytes=100 * BUDGET) as rig:
            while rig.log.journal.seq < 70:
                await rig.write(lambda seq=rig.log.journal.seq: rig.log.journal.seq > seq)
                assert not rig.gate.snapshot.holds
                rig.confirm(COPY)
                await rig.settle()


async def test_a_first_start_on_a_full_disk_goes_on_when_there_is_room(tmp_path):
    with mounted.small_disk(tmp_path / "disk") as disk:
        ballast = mounted.fill(disk)
        async with running(tmp_path, disk / "audit") as rig:
            await rig.until(lambda: rig.log.sequencer.gauges.size)
            assert rig.gate.snapshot.holds == (holds.DISK_FULL,)
            ballast.unlink()
            await rig.until(lambda: not rig.gate.snapshot.holds)
            await rig.write(lambda: rig.log.journal.segment_number)
            assert len(rig.records("start")) == 1


async def test_an_unreadable_folder_does_not_end_the_monitor(tmp_path):
    rig = Rig(tmp_path / "audit", tmp_path)
    rig.folder.rename(tmp_path / "moved")
    await rig.log.monitor.check()
    rig.log.journal.close()
    assert rig.log.monitor.level is Level.ENOUGH


async def test_a_warning_is_repeated_while_it_applies(tmp_path, monkeypatch):
    async with running(tmp_path, sinks=()) as rig:
        await rig.fill(0.8)
        await rig.settle()
        await rig.settle()
        monkeypatch.setitem(disk_monitor.REPEAT_S, Level.LOW, 0)
        await rig.settle()
        assert [line["room"] for line in rig.events("audit_room")] == ["low", "low"]


async def test_a_resting_monitor_measures_as_soon_as_the_log_has_a_new_segment(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(disk_monitor, "PERIOD_S", 3600)
    monkeypatch.setattr(disk_monitor, "TICK_S", 0.001)
    async with running(tmp_path) as rig, asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        await rig.write(lambda: rig.log.journal.seq > 1)
        task = tasks.create_task(rig.log.monitor.run())
        while not (before := rig.log.sequencer.space.used_bytes):
            await asyncio.sleep(0.001)
        await rig.write(lambda: rig.log.journal.segment_number > 0)
        while rig.log.sequencer.space.used_bytes == before:
            await asyncio.sleep(0.001)
        task.cancel()
