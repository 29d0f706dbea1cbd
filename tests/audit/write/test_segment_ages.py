"""Retention in the log of a process while one clock is wrong: young records must stay."""

import io
from contextlib import closing
from types import SimpleNamespace

import pytest

from sidecar.audit.format import log_start
from sidecar.core.decision.snapshot import CLOSED
from sidecar.gate.recording import audit_log
from sidecar.runtime.config.sections import Audit
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry import logs
from tests.audit import journals
from tests.support import builders

DAY_MS = 86_400_000


class Log:
    """A log with a retention of 30 days, whose two clocks the test sets, in days."""

    def __init__(self, folder, monkeypatch):
        self.folder, self.wall_day, self.opened = folder, 0, None
        self.gate = SimpleNamespace(place_hold=pytest.fail, lift_hold=lambda *_: None)
        self.gate.snapshot = CLOSED
        monkeypatch.setattr(clock, "now", lambda: builders.now(self.wall_day * DAY_MS))

    def restart(self):
        self.close()
        self.gate.snapshot = CLOSED
        self.opened = audit_log.open_audit_log(
            Audit(self.folder, segment_bytes=1500, retention_ms=30 * DAY_MS),
            audit_log.Keys(journals.SIGNER, bytes(32)), journals.ORIGIN, self.gate,
            logs.setup("info", io.StringIO(), lambda _: None),
        )  # fmt: skip
        self.opened.pruner._signed_size = lambda: 10_000

    def close(self):
        if self.opened is not None:
            self.opened.journal.close()

    async def step(self, *, beat, wall, records=0):
        """Write records and let the pruner work; return how many records are pruned."""
        self.wall_day, journal = wall, self.opened.journal
        body = SimpleNamespace(issued_at=builders.NOW + (beat or 0) * DAY_MS)
        lease = SimpleNamespace(beat=SimpleNamespace(body=body), is_live=lambda _: True)
        self.gate.snapshot = CLOSED if beat is None else SimpleNamespace(lease=lease)
        for _ in range(records):
            self.opened.recorder.record_state_change("sync", {"x": "y" * 150}, clock.now())
            flush = journal.start_flush()
            journal.finish_flush(flush, flush.run())
        await self.opened.sequencer._write_last_checkpoint()
        await self.opened.pruner.run_step()
        await self.opened.sequencer._write_last_checkpoint()
        await self.opened.pruner.run_step()
        return log_start.read(self.folder).pruned


@pytest.fixture
async def log(tmp_path, monkeypatch):
    with closing(Log(tmp_path, monkeypatch)) as made:
        made.restart()
        yield made


@pytest.mark.parametrize(("beat", "wall"), [(31, 0), (0, 31), (-31, 0), (0, -31), (-31, -31)])
async def test_a_clock_that_is_wrong_for_a_moment_deletes_nothing(log, beat, wall):
    await log.step(beat=0, wall=0, records=20)
    assert not await log.step(beat=beat, wall=wall)
    assert not await log.step(beat=29, wall=29)
    assert await log.step(beat=31, wall=31)


@pytest.mark.parametrize("beat", [0, None])
@pytest.mark.parametrize("right_records", [0, 1])
async def test_records_that_were_written_with_a_clock_behind_stay(log, beat, right_records):
    log.close()
    log.folder, log.wall_day = log.folder / "new", 0 if right_records else -31
    log.restart()
    assert not await log.step(beat=beat, wall=-31, records=20)
    log.wall_day = 0
    log.restart()
    assert not await log.step(beat=0, wall=0)
    assert not await log.step(beat=29, wall=29)
    assert await log.step(beat=31, wall=31)


@pytest.mark.parametrize("keeps_dates", [True, False])
async def test_the_newest_record_of_a_segment_counts_wherever_it_is(log, keeps_dates):
    """Both clocks are behind, as on one machine. A release without dates may have written it."""
    await log.step(beat=-31, wall=-31, records=20)
    if not keeps_dates:
        (log.folder / "ages").unlink(missing_ok=True)
        log.restart()
    assert not await log.step(beat=0, wall=0)
    assert await log.step(beat=31, wall=31)


@pytest.mark.parametrize(("beat", "wall"), [(3650, 0), (0, 3650)])
async def test_a_date_in_the_far_future_does_not_stop_pruning(log, beat, wall):
    await log.step(beat=beat, wall=wall, records=8)
    await log.step(beat=0, wall=0, records=20)
    assert not await log.step(beat=29, wall=29)
    assert await log.step(beat=31, wall=31) > 8


async def test_a_wall_clock_that_is_always_behind_still_measures_the_retention(log):
    log.close()
    log.folder, log.wall_day = log.folder / "new", -1000
    log.restart()
    assert not await log.step(beat=0, wall=-1000, records=20)
    assert await log.step(beat=31, wall=-969)


async def test_segments_get_new_dates_if_the_file_is_damaged(log):
    await log.step(beat=0, wall=0, records=20)
    (log.folder / "ages").write_text("{")
    log.restart()
    assert not await log.step(beat=31, wall=31)
    assert await log.step(beat=62, wall=62)
