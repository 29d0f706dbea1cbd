"""The file that remembers rejected records may name too many of them, but never too few."""

import pytest

from sidecar.audit.sinks import refusals
from sidecar.audit.sinks.refusals import RANGES_MAX, RefusedRange
from tests.audit.sinks.parts import ShipperRig
from tests.support import descriptors


async def test_records_that_a_receiver_discarded_are_remembered(folder, exporter, clock):
    exporter.lose = 3
    rig = ShipperRig(folder, exporter, clock)
    await rig.run()
    assert refusals.describe(rig.path, 0, 99) == {"at_most": 3, "first": 0, "last": 9}
    assert refusals.describe(rig.path, 8, 99) == {"at_most": 2, "first": 8, "last": 9}
    assert refusals.describe(rig.path, 10, 99) is None


def test_a_record_that_is_rejected_again_after_a_crash_counts_once(tmp_path):
    for _ in range(2):
        refusals.store(tmp_path / "log.json", [RefusedRange(4, 4, 1)])
    assert refusals.describe(tmp_path / "log.json", 0, 9)["at_most"] == 1


def test_the_oldest_ranges_are_joined_and_keep_their_count(tmp_path):
    start = 10**15
    many = [RefusedRange(start + 2 * n, start + 2 * n, 1) for n in range(3 * RANGES_MAX)]
    refusals.store(tmp_path / "log.json", many)
    assert refusals.describe(tmp_path / "log.json", 0, 2 * start) == {
        "at_most": len(many), "first": start, "last": many[-1].last,
    }  # fmt: skip


def test_any_record_may_have_been_rejected_if_the_file_is_damaged(tmp_path):
    (tmp_path / "log.refused.json").write_bytes(b"{")
    assert refusals.describe(tmp_path / "log.json", 5, 9) == {"at_most": 5, "first": 5, "last": 9}


def test_a_lack_of_descriptors_does_not_count_all_records_as_rejected(tmp_path):
    path = tmp_path / "cursor.json"
    refusals.store(path, [refusals.RefusedRange(5, 5, 1)])
    with pytest.raises(OSError, match="Too many open files"), descriptors.none_left():
        refusals.describe(path, 0, 9)
