"""An authority lists the instances that report, with the checkpoints on a real peer."""

import tracemalloc
from types import SimpleNamespace

import pytest

from sidecar.audit.format import checkpoints
from sidecar.audit_report.period import Period
from sidecar.authority.evidence import instance_history
from sidecar.authority.instances import checkpoint_reader, day_list, list_folder
from sidecar.authority.instances.keeper import InstanceKeeper, Keys
from sidecar.authority.instances.list_folder import ListFolder
from sidecar.core.issuer import fleet
from sidecar.core.issuer.events import Condition
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.objects.report import AuditHead
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.runtime.sync import redis_connector
from sidecar.runtime.sync.redis_client import Peer
from tests.core.issuer.fleet_updates import update
from tests.support import builders
from tests.support.builders import DAY_MS, DOMAIN, NOW

KEYS = {key.key_id: key.public for key in builders.signers(Role.LOG, 2)}
MIDNIGHT = DAY_MS - NOW % DAY_MS


def origin(number, suffix=""):
    return f"epochgate/{DOMAIN}/{builders.report_body(number).instance}{suffix}"


def report(number, suffix="", size=1, **changes):
    head = AuditHead(origin=origin(number, suffix), size=size, root="1" * 64)
    return builders.report_bytes(number, audit=head, **changes)


class Authority:
    """The keeper with the fleet of an issuer, and a clock that the test sets."""

    def __init__(self, state_dir, server, at, key):
        self.at, self.conditions, self.complaints = at, {}, []
        self.trust, self.fleet = builders.make_trust(), fleet.Fleet(DOMAIN, 10_000)
        self.server, self.peers = server, [Peer(server.address(f"p{n}"), 5000) for n in (1, 2)]
        self.folder, self.pods = ListFolder(state_dir), {}
        self.keeper = InstanceKeeper(
            self.folder, self, self.peers,
            Keys(lambda: builders.signer(Role.LOG, key), lambda: KEYS),
            clock=lambda: builders.now(self.at), complain=self.complaints.append,
        )  # fmt: skip

    def pod_keys(self, key_id):
        return self.pods.get(key_id, {})

    def set_condition(self, condition, detail):
        self.conditions[condition] = detail

    def read(self, at, *reports, replies=2):
        self.at = at
        update(self.fleet, [reports] * replies, builders.now(at))
        self.keeper.look()

    def store(self, name, size, number):
        note = checkpoints.sign_checkpoint(
            Checkpoint(name, size, bytes(32)), builders.instance_key(number)
        )
        self.server.do("HSET", redis_keys.heads_key(DOMAIN), name, note)

    def stored(self):
        return instance_history.verify([day_list.find(self.folder.path)], DOMAIN, KEYS, Period())

    async def written(self):
        await self.keeper.write()
        return self.stored()


def spans(lists):
    return [(one.since_ms - NOW, one.until_ms - NOW) for one in lists.covered]


def sizes(lists):
    return {log.origin: log.size for one in lists.during(Period()) for log in one.logs}


@pytest.fixture
async def start(tmp_path, valkey):
    started = []

    def start(at=0, key=1):
        started.append(Authority(tmp_path, valkey, at, key))
        return started[-1]

    yield start
    for peer in (peer for authority in started for peer in authority.peers):
        peer.close()


async def test_workers_of_the_first_release_and_last_checkpoints_come_from_the_peers(start):
    authority = start()
    for index in range(12):
        authority.store(origin(1, f"-worker-{index}"), 2, 1)
    authority.read(500, report(1, "-follower"))
    for _ in range(3):
        await authority.keeper.read_checkpoints()
    authority.store(origin(1, "-follower"), 9, 1)
    authority.read(11_000)
    await authority.keeper.read_checkpoints()
    workers = {origin(1, f"-worker-{index}"): 2 for index in range(12)}
    assert sizes(await authority.written()) == {origin(1, "-follower"): 9, **workers}
    assert not authority.keeper._checkpoints.watches


