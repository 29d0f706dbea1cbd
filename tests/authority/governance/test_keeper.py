"""One history for each log key, with real peers and real state folders."""

import asyncio
import contextlib
import io
import json
import shutil

import pytest

from sidecar.audit.format import segments
from sidecar.authority.governance import folder as folders
from sidecar.authority.governance import keeper as keepers
from sidecar.authority.governance_peers import GovernancePeers
from sidecar.authority.issuer_driver import RecordError
from sidecar.core.issuer.events import Condition, Entry
from sidecar.core.issuer.state import IssuerState
from sidecar.core.log import merkle, tiles
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync.redis_client import Peer
from sidecar.runtime.telemetry import logs
from tests.support import builders
from tests.support.waiting import until
from tests.system.integration.harness import LIMIT_S

pytestmark = pytest.mark.redis

KEY = builders.signer(Role.LOG)
NOTE = redis_keys.governance_key("test", KEY.key_id)


@pytest.fixture(autouse=True)
def _no_timeouts_on_a_busy_machine(monkeypatch):
    monkeypatch.setattr("sidecar.authority.governance.governance_log.WAIT_S", LIMIT_S)
    monkeypatch.setattr("sidecar.authority.governance_peers.GRACE_S", LIMIT_S)
    for name, value in {"WAIT_S": LIMIT_S, "STORE_S": LIMIT_S, "FOLLOW_S": 0.02}.items():
        monkeypatch.setattr(keepers, name, value)


def epoch(number):
    return Entry("epoch", {"number": number, "sha256": f"{number:064x}", "by": []})


def connect(servers):
    return [Peer(server.address(f"p{at}"), 5000) for at, server in enumerate(servers)]


class Process:
    """The log of one authority process, and the part of the issuer that the log talks to."""

    trust = builders.make_trust()

    def __init__(self, state, servers, announced):
        log = logs.setup("error", io.StringIO(), lambda _: None)
        state.mkdir(exist_ok=True)
        self.keeper = keepers.GovernanceKeeper(state, KEY, "test", connect(servers), log)
        self.conditions = {}
        if announced is not None:
            self.sees_beat(announced, 1)

    def set_condition(self, condition, detail):
        self.conditions[condition] = detail

    def sees_beat(self, head, seq):
        self.keeper.tracker.observe_own_beat(head, seq)

    async def record(self, *numbers):
        return await self.keeper.record([epoch(number) for number in numbers])


@contextlib.asynccontextmanager
async def running(state, servers, announced=None, *, follows=False):
    process = Process(state, servers, announced)
    async with asyncio.TaskGroup() as tasks:
        following = process.keeper.start(tasks, process)
        if not follows:
            following.cancel()
        try:
            yield process
        finally:
            following.cancel()
            await process.keeper.finish()


def log_in(state, key=KEY):
    return folders.read(state / folders.FOLDER, "test", key.public).copy


def told(state, key=KEY):
    records = [json.loads(line) for line in log_in(state, key).records]
    return [one["detail"]["number"] if one["type"] == "epoch" else one["type"] for one in records]


def delete(servers, pattern="*"):
    for server in servers:
        for name in server.do("KEYS", pattern):
            server.do("DEL", name)


async def write_with_backup(tmp_path, peers):
    """Return the last head that a beat has named. `backup` is a copy from before epoch 2."""
    async with running(tmp_path / "first", peers) as process:
        await process.record(1)
        await until((tmp_path / "first/governance/tiles/tile/0/000.p/2").exists)
        await until((tmp_path / "first/governance/tiles/checkpoint").exists)
        shutil.copytree(
            tmp_path / "first", tmp_path / "backup", ignore=shutil.ignore_patterns("*.new")
        )
        return await process.record(2)


async def test_the_peers_have_the_log_when_its_head_is_returned(tmp_path, peers):
    async with running(tmp_path, peers) as process:
        head = await process.record(*range(300))
        reader = GovernancePeers(connect(peers), "test")
        found = await reader.read(KEY.public, None)
        reader.close()
    assert [one.copy.head for one in found.values()] == [head] * 3


def empty(state):
    shutil.rmtree(state / folders.FOLDER)


def truncate(state):
    """A copy of a running authority can have a checkpoint that is newer than its records."""
    (state / folders.FOLDER / segments.name(0)).write_bytes(b"")


def tear(state):
    with (state / folders.FOLDER / segments.name(0)).open("ab") as file:
        file.write(b'{"boot":')


@pytest.mark.parametrize("change", [lambda _: None, empty, truncate, tear])
async def test_a_restored_folder_continues_the_history_on_the_peers(tmp_path, peers, change):
    head = await write_with_backup(tmp_path, peers)
    change(tmp_path / "backup")
    async with running(tmp_path / "backup", peers, head) as process:
        await process.record(2, 3)
    assert told(tmp_path / "backup") == ["start", 1, 2, "stop", "start", "recovered", 3, "stop"]
    assert log_in(tmp_path / "backup").contains(log_in(tmp_path / "first").head)
    assert list(process.conditions) == [Condition.GOVERNANCE_RESTORED]
    assert len(list(tmp_path.glob("backup/governance-aside-*"))) == (change in (truncate, tear))


