"""What a log store deletes, and what it does when it is full."""

import os

from sidecar.audit.store import retention, store
from sidecar.runtime.host import clock
from tests.campaigns.log_store.parts import Pod, assert_complete

HOUR_MS = 3_600_000


def make_old(paths, hours):
    when = (clock.now().wall - hours * HOUR_MS) / 1000
    for path in paths:
        os.utime(path, (when, when))


async def stored_pods(served, tmp_path, *ages_in_hours):
    pods = [Pod(tmp_path / f"pod-{age}", bytes([age])) for age in ages_in_hours]
    for pod, age in zip(pods, ages_in_hours, strict=True):
        pod.write(2)
        await pod.ship(served)
        make_old([served.copy_of(pod), *served.copy_of(pod).iterdir()], age)
    return pods


def kept(served, pods):
    served.store.delete_old(clock.now().wall)
    return [served.copy_of(pod).exists() for pod in pods]


async def test_a_log_is_deleted_when_its_last_record_is_older_than_the_retention(served, tmp_path):
    pods = await stored_pods(served, tmp_path, 25, 23)
    assert kept(served, pods) == [True, True]
    await served.restart(retention_ms=24 * HOUR_MS)
    assert kept(served, pods) == [False, True]
    assert served.store.logs == 1
    assert served.store.used_bytes == retention.disk_bytes(served.copy_of(pods[1]))
    pods[0].write(1)
    await pods[0].ship(served)
    assert_complete(served.copy_of(pods[0]), pods[0])


async def test_a_growing_log_is_pruned_where_its_sidecar_has_pruned(served, pod):
    await served.restart(retention_ms=24 * HOUR_MS)
    pod.write(20)
    await pod.ship(served)
    starts = []
    for segment in (1, 2, 4):
        starts.append(pod.prune(segment))
        await pod.ship(served)
    copy = served.copy_of(pod)
    served.store.delete_old(clock.now().wall)
    assert_complete(copy, pod)
    make_old(sorted(copy.glob("*.jsonl"))[:3], 25)
    served.store.delete_old(clock.now().wall)
    assert_complete(copy, pod, starts[1].pruned)
    assert min(copy.glob("*.jsonl")).name == "00000002.jsonl"
    await served.restart()
    pod.write(1)
    await pod.ship(served)
    assert_complete(copy, pod, starts[1].pruned)


async def test_a_full_store_refuses_and_deletes_nothing_until_it_gets_room(served, tmp_path):
    (pod,) = await stored_pods(served, tmp_path, 20)
    await served.restart(retention_ms=24 * HOUR_MS, disk_budget_bytes=store.NEW_LOG_BYTES)
    pod.write(2)
    shipper = await pod.ship(served, until_problem=True)
    assert (shipper.cursor.seq, kept(served, [pod])) == (2, [True])
    assert shipper.problem.startswith("has no space left")
    assert "diskBudget" in served.said("refused")[0]["advice"]
    await served.restart(disk_budget_bytes=0)
    await pod.ship(served)
    assert_complete(served.copy_of(pod), pod)


async def test_the_budget_counts_records_as_they_arrive(served, pod):
    await served.restart(disk_budget_bytes=2 * store.NEW_LOG_BYTES + 8000)
    pod.write(30)
    statuses = [(await served.post(pod.body(first, first + 5)))[0] for first in range(0, 30, 5)]
    assert (statuses[0], 507 in statuses) == (200, True)


async def test_with_min_retention_only_the_oldest_logs_make_room(served, tmp_path):
    pods = await stored_pods(served, tmp_path, 1, 5, 9)
    size = retention.disk_bytes(served.copy_of(pods[0]))
    await served.restart(min_retention_ms=2 * HOUR_MS, disk_budget_bytes=3 * size)
    assert kept(served, pods) == [True, True, False]
    await served.restart(disk_budget_bytes=1)
    assert kept(served, pods) == [True, False, False]
    assert [event["cause"] for event in served.said("deleted")] == ["space", "space"]
