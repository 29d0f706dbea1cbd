"""A sink passes a run of rejected records quickly, and leaves out none for a wrong configuration.

The log and the time are invented, so that a test can have a long run and a distant receiver.
"""

import json
import random

import pytest
from msgspec.structs import replace

from sidecar.audit.sinks import cursor, feed, refusals, shipper
from sidecar.audit.sinks.exporter import BadDataError, SinkError
from sidecar.audit.sinks.opa import OpaPost
from sidecar.gate.recording.sinks import in_thread
from tests.audit.sinks.parts import START, Clock, ShipperRig, settings


class World:
    """A log that grows, a shipper, and a receiver that accepts a batch as a whole or not at all."""

    def __init__(self, tmp_path, monkeypatch, size, rejects, *, per_s=0, trip_ms=1):
        self.rejects, self.stored, self.requests, self.pauses = rejects, [], 0, 0
        self.clock, self._size, self._per_s, self._trip_ms = Clock(), size, per_s, trip_ms
        monkeypatch.setattr(feed, "read", self._read)
        monkeypatch.setattr(cursor, "store", lambda *_: None)
        monkeypatch.setattr(refusals, "store", lambda _, new: self.noted.extend(new))
        self.noted = []
        self.rig = ShipperRig(tmp_path / "audit", self, self.clock)
        self.shipper = self.rig.shipper
        self.shipper._thread, self.shipper._pause = self._at_once, self._pause
        self.rig.signed_size.update(size)

    @staticmethod
    def _read(_, start, size, records):
        end = min(size, start.seq + records)
        entries = tuple(feed.Entry(seq, 0, b"") for seq in range(start.seq, end))
        return feed.Batch(entries, start, replace(START, seq=end))

    @staticmethod
    async def _at_once(work):
        return work()

    def _wait(self, ms):
        self.clock.ms += ms
        self.rig.signed_size.update(self._size + self.clock.ms * self._per_s // 1000)

    async def _pause(self, _):
        self.pauses += 1
        self._wait(5000)

    async def send(self, _, entries):
        self.requests += 1
        self._wait(self._trip_ms)
        if any(self.rejects(entry.seq) for entry in entries):
            raise BadDataError("answered 400", "too old")
        self.stored += [entry.seq for entry in entries]
        return 0

    async def run(self, seconds):
        """Ship for this long, or until less than a batch waits in a log that grows."""
        end_ms, slack = self.clock.ms + 1000 * seconds, 255 if self._per_s else 0
        while self.shipper.unsent > slack and self.clock.ms < end_ms:
            await self.shipper._ship_batch(self.shipper.cursor)
        await self.shipper.close()

    def assert_accounted(self):
        """Each record before the cursor is stored, or else counted, logged and remembered."""
        missing = set(range(self.shipper.cursor.seq)) - set(self.stored)
        logged = sum(fields["records"] for what, fields in self.rig.events if what == "lost")
        assert len(missing) == self.shipper.dropped == logged
        assert missing == {seq for one in self.noted for seq in range(one.first, one.last + 1)}
        assert self.shipper.records + self.shipper.dropped == self.shipper.cursor.seq


@pytest.fixture
def world(tmp_path, monkeypatch):
    return lambda *args, **more: World(tmp_path, monkeypatch, *args, **more)


@pytest.mark.parametrize("old", [1, 31, 33, 1000, 8000])
async def test_exactly_the_old_records_are_left_out_without_a_pause(world, old):
    one = world(old + 700, lambda seq: seq < old, trip_ms=20)
    await one.run(20)
    assert sorted(one.stored) == list(range(old, old + 700))
    assert (one.pauses, one.shipper.problem) == (0, "")
    assert len(one.rig.events) < 30
    one.assert_accounted()


@pytest.mark.parametrize(("per_s", "trip_ms"), [(20, 2), (10, 100), (200, 50), (2000, 10)])
async def test_the_sink_overtakes_an_age_limit_while_the_log_grows(world, per_s, trip_ms):
    def is_too_old(seq):
        return seq < one.rig.signed_size.size - 12 * per_s

    one = world(20 * per_s, is_too_old, per_s=per_s, trip_ms=trip_ms)
    await one.run(60)
    assert one.shipper.unsent < 256
    assert len(one.stored) == len(set(one.stored))
    one.assert_accounted()


@pytest.mark.parametrize("share", [0.02, 0.5, 0.8])
async def test_scattered_rejections_cost_no_other_record_and_keep_the_order(world, share):
    draw = random.Random(1)
    bad = {seq for seq in range(999) if draw.random() < share}
    one = world(1000, bad.__contains__, trip_ms=20)
    await one.run(600)
    assert one.stored == [seq for seq in range(1000) if seq not in bad]
    one.assert_accounted()


@pytest.mark.parametrize("old", [0, 300])
async def test_nothing_is_left_out_while_the_receiver_rejects_everything(world, old):
    one = world(2000, lambda _: True, per_s=10)
    await one.run(100)
    assert (one.shipper.cursor.seq, one.shipper.dropped) == (0, 0)
    assert one.shipper.lag_ms() >= 100_000, "so a required sink closes the gate"
    assert one.requests < 150
    assert [(what, fields["answer"]) for what, fields in one.rig.events] == [("failing", "too old")]
    one.rejects = lambda seq: seq < old
    await one.run(100)
    assert one.shipper.dropped == old
    one.assert_accounted()


@pytest.mark.campaign
@pytest.mark.parametrize("old", [0, 100])
async def test_a_fault_of_the_receiver_costs_no_record_whenever_it_begins_and_ends(world, old):
    for begin in range(0, 260, 7):
        for length in (1, 12, 45, 10_000):

            def rejects(seq, begin=begin, length=length):
                return seq < old or begin <= one.requests < begin + length  # noqa: B023

            one = world(600, rejects, trip_ms=20)
            await one.run(200)
            assert set(range(old, one.shipper.cursor.seq)) <= set(one.stored), (begin, length)
            assert length > 45 or one.shipper.unsent == 0


async def test_the_run_is_passed_although_the_receiver_often_asks_for_a_pause(world):
    def rejects(seq):
        if one.requests % 20 == 0:
            raise SinkError("answered 429")
        return seq < 10_000

    one = world(11_000, rejects, trip_ms=20)
    await one.run(600)
    assert (one.shipper.unsent, one.shipper.dropped) == (0, 10_000)
    one.assert_accounted()


@pytest.mark.parametrize(("old", "dropped"), [(1000, 500), (10**9, 0)])
async def test_records_that_are_not_exported_do_not_show_that_the_receiver_works(
    world, old, dropped
):
    one = world(2000, lambda seq: seq % 2 and seq < old, trip_ms=20)
    one.is_exported = lambda entry: entry.seq % 2 == 1
    await one.run(20)
    assert one.shipper.dropped == dropped
    assert one.shipper.unsent == (0 if dropped else 1999)


@pytest.mark.parametrize("is_required", [False, True])
async def test_the_kind_http_leaves_out_rejected_records_unless_it_is_required(
    folder, receiver, clock, monkeypatch, is_required
):
    monkeypatch.setattr(shipper, "PAUSE_MIN_S", 0.001)
    receiver.always = lambda body: 400 if json.loads(body)[0]["epochgate"]["seq"] < 4 else 200
    exporter = OpaPost(settings("http", receiver.url, required=is_required), "a", in_thread("t"))
    rig = ShipperRig(folder, exporter, clock)
    await rig.run((lambda: rig.shipper.failures >= 3) if is_required else None)
    await exporter.close()
    assert (rig.shipper.records, rig.shipper.dropped) == ((0, 0) if is_required else (6, 4))