async def test_checkpoints_of_other_keys_and_huge_ones_hide_no_other(start, monkeypatch):
    monkeypatch.setattr(redis_connector, "BACKOFF_MS", (0,))
    authority = start()
    authority.server.do("HSET", redis_keys.heads_key(DOMAIN), origin(1), "x" * 100_000)
    authority.store(origin(2), 7, 3)
    authority.store(origin(3), 2**60, 3)
    authority.store(origin(4), 7, 4)
    authority.read(500, *map(report, range(1, 5)))
    for _ in range(12):
        await authority.keeper.read_checkpoints()
    assert sizes(await authority.written()) == {origin(n): 7 if n == 4 else 1 for n in range(1, 5)}


async def test_new_instances_are_read_first_and_a_round_is_limited(start, monkeypatch):
    monkeypatch.setattr(checkpoint_reader, "ROUTINE_MAX", 1)
    authority = start()
    authority.read(500, report(1), report(2))
    await authority.keeper.read_checkpoints()
    for number in (1, 2, 3):
        authority.store(origin(number), 5, number)
    authority.read(1000, report(3))
    await authority.keeper.read_checkpoints()
    assert sizes(await authority.written()) == {origin(1): 1, origin(2): 1, origin(3): 5}


async def test_a_clean_stop_lists_a_pod_that_came_and_went_after_the_last_beat(start):
    authority = start()
    authority.server.do("HSET", redis_keys.reports_key(DOMAIN), "pod", builders.report_bytes(1))
    authority.store(origin(1), 4, 1)
    authority.at = 300
    await authority.keeper.finish()
    assert (sizes(authority.stored()), spans(authority.stored())) == ({origin(1): 4}, [(0, 300)])


async def test_a_long_time_without_enough_peers_is_not_covered(start):
    authority = start()
    for at, replies in ((500, 2), (1000, 1), (4000, 2), (8000, 1), (12_000, 2), (12_500, 2)):
        authority.read(at, replies=replies)
    assert spans(await authority.written()) == [(0, 4000), (12_000, 12_500)]


async def test_a_restart_with_a_new_key_continues_the_list_with_a_gap(start):
    first = start()
    first.read(500, report(1, size=5), report(2))
    await first.written()
    second = start(2000, key=2)
    second.read(2500, report(1, size=3))
    lists = await second.written()
    assert spans(lists) == [(0, 500), (2000, 2500)]
    assert sizes(lists) == {origin(1): 5, origin(2): 1}
    assert (lists.entries[0].first_report_ms, lists.entries[0].last_report_ms) == (
        NOW + 500, NOW + 2500,
    )  # fmt: skip


async def test_an_edited_list_is_set_aside_and_not_signed_again(start):
    first = start()
    first.read(500, report(1))
    await first.written()
    (file,) = day_list.find(first.folder.path)
    file.write_bytes(file.read_bytes().replace(b'"sig":"', b'"sig":"AAAA'))
    second = start(2000)
    second.read(2500)
    lists = await second.written()
    assert (spans(lists), lists.entries) == ([(2000, 2500)], ())
    assert "aside" in str(second.complaints[0])
    assert len(list(file.parent.glob("*.aside-*"))) == 1


async def test_after_midnight_a_new_list_follows_without_a_gap(start):
    authority = start(MIDNIGHT - 1000)
    authority.read(MIDNIGHT - 500, report(1))
    authority.at = MIDNIGHT + 100
    await authority.written()
    authority.at = MIDNIGHT - 50  # a clock that is set back must not reopen the first list
    await authority.written()
    authority.read(MIDNIGHT + 500)
    lists = await authority.written()
    assert (spans(lists), lists.faults) == ([(MIDNIGHT - 1000, MIDNIGHT + 500)], ())
    assert len(lists.entries) == 2
    day_list.find(authority.folder.path)[0].unlink()
    assert "is missing" in authority.stored().faults[0].text


