"""Checkpoints on real peers: written, compared at start, and trusted only if signed."""

import asyncio
import io
import os
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from pathlib import Path

import pytest

from sidecar.audit.format import checkpoints
from sidecar.audit.news import News
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.lease.quorum import PeerId
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.peers import redis_keys
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.reason import Reason
from sidecar.gate.recording import peer_checkpoints
from sidecar.gate.recording.peer_checkpoints import PeerCheckpoints
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.sync.redis_client import Peer
from sidecar.runtime.telemetry import logs
from tests.audit.journals import ORIGIN, SIGNER, make_journal, make_pruned
from tests.support.valkey import ValkeyServer

pytestmark = pytest.mark.redis

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]
KEY = redis_keys.heads_key("test")


def pod_keys(peer: str) -> PodKeys:
    return PodKeys("test", "chat", peer[-1] * 32)


class Rig:
    """The checkpoints of one log, and the holds that result from them."""

    def __init__(self, folder: Path, servers: Three, workers: Mapping[str, Path] = {}) -> None:
        self.holds: list[Hold] = []
        self.said = io.StringIO()
        peers = {
            PeerId(f"p{index}"): Peer(PeerAddress(f"p{index}", "127.0.0.1", server.port), 500)
            for index, server in enumerate(servers)
        }
        self.heads = PeerCheckpoints(
            {ORIGIN: folder, **workers}, SIGNER.public, "test", peers, keys_on=pod_keys,
            place_hold=self.holds.append, log=logs.setup("info", self.said, lambda _: None),
            draw=os.urandom, period_s=0.01,
        )  # fmt: skip


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    make_journal(tmp_path / "audit", 20, 10)
    return tmp_path / "audit"


@pytest.fixture
async def rig(folder: Path, valkeys: Three) -> AsyncIterator[Rig]:
    made = Rig(folder, valkeys)
    yield made
    made.heads.close()
    await asyncio.sleep(0)  # what was aborted is closed in the next turn of the loop


def held(server: ValkeyServer) -> object:
    return server.do("HGET", KEY, ORIGIN)


def put(server: ValkeyServer, size: int, root: bytes, signer: FileSigner = SIGNER) -> bytes:
    raw = checkpoints.sign_checkpoint(Checkpoint(ORIGIN, size, root), signer).encode()
    server.do("HSET", KEY, ORIGIN, raw)
    return raw


def move(folder: Path, to: Path) -> None:
    folder.rename(to)


async def told(rig: Rig, servers: Three, raw: bytes | None) -> None:
    """Run until every peer has these bytes."""
    await run_until(rig, lambda: all(held(server) == raw for server in servers))


async def test_every_peer_gets_the_newest_checkpoint(
    rig: Rig, folder: Path, valkeys: Three
) -> None:
    await told(rig, valkeys, checkpoints.read_raw(folder))
    assert rig.holds == []


async def test_each_peer_is_read_before_it_is_written(rig: Rig, valkeys: Three) -> None:
    await rig.heads.query_peers()
    assert [held(server) for server in valkeys] == [None] * 3


@pytest.mark.parametrize(
    ("size", "root", "reason"),
    [(21, bytes(32), Reason.AUDIT_TRUNCATED), (15, bytes(32), Reason.AUDIT_INCONSISTENT)],
)
async def test_one_peer_that_proves_a_rollback_suffices_and_is_not_overwritten(
    rig: Rig, valkeys: Three, size: int, root: bytes, reason: Reason
) -> None:
    raw = put(valkeys[1], size, root)
    await rig.heads.query_peers()
    assert rig.holds == [Hold(reason, HoldKind.LATCHED)]
    assert "compared with peer p1" in rig.said.getvalue()
    async with asyncio.timeout(5):
        await rig.heads.run()  # has nothing more to do
    assert [held(server) for server in valkeys] == [None, raw, None]


async def test_a_checkpoint_signed_by_another_key_is_ignored(
    rig: Rig, folder: Path, valkeys: Three
) -> None:
    """Write access to a peer must not suffice to close a gate or to stop the updates."""
    put(valkeys[0], 99, bytes(32), FileSigner(bytes(32)))
    valkeys[1].do("HSET", KEY, ORIGIN, b"\xff rubbish")
    await rig.heads.query_peers()
    assert rig.holds == []
    await told(rig, valkeys, checkpoints.read_raw(folder))