async def test_an_ordinary_restart_reports_nothing(tmp_path, peers):
    head = await write_with_backup(tmp_path, peers)
    async with running(tmp_path / "first", peers, head) as process:
        await process.record(2)
    assert told(tmp_path / "first") == ["start", 1, 2, "stop", "start", "stop"]
    assert process.conditions == {}


@pytest.mark.parametrize("evidence", ["a beat", "a checkpoint on the peers"])
async def test_nothing_is_written_if_signed_records_cannot_be_found(tmp_path, peers, evidence):
    head = await write_with_backup(tmp_path, peers)
    delete(peers, "*" if evidence == "a beat" else f"{NOTE}:*")
    async with running(tmp_path / "backup", peers, head if evidence == "a beat" else None) as one:
        with pytest.raises(RecordError, match="has an older or another log of 2 records"):
            await one.record(2, 3, 4)
        assert "epochgate governance recover" in one.keeper.tracker.lost_reason
    assert told(tmp_path / "backup") == ["start", 1]


async def test_a_longer_log_with_other_records_than_the_beat_is_not_continued(tmp_path, peers):
    head = await write_with_backup(tmp_path, peers)
    delete(peers)
    async with running(tmp_path / "backup", peers) as process:
        assert (await process.record(3, 4)).size > head.size
    async with running(tmp_path / "backup", peers, head) as process:
        with pytest.raises(RecordError, match="no peer has a complete copy"):
            await process.record()


async def test_nothing_is_written_before_a_read_quorum_has_answered(tmp_path, peers, request):
    for server in peers[1:]:
        server.stop()
        request.addfinalizer(lambda server=server: server.running or server.start())
    async with running(tmp_path, peers) as process:
        with pytest.raises(RecordError, match="until 2 peers have answered"):
            await process.record(1)
        assert log_in(tmp_path) is None
        peers[1].start()
        async with asyncio.timeout(LIMIT_S):
            while log_in(tmp_path) is None:
                with contextlib.suppress(RecordError):
                    await process.record()
                await asyncio.sleep(0.02)
    assert told(tmp_path)[:2] == ["start", 1]


async def test_wrong_records_and_junk_on_peers_are_ignored_and_repaired(tmp_path, peers):
    head = await write_with_backup(tmp_path, peers)
    bundle = redis_keys.governance_bundle_key("test", KEY.key_id, 1, 0)
    peers[0].do("SET", bundle, peers[0].do("GET", bundle).replace(b'"number":2', b'"number":7'))
    peers[1].do("SET", NOTE, b"\xff junk")
    async with running(tmp_path / "new", peers, head) as process:
        await process.record()
    assert told(tmp_path / "new")[:3] == ["start", 1, 2]
    assert len({(server.do("GET", NOTE), server.do("GET", bundle)) for server in peers}) == 1


async def test_storing_repairs_records_but_keeps_a_checkpoint_that_it_does_not_cover(
    tmp_path, peers
):
    await write_with_backup(tmp_path, peers)
    old, new = log_in(tmp_path / "backup"), log_in(tmp_path / "first")
    delete(peers[:1], f"{NOTE}:*")
    copies = GovernancePeers(connect(peers), "test")
    assert not any((await copies.store(KEY.public, old)).values())
    assert all((await copies.store(KEY.public, new)).values())
    found = await copies.read(KEY.public, None)
    copies.close()
    assert [one.copy and one.copy.head for one in found.values()] == [new.head] * 3


async def test_a_peer_that_was_emptied_gets_the_log_again(tmp_path, peers):
    async with running(tmp_path, peers, follows=True) as process:
        await process.record(1)
        delete(peers[:1])
        await until(lambda: peers[0].do("GET", NOTE) == log_in(tmp_path).signed_note)


async def test_a_standby_serves_the_log_and_writes_nothing_until_it_takes_over(tmp_path, peers):
    served = tmp_path / "b/governance/tiles/checkpoint"
    async with running(tmp_path / "b", peers, follows=True) as standby:
        async with running(tmp_path / "a", peers) as signer:
            await signer.record(1)
            await until(served.exists)
            head = await signer.record(2)
        await until(lambda: served.read_bytes() == log_in(tmp_path / "a").signed_note)
        standby.sees_beat(head, 1)
        delete(peers)  # its own copy is enough
        await standby.record(2, 3)
    assert told(tmp_path / "b") == ["start", 1, 2, "stop", "start", 3, "stop"]