async def test_a_day_that_could_not_be_stored_at_midnight_is_stored_later(start, monkeypatch):
    authority = start(MIDNIGHT - 1000)
    authority.read(MIDNIGHT - 500, report(1))
    authority.at = MIDNIGHT + 100
    with monkeypatch.context() as patch:
        usage = SimpleNamespace(total=10**9, free=10**7)
        patch.setattr(list_folder.shutil, "disk_usage", lambda _: usage)
        with pytest.raises(OSError, match="nearly full"):
            await authority.keeper.write()
    authority.read(MIDNIGHT + 500)
    lists = await authority.written()
    assert (spans(lists), lists.faults) == ([(MIDNIGHT - 1000, MIDNIGHT + 500)], ())
    assert len(day_list.find(authority.folder.path)) == 2


async def test_instances_that_the_fleet_refuses_are_named_and_are_a_condition(start, monkeypatch):
    monkeypatch.setattr(fleet, "INSTANCES_MAX", 1)
    authority = start()
    authority.read(500, report(1), report(2))
    (surplus,) = (await authority.written()).surplus
    assert surplus.names == (builders.report_body(2).instance,)
    assert "is full" in authority.conditions[Condition.INSTANCES_SURPLUS]


async def test_reports_that_wait_for_verification_shorten_the_covered_time(start):
    authority = start()
    authority.fleet = fleet.Fleet(DOMAIN, 10_000, new_max=2)
    authority.read(500)
    authority.read(1000, *map(report, range(1, 5)))
    assert spans(await authority.written()) == [(0, 500)]


async def test_a_nearly_full_disk_is_a_condition_and_is_left_to_the_beats(start, monkeypatch):
    usage = SimpleNamespace(total=10**9, free=10**7)
    monkeypatch.setattr(list_folder.shutil, "disk_usage", lambda _: usage)
    authority = start()
    await authority.keeper.finish()
    assert "nearly full" in authority.conditions[Condition.INSTANCES_UNWRITTEN]
    assert not day_list.find(authority.folder.path)


async def test_checkpoints_in_the_keys_of_a_pod_count_only_for_its_own_logs(start):
    authority = start()
    keys = {number: PodKeys(DOMAIN, "model", str(number) * 32) for number in (1, 2)}
    authority.pods = {builders.instance_key(n).key_id: {"p2": keys[n]} for n in keys}
    for number, log, name, size in (
        (1, 0, origin(1, "-follower"), 5), (1, 2, origin(1, "-worker-0"), 7),
        (2, 0, origin(1, "-follower"), 99),
    ):  # fmt: skip
        stated = Checkpoint(name, size, bytes(32))
        note = checkpoints.sign_checkpoint(stated, builders.instance_key(number))
        authority.server.do("SET", keys[number].log(log), note)
    authority.read(500, report(1, "-follower"), report(2))
    await authority.keeper.read_checkpoints()
    assert sizes(await authority.written()) == {
        origin(1, "-follower"): 5, origin(1, "-worker-0"): 7, origin(2): 1,
    }  # fmt: skip


async def test_many_new_instances_of_one_service_do_not_delay_the_others(start, monkeypatch):
    monkeypatch.setattr(checkpoint_reader, "URGENT_MAX", 2)
    authority = start()
    authority.read(400, *(report(number, service="evil") for number in range(2, 9)))
    authority.read(500, report(1))
    authority.store(origin(1), 4, 1)
    await authority.keeper.read_checkpoints()
    assert sizes(await authority.written())[origin(1)] == 4


async def test_a_pod_that_has_left_is_listed_up_to_its_last_nonce_entry(start):
    authority = start()
    authority.read(500, report(1))
    authority.fleet.members[0].life.changed_at = builders.now(8000).boot
    authority.read(70_000)
    (listed,) = (await authority.written()).during(Period())
    assert (listed.first_report_ms - NOW, listed.last_report_ms - NOW) == (500, 8000)


async def test_a_small_list_is_read_and_linked_with_little_memory(start):
    authority = start()
    authority.read(500, report(1))
    await authority.written()
    tracemalloc.start()
    try:
        next_day = start(DAY_MS)
        next_day.read(DAY_MS + 500)
        await next_day.written()
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert len(day_list.find(authority.folder.path)) == 2
    assert peak_bytes < day_list.FILE_MAX_BYTES // 10
