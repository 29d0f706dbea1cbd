"""Records get from a journal to an exporter in order and at least once, whatever fails."""

import asyncio
from pathlib import Path

import msgspec
import pytest

from sidecar.audit.format import segments
from sidecar.audit.sinks import cursor, shipper
from sidecar.audit.sinks.exporter import RefusedError, SinkError, TooLargeError
from tests.audit.journals import ORIGIN, open_journal, write_checkpoint
from tests.audit.sinks.parts import Clock, RecordingExporter, ShipperRig
from tests.support.mounted import fill, small_disk


@pytest.fixture(autouse=True)
def short(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shorten pauses and batches."""
    monkeypatch.setattr(shipper, "BATCH_RECORDS", 8)
    monkeypatch.setattr(shipper, "PAUSE_MIN_S", 0.001)
    monkeypatch.setattr(shipper, "PAUSE_MAX_S", 0.004)


async def test_signed_records_are_sent_and_the_cursor_is_stored(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    rig = ShipperRig(folder, exporter, clock)
    await rig.run()
    assert exporter.seqs == list(range(10))
    assert cursor.load(rig.path, ORIGIN) == rig.shipper.cursor
    assert (rig.shipper.records, rig.shipper.failures, rig.shipper.lag_ms()) == (10, 0, 0)


async def test_the_next_process_continues_at_the_cursor(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    await ShipperRig(folder, exporter, clock).run()
    lines = [entry for path in segments.find(folder) for entry in path.read_bytes().splitlines()]
    write_checkpoint(folder, lines)
    await ShipperRig(folder, exporter, clock).run()
    assert exporter.seqs == list(range(20))


async def test_sending_resumes_when_more_records_are_signed(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    rig = ShipperRig(folder, exporter, clock)
    lines = [entry for path in segments.find(folder) for entry in path.read_bytes().splitlines()]

    def more() -> bool:
        if len(exporter.seqs) == 10:
            write_checkpoint(folder, lines)
            rig.read_signed_size()
        return len(exporter.seqs) == 20

    await rig.run(more)
    assert exporter.seqs == list(range(20))


async def test_a_crash_before_the_cursor_is_stored_repeats_records_but_loses_none(
    whole: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    """The clock stands still, so the cursor is not stored before the task is cancelled."""
    rig = ShipperRig(whole, exporter, clock)
    task = asyncio.get_running_loop().create_task(rig.shipper.run())
    async with asyncio.timeout(10):
        while len(exporter.seqs) < 8:
            await asyncio.sleep(0)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    assert not rig.path.exists()
    await ShipperRig(whole, exporter, clock).run()
    again = exporter.seqs.index(0, 1)
    assert exporter.seqs[again:] == list(range(40))
    assert exporter.seqs[:again] == list(range(again))


async def test_a_batch_is_not_sent_again_if_the_task_is_cancelled_while_the_cursor_is_stored(
    whole, exporter, clock, monkeypatch
):
    """The exporter already acknowledged the batch, so it must be neither sent nor counted twice."""
    rig = ShipperRig(whole, exporter, clock)
    clock.ms += shipper.STORE_PERIOD_MS
    is_storing = asyncio.Event()

    async def hang(position, *, is_complete):
        is_storing.set()
        await asyncio.Event().wait()

    with monkeypatch.context() as patch:
        patch.setattr(rig.shipper, "_store_cursor", hang)
        task = asyncio.create_task(rig.shipper.run())
        async with asyncio.timeout(10):
            await is_storing.wait()
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    await rig.run()
    assert exporter.seqs == list(range(40))
    assert rig.shipper.records == 40


async def test_the_cursor_is_stored_once_a_second(
    whole: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    rig = ShipperRig(whole, exporter, clock)
    clock.ms += shipper.STORE_PERIOD_MS
    exporter.hang_at = 16
    task = asyncio.get_running_loop().create_task(rig.shipper.run())
    async with asyncio.timeout(10):
        while not rig.path.exists():
            await asyncio.sleep(0.001)
    stored = cursor.load(rig.path, ORIGIN).seq
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
    assert 8 <= stored <= 16


async def test_on_a_full_disk_sending_continues_and_the_cursor_is_stored_later(
    folder, exporter, clock, tmp_path
):
    with small_disk(tmp_path / "disk") as disk:
        rig = ShipperRig(folder, exporter, clock)
        rig.shipper._path = disk / "cursor.json"
        ballast = fill(disk)
        rig.shipper._report = lambda what, log, fields: ballast.unlink()
        await rig.run(lambda: rig.shipper.problem)
        assert rig.shipper.problem == "No space left on device"
        assert exporter.seqs == list(range(10))
        assert cursor.load(disk / "cursor.json", ORIGIN).seq == 10


@pytest.mark.parametrize(
    "error",
    [SinkError("down"), RefusedError("answered 400"), OSError("disk"), ValueError("a bug")],
    ids=str,
)
async def test_a_failed_batch_is_sent_again_before_any_later_one(
    whole: Path, exporter: RecordingExporter, clock: Clock, error: Exception
) -> None:
    rig = ShipperRig(whole, exporter, clock)
    exporter.fail = [error] * 3
    await rig.run()
    assert exporter.seqs == list(range(40))
    assert rig.shipper.failures == 3
    assert rig.shipper.refused == (3 if isinstance(error, RefusedError) else 0)
    assert [what for what, _ in rig.events] == ["failing", "sending"], "said once"
    assert rig.shipper.problem == ""
    assert rig.shipper.dropped == 0


async def test_a_batch_that_is_too_large_is_halved_until_it_fits(whole: Path, clock: Clock) -> None:
    class Small(RecordingExporter):
        async def send(self, log, entries):  # type: ignore[no-untyped-def]
            if len(entries) > 3:
                raise TooLargeError("answered 413")
            return await super().send(log, entries)

    exporter = Small()
    rig = ShipperRig(whole, exporter, clock)
    await rig.run()
    assert exporter.seqs == list(range(40))
    assert max(exporter.sizes) <= 3
    assert max(exporter.sizes) > 1, "not one by one for ever"
    assert rig.shipper.failures == 0


async def test_one_record_that_is_too_large_is_a_refusal(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    exporter.always = TooLargeError("answered 413")
    rig = ShipperRig(folder, exporter, clock)
    await rig.run(lambda: rig.shipper.refused == 2)
    assert exporter.seqs == []
    assert rig.shipper.problem == "answered 413"
    assert rig.shipper.cursor is not None
    assert rig.shipper.cursor.seq == 0


async def test_no_answer_in_time_is_a_failure(folder: Path, clock: Clock) -> None:
    class Silent(RecordingExporter):
        async def send(self, log, entries):  # type: ignore[no-untyped-def]
            await asyncio.Event().wait()

    rig = ShipperRig(folder, Silent(), clock, timeout_ms=5)
    await rig.run(lambda: rig.shipper.failures >= 2)
    assert rig.shipper.problem == "no answer within 0.005 s"


async def test_the_pause_that_a_receiver_requests_is_kept(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    exporter.fail = [SinkError("answered 429", 0.05)]
    rig = ShipperRig(folder, exporter, clock)
    loop = asyncio.get_running_loop()
    began = loop.time()
    await rig.run()
    assert loop.time() - began >= 0.05
    assert exporter.seqs == list(range(10))


async def test_pauses_double_up_to_a_limit_and_are_randomized(
    folder: Path, exporter: RecordingExporter, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    slept: list[float] = []

    def timeout(pause_s: float) -> asyncio.Timeout:
        slept.append(pause_s)
        return asyncio.timeout_at(0)

    rig = ShipperRig(folder, exporter, clock)
    monkeypatch.setattr(asyncio, "timeout", timeout)
    for drawn in (b"\0", b"\xff", b"\0", b"\xff", b"\0"):
        rig.shipper._draw = lambda _, drawn=drawn: drawn  # type: ignore[misc]
        await rig.shipper._pause(0)
    assert [round(pause / 0.001, 1) for pause in slept] == [0.5, 2.0, 2.0, 4.0, 2.0]


async def test_records_that_the_receiver_discarded_are_counted_and_not_sent_again(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    exporter.lose = 3
    rig = ShipperRig(folder, exporter, clock)
    await rig.run()
    assert (rig.shipper.records, rig.shipper.dropped) == (5, 6)
    assert exporter.seqs == list(range(10))
    assert rig.events == [("lost", {"records": 3, "from": seq}) for seq in (0, 8)]


async def test_records_that_were_pruned_are_counted_once(
    whole: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    paths = segments.find(whole)
    paths[0].unlink()
    oldest = msgspec.json.decode(paths[1].read_bytes().splitlines()[0])["seq"]
    exporter.fail = [SinkError("down")] * 2
    rig = ShipperRig(whole, exporter, clock)
    await rig.run()
    assert rig.shipper.dropped == oldest
    assert exporter.seqs == list(range(oldest, 40))
    assert [what for what, _ in rig.events] == ["skipped", "failing", "sending"]


async def test_a_damaged_log_is_reported_and_nothing_after_the_damage_is_sent(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    path = folder / segments.name(0)
    lines = path.read_bytes().splitlines(keepends=True)
    path.write_bytes(b"".join([*lines[:4], *lines[5:]]))
    rig = ShipperRig(folder, exporter, clock)
    await rig.run(lambda: rig.shipper.failures >= 2)
    assert exporter.seqs == []
    assert rig.events[0][0] == "failing"
    assert "does not continue" in rig.shipper.problem


async def test_a_damaged_cursor_stops_the_shipper_with_a_reason(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    (folder.parent / "cursor.json").write_bytes(b"{")
    rig = ShipperRig(folder, exporter, clock)
    async with asyncio.timeout(5):
        await rig.shipper.run()
    await rig.shipper.close()
    assert exporter.tries == 0
    assert (rig.shipper.lag_ms(), rig.shipper.cursor) == (None, None)
    assert rig.events[0][0] == "stopped"
    assert "cursor.json" in str(rig.events[0][1]["why"])
    assert (folder.parent / "cursor.json").read_bytes() == b"{", "kept for whoever looks"


async def test_a_log_shorter_than_its_cursor_stops_the_shipper(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    """An older copy of the folder was restored, so new records belong to another history."""
    await ShipperRig(folder, exporter, clock).run()
    lines = (folder / segments.name(0)).read_bytes().splitlines()
    write_checkpoint(folder, lines[:5])
    rig = ShipperRig(folder, exporter, clock)
    assert rig.shipper.cursor is None
    assert "10 records were sent, but the log is signed up to 5" in str(rig.events[0][1]["why"])


async def test_the_lag_counts_from_when_a_record_was_seen(
    folder: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    """The records of the test's journal were written at 0 to 19 ms."""
    clock.ms = 5000
    rig = ShipperRig(folder, exporter, clock)
    assert rig.shipper.lag_ms() == 5000, "what was there before counts from when it was written"
    exporter.always = SinkError("down")
    clock.ms = 7000
    await rig.run(lambda: rig.shipper.failures >= 1)
    assert rig.shipper.lag_ms() == 7000
    exporter.always = None
    await rig.run()
    assert rig.shipper.lag_ms() == 0


async def test_the_shipper_waits_while_a_log_has_no_records(
    tmp_path: Path, exporter: RecordingExporter, clock: Clock
) -> None:
    open_journal(tmp_path / "audit").close()
    rig = ShipperRig(tmp_path / "audit", exporter, clock)
    await rig.run()
    assert (exporter.tries, rig.shipper.lag_ms()) == (0, 0)