@pytest.mark.parametrize("signs_again", [False, True])
async def test_a_replaced_signer_does_not_write_to_its_old_log(tmp_path, peers, signs_again):
    async with running(tmp_path / "a", peers) as first:
        head = await first.record(1)
        async with running(tmp_path / "b", peers, head) as second:
            await second.record(2)
        if signs_again:
            await first.record(2, 3)
    shorter, longer = sorted((log_in(tmp_path / name) for name in "ab"), key=lambda x: x.head.size)
    assert longer.contains(shorter.head)
    assert Condition.GOVERNANCE_FORKED not in first.conditions


@pytest.mark.parametrize("holders", [1, 3])
async def test_of_two_histories_the_one_in_the_beat_goes_on_and_records_the_other(
    tmp_path, peers, holders
):
    head = await write_with_backup(tmp_path, peers)
    saved = [(name, peers[0].do("GET", name)) for name in peers[0].do("KEYS", "*")]
    delete(peers)
    async with running(tmp_path / "backup", peers) as process:
        await process.record(7, 8, 9)
    other = log_in(tmp_path / "backup")
    for server in peers[:holders]:
        for name, value in saved:
            server.do("SET", name, value)
    async with running(tmp_path / "backup", peers, head) as process:
        await process.record()
    assert told(tmp_path / "backup") == ["start", 1, 2, "stop", "start", "conflict", "stop"]
    conflict = json.loads(log_in(tmp_path / "backup").records[5])["detail"]
    assert conflict["checkpoint"] == other.signed_note.decode()
    assert Condition.GOVERNANCE_FORKED in process.conditions
    (aside,) = tmp_path.glob("backup/governance-aside-*")
    assert folders.read(aside, "test", KEY.public).head == other.head
    assert {server.do("GET", NOTE) for server in peers} == {log_in(tmp_path / "backup").signed_note}


async def test_two_signers_with_one_log_key_stop_writing_when_nothing_is_new(tmp_path, peers):
    async with running(tmp_path / "a", peers, follows=True) as one:
        await one.record(1)
        async with running(tmp_path / "b", peers, follows=True) as two:
            head = await two.record(1)
            await until(lambda: log_in(tmp_path / "a") and log_in(tmp_path / "a").head == head)
            assert [await one.record(), await two.record()] == [head, head]


async def test_a_new_key_ends_a_loss_and_its_log_names_the_old_one(tmp_path, peers):
    head, new = await write_with_backup(tmp_path, peers), builders.signer(Role.LOG, 2)
    delete(peers)
    async with running(tmp_path / "backup", peers, head, follows=True) as process:
        with pytest.raises(RecordError):
            await process.record(2)
        process.keeper.use_key(new)
        await until(lambda: not process.keeper.tracker.loss)
        await process.record()
    assert told(tmp_path / "backup", new) == ["start", 2, "stop"]
    previous = json.loads(log_in(tmp_path / "backup", new).records[0])["detail"]["previous"]
    assert previous == {"origin": head.origin, "size": head.size, "root": head.root}


async def test_a_new_record_is_written_and_followed_without_hashing_the_log_again(
    tmp_path, peers, monkeypatch
):
    hashed, leaf_hash = [], merkle.leaf_hash
    # The tiles are written in the background, and no beat waits for them.
    monkeypatch.setattr("sidecar.authority.governance.governance_log.export_tiles", lambda *_: None)
    async with running(tmp_path / "first", peers) as process:
        await process.record(*range(4 * tiles.WIDTH))
        before = log_in(tmp_path / "first")
        monkeypatch.setattr(merkle, "leaf_hash", lambda raw: hashed.append(raw) or leaf_hash(raw))
        head = await process.record(5000)
        reader = GovernancePeers(connect(peers), "test")
        found = await reader.read(KEY.public, before)
        reader.close()
        assert len(hashed) < tiles.WIDTH
    assert [one.copy.head for one in found.values()] == [head] * 3


async def test_partial_tiles_are_removed_when_a_later_tile_is_full_too(tmp_path, peers):
    folder = tmp_path / "governance/tiles/tile"
    async with running(tmp_path, peers) as process:
        for first in range(0, 800, 200):
            head = await process.record(*range(first, first + 200))
            await until((folder.parent / tiles.path(0, *divmod(head.size, tiles.WIDTH))).exists)
    for level in ("0", "entries"):
        names = sorted(path.name for path in (folder / level).iterdir())
        assert names == ["000", "001", "002", "002.p", "003.p"]


async def test_the_next_log_gets_only_the_orders_that_beats_still_name(tmp_path, peers):
    trust, key = Process.trust, builders.signer(Role.LOG, 2)
    old, new = (builders.make_order(trust, halt_id=letter * 32) for letter in "ab")
    async with running(tmp_path, peers) as process:
        for order in (old, new):
            state = IssuerState(trust, KEY.key_id, None)
            state.add_orders([order])
            await process.keeper.record(process.keeper.tracker.take_new_entries(state, ()))
        process.keeper.use_key(key)
        await process.record()
        await process.record()
    assert log_in(tmp_path, key).entry_names() == {f"trust {trust.sha256}", f"halt {new.sha256}"}