async def test_a_peer_that_returns_is_read_before_it_is_written(
    rig: Rig, folder: Path, valkeys: Three
) -> None:
    valkeys[2].stop()
    await rig.heads.query_peers()
    await told(rig, (*valkeys[:2], valkeys[0]), checkpoints.read_raw(folder))
    assert rig.holds == []
    valkeys[2].start()
    raw = put(valkeys[2], 21, bytes(32))
    async with asyncio.timeout(10):
        await rig.heads.run()
    assert rig.holds == [Hold(Reason.AUDIT_TRUNCATED, HoldKind.LATCHED)]
    assert held(valkeys[2]) == raw


async def test_an_unreadable_log_is_reported_and_read_again(
    rig: Rig, folder: Path, valkeys: Three
) -> None:
    put(valkeys[0], 5, bytes(32))
    away = folder.with_name("away")
    move(folder, away)
    await rig.heads.query_peers()
    await rig.heads.query_peers()
    assert rig.said.getvalue().count("audit log") == 1, "said once"
    assert rig.holds == []
    move(away, folder)
    async with asyncio.timeout(10):
        await rig.heads.run()
    assert rig.holds == [Hold(Reason.AUDIT_INCONSISTENT, HoldKind.LATCHED)]


async def test_a_checkpoint_from_before_a_prune_is_logged_and_does_not_close_the_gate(
    tmp_path: Path, valkeys: Three
) -> None:
    """These records cannot be compared any more. A log that is too short is still detected."""
    lines, start = make_pruned(tmp_path / "pruned")
    rig = Rig(tmp_path / "pruned", valkeys)
    put(valkeys[0], start.pruned - 1, bytes(32))
    await rig.heads.query_peers()
    assert rig.holds == []
    assert f'"records": {start.pruned - 1}' in rig.said.getvalue()
    put(valkeys[1], len(lines) + 1, bytes(32))
    rig.heads._states["p1"].compared.clear()
    await rig.heads.query_peers()
    assert rig.holds == [Hold(Reason.AUDIT_TRUNCATED, HoldKind.LATCHED)]
    rig.heads.close()
    await asyncio.sleep(0)


# -- accounts, and values that others have written

SHARED_RULES = ("-psetex", "+hset")
POD_RULES = ("+psetex", "-hset")


@pytest.fixture
def permit(valkeys: Three) -> Iterator[Callable[..., None]]:
    """Changes what the account on all peers may do."""

    def change(*rules: str) -> None:
        for server in valkeys:
            server.do("ACL", "SETUSER", "default", "+@all", *rules)

    yield change
    change()


def pod_key(index: int, number: int = 0) -> str:
    return pod_keys(f"p{index}").log(number)


def stored(servers: Three, rules: tuple[str, ...]) -> list[object]:
    if rules == SHARED_RULES:
        return [held(server) for server in servers]
    return [server.do("GET", pod_key(index)) for index, server in enumerate(servers)]


def overwrite(servers: Three, index: int, rules: tuple[str, ...], raw: bytes) -> None:
    command = ("HSET", KEY, ORIGIN) if rules == SHARED_RULES else ("SET", pod_key(index))
    servers[index].do(*command, raw)


async def run_until(rig: Rig, is_done: Callable[[], bool]) -> None:
    task = asyncio.get_running_loop().create_task(rig.heads.run())
    try:
        async with asyncio.timeout(10):
            while not is_done():
                await asyncio.sleep(0.005)
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_the_account_decides_where_checkpoints_go_and_may_change(
    rig: Rig, folder: Path, valkeys: Three, permit: Callable[..., None]
) -> None:
    raw = checkpoints.read_raw(folder)
    permit(*POD_RULES, "-hget")
    await rig.heads.query_peers()
    await rig.heads.finish()
    assert stored(valkeys, POD_RULES) == [raw] * 3
    assert 29 * 86_400 < valkeys[0].do("TTL", pod_key(0)) <= 30 * 86_400
    permit(*SHARED_RULES, "-get")
    await rig.heads.finish()
    assert stored(valkeys, SHARED_RULES) == [raw] * 3
    assert rig.said.getvalue() == ""


