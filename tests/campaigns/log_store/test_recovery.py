"""A log store after a crash, after a loss of data, and after a sidecar has pruned too early."""

import os
import shutil

import pytest

from sidecar.audit.format import segments
from sidecar.audit.sinks import cursor
from sidecar.audit.sinks.exporter import MissingRecordsError, SinkError
from sidecar.audit.store import stored_log
from sidecar.audit.store.store import SET_ASIDE
from sidecar.runtime.host import atomic_file
from tests.audit.journals import ORIGIN, make_journal, write_checkpoint
from tests.audit.sinks.parts import Clock, RecordingExporter, ShipperRig
from tests.campaigns.log_store.parts import assert_complete, lines_of


async def test_a_crash_at_any_flush_loses_nothing_and_needs_no_repair(
    served, pod, tmp_path, monkeypatch
):
    """The folder is copied before each flush, and a store then starts on each copy."""
    pod.write(6)
    bodies, crashes = [pod.body(0, 3), pod.body(3)], []

    def copy_folder(_):
        crashes.append(shutil.copytree(served.config.state_dir, tmp_path / str(len(crashes))))

    monkeypatch.setattr(atomic_file, "sync_data", lambda _: None)
    monkeypatch.setattr(atomic_file, "sync", lambda _: None)
    with monkeypatch.context() as patch:
        patch.setattr(atomic_file, "sync", copy_folder)
        patch.setattr(atomic_file, "sync_data", copy_folder)
        await served.post(bodies[0])
        confirmed_from = len(crashes)
        await served.post(bodies[1])
    assert len(crashes) > confirmed_from > 5
    for number, folder in enumerate(crashes):
        await served.restart(state_dir=folder)
        for body in bodies[number >= confirmed_from :]:
            assert (await served.post(body))[0] == 200
        assert_complete(served.copy_of(pod), pod)
    assert not served.said("set aside")


async def test_half_a_record_is_removed_after_a_restart(served, pod):
    pod.write(6)
    await pod.ship(served)
    pod.write(2)
    with segments.find(served.copy_of(pod))[-1].open("ab") as file:
        file.write(pod.lines[6][:100])
    await served.restart()
    await pod.ship(served)
    assert_complete(served.copy_of(pod), pod)
    assert not served.said("refused")


def last_segment(copy):
    return segments.find(copy)[-1]


def replace_text(path, old, new):
    assert old in path.read_bytes()
    path.write_bytes(path.read_bytes().replace(old, new))


DAMAGE = {
    "changed": lambda copy: replace_text(last_segment(copy), b"/v1/chat", b"/v1/chit"),
    "zeros": lambda copy: replace_text(last_segment(copy), b'"seq"', bytes(5)),
    "shortened": lambda copy: os.truncate(last_segment(copy), 0),
    "segment missing": lambda copy: (copy / segments.name(0)).unlink(),
}


@pytest.mark.parametrize("damage", DAMAGE)
async def test_a_damaged_copy_is_set_aside_and_sent_again(served, pod, damage):
    pod.write(7)
    await pod.ship(served)
    DAMAGE[damage](served.copy_of(pod))
    damaged = last_segment_bytes(served.copy_of(pod))
    await served.restart()
    pod.write(1)
    await pod.ship(served)
    assert_complete(served.copy_of(pod), pod)
    assert last_segment_bytes(served.store.folder / SET_ASIDE / f"{pod.name}.1") == damaged
    assert "damaged" in served.said("set aside")[0]["why"]


def last_segment_bytes(copy):
    return max(copy.glob("*.jsonl")).read_bytes()


async def test_without_its_position_a_copy_is_read_from_the_start(served, pod):
    pod.write(9)
    await pod.ship(served)
    (served.copy_of(pod) / stored_log.POSITION).write_text("{")
    await served.restart()
    pod.write(1)
    await pod.ship(served)
    assert_complete(served.copy_of(pod), pod)
    assert not served.said("refused")


async def test_a_store_that_has_lost_a_log_gets_what_the_sidecar_still_has(served, pod):
    pod.write(10)
    await pod.ship(served)
    shutil.rmtree(served.copy_of(pod))
    start = pod.prune(1)
    shipper = await pod.ship(served)
    assert_complete(served.copy_of(pod), pod, start.pruned)
    assert shipper.dropped == start.pruned


async def test_records_that_a_store_has_lost_no_longer_count_as_confirmed(tmp_path):
    """The sidecar prunes by the stored cursor, also while the store fails after its answer."""
    lines = make_journal(tmp_path / "audit", 4, 3)
    exporter = RecordingExporter()
    await ShipperRig(tmp_path / "audit", exporter, Clock()).run()
    write_checkpoint(tmp_path / "audit", lines)
    exporter.fail, exporter.always = [MissingRecordsError(0)], SinkError("down")
    rig = ShipperRig(tmp_path / "audit", exporter, Clock())
    assert cursor.load(rig.path, ORIGIN).seq == 3
    await rig.run(until=lambda: cursor.load(rig.path, ORIGIN).seq == 0)


async def test_a_store_that_was_restored_from_a_backup_is_filled_up(served, pod, tmp_path):
    pod.write(10)
    await pod.ship(served)
    backup = shutil.copytree(served.config.state_dir, tmp_path / "backup")
    pod.write(5)
    await pod.ship(served)
    pod.prune(1)
    await served.restart(state_dir=backup)
    shipper = await pod.ship(served)
    assert_complete(served.copy_of(pod), pod)
    assert shipper.dropped == 0


async def test_after_a_gap_both_parts_are_kept_and_can_be_verified(served, pod):
    pod.write(3)
    await pod.ship(served)
    pod.write(12)
    start = pod.prune(2)
    await pod.ship(served)
    assert_complete(served.copy_of(pod), pod, start.pruned)
    earlier = served.store.folder / SET_ASIDE / f"{pod.name}.1"
    assert f"records 3 to {start.pruned - 1}" in served.said("set aside")[0]["why"]
    pod.lines = pod.lines[:3]
    assert_complete(earlier, pod)


async def test_a_request_after_a_gap_is_refused(served, pod):
    pod.write(6)
    await served.post(pod.body(0, 2))
    status, answer = await served.post(pod.body(3))
    assert (status, answer["stored_records"]) == (416, 2)
    assert lines_of(served.copy_of(pod)) == pod.lines[:2]
