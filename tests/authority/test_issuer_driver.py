"""One authority replica against real Valkey servers."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from sidecar.authority.issuer_driver import IssuerDriver
from sidecar.authority.state_file import StateError, StateStore
from sidecar.core.instant import Now
from sidecar.core.issuer.events import BeatEnded, Condition, Tell
from sidecar.core.objects import halt, report
from sidecar.core.objects.beat import Beat as LiveBeat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Mark, Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.runtime.config.sections import Address, AuthorityConfig, Beat
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders, rotation
from tests.support.valkey import ValkeyServer

pytestmark = pytest.mark.redis

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]

INTERVAL_MS = 20
KEY = builders.signer(Role.BEAT)


def in_the_tests_year() -> Now:
    """Return the real boot time, and a wall clock that starts at `builders.NOW`."""
    return Now(clock.now().boot, builders.NOW)


class Replica:
    """A running `IssuerDriver` and the events that it reported."""

    def __init__(self, driver: IssuerDriver, told: "asyncio.Queue[Tell | BeatEnded]") -> None:
        self.publisher = driver
        self.all: list[Tell | BeatEnded] = []
        self._told = told

    async def until(self, wanted: Callable[[Tell | BeatEnded], bool]) -> Tell | BeatEnded:
        async with asyncio.timeout(10):
            while True:
                told = await self._told.get()
                self.all.append(told)
                if wanted(told):
                    return told

    async def beat(self, *, committed: bool = True, number: int = 1) -> BeatEnded:
        """Wait for so many beats; the last one."""
        ended: Tell | BeatEnded | None = None
        for _ in range(number):
            ended = await self.until(
                lambda told: isinstance(told, BeatEnded) and told.committed == committed
            )
        assert isinstance(ended, BeatEnded)
        return ended

    async def condition(self, condition: Condition, *, over: bool = False) -> Tell:
        told = await self.until(
            lambda told: isinstance(told, Tell) and (told.condition, told.over) == (condition, over)
        )
        assert isinstance(told, Tell)
        return told


@asynccontextmanager
async def running(
    trust: Trust, servers: Three, folder: Path, key: FileSigner = KEY
) -> AsyncIterator[Replica]:
    config = AuthorityConfig(
        trust_file=folder / "trust.json",
        state_dir=folder / "state",
        beat_key_file=folder / "beat.key",
        peers=tuple(server.address(f"p{index}") for index, server in enumerate(servers)),
        beat=Beat(ttl_ms=4000, interval_ms=INTERVAL_MS, publish_ms=200),
        status=Address("127.0.0.1", 0),
    )
    told: asyncio.Queue[Tell | BeatEnded] = asyncio.Queue()
    peers = [Peer(address, config.beat.publish_ms) for address in config.peers]
    driver = IssuerDriver(config, trust, key, peers, in_the_tests_year, told.put_nowait)
    task = asyncio.get_running_loop().create_task(driver.run())
    try:
        yield Replica(driver, told)
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


def put_epoch(servers: Three, trust: Trust, prev: Epoch | None = None, **changes: Any) -> Epoch:
    """Publish an epoch in the same way as the command line."""
    raw = builders.epoch_bytes(trust, prev, **changes)
    made = builders.open_epoch(raw, trust)
    for server in servers:
        for blob, sha256 in (
            (builders.POLICY, made.predicate.policy.sha256),
            (builders.ROUTES, made.predicate.routes.sha256),
        ):
            server.do("SET", redis_keys.blob_key(trust.domain, sha256), blob)
        server.do("SET", redis_keys.epoch_key(trust.domain, made.sha256), raw)
        server.do("SET", redis_keys.head_key(trust.domain), made.sha256)
    return made


def beat_on(server: ValkeyServer, trust: Trust, key: FileSigner = KEY) -> LiveBeat:
    raw = server.do("GET", redis_keys.beat_key(trust.domain, key.key_id))
    assert isinstance(raw, bytes)
    return builders.open_beat(raw, trust)


@pytest.fixture
def trust() -> Trust:
    return builders.make_trust()


async def test_beats_for_the_epoch_appear_on_all_peers(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    epoch = put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        ended = await replica.beat()
        assert (ended.acks, ended.epoch_seq) == (3, 1)
        for server in valkeys:
            said = beat_on(server, trust).body
            assert (said.epoch.seq, said.epoch.sha256) == (1, epoch.sha256)
            assert (said.state, said.halts.sha256) == ("run", NO_HALTS.sha256)
        assert replica.publisher.status.committed >= 1


async def test_without_an_epoch_there_are_no_beats_and_one_report(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.condition(Condition.NO_EPOCH)
        put_epoch(valkeys, trust)
        await replica.beat()
    assert [told for told in replica.all if isinstance(told, Tell)].count(
        Tell(Condition.NO_EPOCH, "no peer holds an epoch to vouch for")
    ) == 1
    assert replica.publisher.status.seq == replica.publisher.status.beats


async def test_restarted_authority_never_uses_a_number_again(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        first = await replica.beat(number=3)
    for server in valkeys:
        server.do("FLUSHALL")  # the peers remember nothing: only the disk can know
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        second = await replica.beat()
    assert second.seq > first.seq


async def test_authority_without_state_continues_above_the_number_on_the_peers(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        first = await replica.beat(number=3)
    last = max(beat_on(server, trust).seq for server in valkeys)
    assert last >= first.seq
    async with running(trust, valkeys, tmp_path / "new") as replica:
        await replica.condition(Condition.STREAM_AHEAD)
        second = await replica.beat()
    assert second.seq > last


async def test_authority_with_damaged_state_does_not_start(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
    path = tmp_path / "state" / "authority.json"
    raw = bytearray(path.read_bytes())
    raw[100] ^= 1
    path.write_bytes(raw)
    with pytest.raises(StateError, match=r"authority\.json: damaged"):
        async with running(trust, valkeys, tmp_path):
            pass
    StateStore(tmp_path / "state").close()  # and the lock is not left behind


async def test_second_process_with_the_same_state_is_refused(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    async with running(trust, valkeys, tmp_path):
        with pytest.raises(StateError, match="another authority"):
            async with running(trust, valkeys, tmp_path):
                pass


async def test_authority_with_a_key_without_the_role_reports_it(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    async with running(trust, valkeys, tmp_path, builders.signer(Role.HALT)) as replica:
        await replica.condition(Condition.KEY_RETIRED)


async def test_halt_on_one_peer_is_in_the_next_beats_and_copied_to_the_others(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        order = builders.make_order(trust)
        key, field = redis_keys.halts_key(trust.domain), redis_keys.order_field(order.sha256)
        valkeys[1].do("HSET", key, field, order.raw)
        await replica.condition(Condition.HALTED)
        await replica.beat()
        for server in valkeys:
            said = beat_on(server, trust).body
            assert (said.halts.seq, said.halts.sha256) == (1, NO_HALTS.union([order]).sha256)
            assert said.state == "halt"
            assert server.do("HGET", key, field) == order.raw
        clear = builders.make_order(trust, clears=order.body.halt_id, number=2)
        valkeys[2].do("HSET", key, redis_keys.order_field(clear.sha256), clear.raw)
        await replica.condition(Condition.HALTED, over=True)
        await replica.beat()
        assert beat_on(valkeys[0], trust).body.state == "run"
        assert beat_on(valkeys[0], trust).body.halts.seq == 2


async def test_halt_survives_a_restart_with_empty_peers(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    order = builders.make_order(trust)
    key, field = redis_keys.halts_key(trust.domain), redis_keys.order_field(order.sha256)
    valkeys[0].do("HSET", key, field, order.raw)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
    for server in valkeys:
        server.do("FLUSHALL")
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        assert beat_on(valkeys[0], trust).body.state == "halt"
        assert valkeys[2].do("HGET", key, field) == order.raw


async def test_beats_are_committed_with_one_peer_down_but_not_with_two(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        valkeys[0].stop()
        assert (await replica.until(lambda told: getattr(told, "acks", 3) == 2)).committed  # type: ignore[union-attr]
        valkeys[1].stop()
        told = await replica.condition(Condition.TOO_FEW_PEERS)
        assert told.detail == "1 of 2 peers answered"
        assert "too-few-peers" in replica.publisher.status.conditions
        valkeys[1].start()
        await replica.condition(Condition.TOO_FEW_PEERS, over=True)
        assert (await replica.beat()).committed
        assert replica.publisher.status.failures.get(("p0", "refused"), 0) >= 1


async def test_restarted_empty_peer_gets_epoch_blobs_and_head_again(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    epoch = put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        valkeys[0].stop()
        valkeys[0].start()
        head, sha256 = redis_keys.head_key(trust.domain), epoch.sha256.encode()
        await replica.until(lambda told: valkeys[0].do("GET", head) == sha256)
        policy = redis_keys.blob_key(trust.domain, epoch.predicate.policy.sha256)
        routes = redis_keys.blob_key(trust.domain, epoch.predicate.routes.sha256)
        assert valkeys[0].do("GET", policy) == builders.POLICY
        assert valkeys[0].do("GET", routes) == builders.ROUTES


async def test_an_epoch_that_is_published_during_the_repair_of_empty_peers_is_adopted(
    valkeys: Three, trust: Trust, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first, head, write = put_epoch(valkeys, trust), redis_keys.head_key(trust.domain), Peer.write

    async def publish_and_write(peer: Peer, commands: Any, tag: bytes) -> bytes | None:
        if any(line[:3] == ("SET", head, first.sha256) for line in commands):
            put_epoch((valkeys[int(peer.id[1:])],) * 3, trust, first)
        return await write(peer, commands, tag)

    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        monkeypatch.setattr(Peer, "write", publish_and_write)
        for server in valkeys:
            server.do("FLUSHALL")
        await replica.until(lambda told: isinstance(told, BeatEnded) and told.epoch_seq == 2)


async def test_silent_peer_delays_beats_by_its_timeout_at_most(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        valkeys[2].pause()
        ended = await replica.until(lambda told: getattr(told, "acks", 3) == 2)
        assert isinstance(ended, BeatEnded)
        assert ended.committed
        valkeys[2].resume()


async def test_new_epoch_is_in_the_beats_after_it_was_published(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    first = put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        second = put_epoch(valkeys, trust, first)
        await replica.until(lambda told: getattr(told, "epoch_seq", 1) == 2)
        assert beat_on(valkeys[0], trust).body.epoch.sha256 == second.sha256
    async with running(trust, valkeys, tmp_path) as replica:
        assert (await replica.beat()).epoch_seq == 2


async def test_next_trust_document_reaches_a_running_and_a_restarted_authority(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    first = put_epoch(valkeys, trust)
    floors = rotation.floors(Mark(seq=1, sha256=first.sha256))
    rotated = rotation.make_successor(
        trust, {Role.EPOCH: rotation.other_keys(Role.EPOCH)}, floors=floors
    )
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        valkeys[1].do("SET", redis_keys.trust_key(trust.domain, 2), rotated.raw)
        await replica.condition(Condition.TRUST_ADOPTED)
        await replica.beat()
        said = beat_on(valkeys[0], rotated).body
        assert (said.trust.version, said.trust.sha256) == (2, rotated.sha256)
        assert said.epoch.sha256 == first.sha256
        assert replica.publisher.status.trust_version == 2
    for server in valkeys:
        server.do("FLUSHALL")
    async with running(trust, valkeys, tmp_path) as replica:  # the pinned file is the old one
        await replica.beat()
        assert replica.publisher.trust == rotated
        for server in valkeys:
            assert server.do("GET", redis_keys.trust_key(trust.domain, 2)) == rotated.raw
            assert server.do("GET", redis_keys.trust_key(trust.domain, 1)) == trust.raw


async def test_authority_with_state_of_another_root_does_not_start(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
    other = builders.make_trust(expires=trust.body.expires + 1)
    with pytest.raises(StateError, match="does not fit the trust document"):
        async with running(other, valkeys, tmp_path):
            pass
    StateStore(tmp_path / "state").close()


async def test_authority_whose_key_is_retired_stops_and_reports_it(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.beat()
        keys = {Role.BEAT: rotation.other_keys(Role.BEAT, 2)}
        valkeys[0].do(
            "SET", redis_keys.trust_key(trust.domain, 2), rotation.make_successor(trust, keys).raw
        )
        await replica.condition(Condition.KEY_RETIRED)
        assert "key-retired" in replica.publisher.status.conditions


async def test_reports_are_covered_and_their_proofs_published(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    epoch = put_epoch(valkeys, trust)
    here = {"trust": builders.trust_ref(trust), "epoch": Mark(seq=1, sha256=epoch.sha256)}
    names = [builders.report_body(number).instance for number in range(20)]
    reports = [builders.make_report(number, **here) for number in range(20)]
    for at, (name, made) in enumerate(zip(names, reports, strict=True)):
        valkeys[at % 3].do("HSET", redis_keys.reports_key(trust.domain), name, made.raw)
    proofs = redis_keys.proofs_key(trust.domain, KEY.key_id)
    async with running(trust, valkeys, tmp_path) as replica:
        ended = await replica.beat()
        assert (ended.fleet.size, ended.fleet.diverged) == (20, 0)
        assert replica.publisher.status.reports_verified == 20
        assert all(name in replica.publisher.covered_instances for name in names)
        assert "other" not in replica.publisher.covered_instances
    for server in valkeys:
        beat = beat_on(server, trust)
        for name, made in zip(names, reports, strict=True):
            raw = server.do("HGET", proofs, name)
            assert isinstance(raw, bytes)
            proof = report.parse_proof(raw)
            assert (proof.beat, proof.report) == (beat.sha256, made.sha256)
            report.verify_proof(proof, beat.body.fleet.size, beat.body.fleet.root)


async def test_halted_instance_loses_its_proof_on_every_peer(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    name = builders.report_body(1).instance
    valkeys[0].do("HSET", redis_keys.reports_key(trust.domain), name, builders.report_bytes(1))
    proofs = redis_keys.proofs_key(trust.domain, KEY.key_id)
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.until(lambda told: bool(getattr(told, "fleet", None) and told.fleet.size))  # type: ignore[union-attr]
        assert all(server.do("HEXISTS", proofs, name) for server in valkeys)
        order = builders.make_order(trust, scope=halt.Scope(kind="instance", value=name))
        valkeys[1].do(
            "HSET",
            redis_keys.halts_key(trust.domain),
            redis_keys.order_field(order.sha256),
            order.raw,
        )
        await replica.until(lambda told: bool(getattr(told, "fleet", None) and not told.fleet.size))  # type: ignore[union-attr]
        await replica.beat()
        assert not any(server.do("HEXISTS", proofs, name) for server in valkeys)


async def test_two_replicas_sign_beats_with_their_own_keys(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    other = builders.signer(Role.BEAT, 2)
    async with (
        running(trust, valkeys, tmp_path / "a") as one,
        running(trust, valkeys, tmp_path / "b", other) as two,
    ):
        await one.beat()
        await two.beat()
        assert beat_on(valkeys[0], trust).issuer == KEY.key_id
        assert beat_on(valkeys[0], trust, other).issuer == other.key_id


async def test_beats_stop_if_the_state_cannot_be_stored(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    (tmp_path / "state").mkdir()
    (tmp_path / "state" / "authority.new").mkdir()  # stands where the temporary file would go
    async with running(trust, valkeys, tmp_path) as replica:
        await replica.condition(Condition.STORE_FAILED)
        assert replica.publisher.status.beats == 0
        (tmp_path / "state" / "authority.new").rmdir()
        await replica.beat()


async def test_a_peer_that_is_full_is_shown_as_failing_until_it_takes_a_write(
    valkeys: Three, trust: Trust, tmp_path: Path
) -> None:
    put_epoch(valkeys, trust)
    valkeys[2].do("CONFIG", "SET", "maxmemory", "1")
    async with running(trust, valkeys, tmp_path) as replica:
        shown = replica.publisher.status.peers
        for _ in range(3):
            await replica.beat()
            assert shown["p2"]["result"] == "refused", "although its reads are answered"
            assert "maxmemory" in str(shown["p2"]["problem"])
            assert shown["p0"]["result"] == "ok"
        valkeys[2].do("CONFIG", "SET", "maxmemory", "0")
        async with asyncio.timeout(10):
            while shown["p2"]["result"] != "ok":
                await replica.beat()
        assert "problem" not in shown["p2"]