@pytest.mark.parametrize("junk", [b"junk", bytes(2_000_000)], ids=["junk", "oversized"])
@pytest.mark.parametrize("rules", [SHARED_RULES, POD_RULES], ids=["shared", "pod"])
async def test_a_foreign_value_is_logged_and_written_over_at_the_start_and_later(
    *, rig: Rig, folder: Path, valkeys: Three, permit: Callable[..., None],
    rules: tuple[str, ...], junk: bytes,
) -> None:  # fmt: skip
    permit(*rules)
    for count in (1, 2):
        overwrite(valkeys, 1, rules, junk)
        await rig.heads.query_peers()
        await rig.heads.finish()
        assert stored(valkeys, rules) == [checkpoints.read_raw(folder)] * 3
        await rig.heads.finish()
        assert rig.said.getvalue().count(logs.CHECKPOINT_REPLACED) == count
    assert pod_keys("p1").name not in rig.said.getvalue()
    assert rig.holds == []


@pytest.mark.parametrize("now_rules", [SHARED_RULES, POD_RULES], ids=["shared", "pod"])
@pytest.mark.parametrize("rules", [SHARED_RULES, POD_RULES], ids=["shared", "pod"])
async def test_a_rollback_is_found_in_either_way_whatever_other_peers_hold(
    rig: Rig, valkeys: Three, permit: Callable[..., None],
    rules: tuple[str, ...], now_rules: tuple[str, ...],
) -> None:  # fmt: skip
    raw = checkpoints.sign_checkpoint(Checkpoint(ORIGIN, 21, bytes(32)), SIGNER).encode()
    for index, value in enumerate([bytes(2_000_000), b"junk", raw]):
        overwrite(valkeys, index, rules, value)
    permit(*now_rules)
    await rig.heads.query_peers()
    assert rig.holds == [Hold(Reason.AUDIT_TRUNCATED, HoldKind.LATCHED)]


async def test_the_log_of_a_worker_has_its_own_number_and_is_compared_despite_junk_beside_it(
    folder: Path, valkeys: Three
) -> None:
    rig = Rig(folder, valkeys, {f"{ORIGIN}/w0": folder.with_name("worker")})
    folder.with_name("worker").mkdir()
    longer = Checkpoint(f"{ORIGIN}/w0", 21, bytes(32))
    valkeys[0].do("SET", pod_key(0), bytes(2_000_000))
    valkeys[0].do("SET", pod_key(0, 1), checkpoints.sign_checkpoint(longer, SIGNER).encode())
    await rig.heads.query_peers()
    assert rig.holds == [Hold(Reason.AUDIT_TRUNCATED, HoldKind.LATCHED)]
    rig.heads.close()
    await asyncio.sleep(0)


async def test_a_checkpoint_that_a_peer_has_evicted_is_written_again_without_a_warning(
    rig: Rig, folder: Path, valkeys: Three, permit: Callable[..., None]
) -> None:
    permit(*POD_RULES)
    for _ in range(2):
        valkeys[0].do("DEL", pod_key(0))
        await run_until(
            rig, lambda: stored(valkeys, POD_RULES) == [checkpoints.read_raw(folder)] * 3
        )
    assert rig.said.getvalue() == ""


@pytest.mark.parametrize("is_announced", [False, True])
async def test_delivered_checkpoints_are_read_back_only_with_news_or_after_many_periods(
    rig: Rig, folder: Path, valkeys: Three, monkeypatch: pytest.MonkeyPatch, *, is_announced: bool
) -> None:
    monkeypatch.setattr(peer_checkpoints, "QUIET_PERIODS", 3000 if is_announced else 5)
    news, raw = News(), checkpoints.read_raw(folder)
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        task = tasks.create_task(rig.heads.run(news))
        while not news._waiting:
            await asyncio.sleep(0.002)
        assert [held(server) for server in valkeys] == [raw] * 3
        valkeys[0].do("DEL", KEY)
        if is_announced:
            news.announce()
        while held(valkeys[0]) != raw:
            await asyncio.sleep(0.002)
        task.cancel()
