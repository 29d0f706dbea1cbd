"""What the console learns from real peers and authorities, also while they fail or lie."""

import asyncio
from contextlib import asynccontextmanager, closing

import pytest
from aiohttp import web

from sidecar.console import authorities, peers
from sidecar.console.peer_view import View
from sidecar.console.server.metrics import ConsoleMetrics
from sidecar.core.objects.trust import Revoked, Role
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry import exposition
from tests.console.server.served import serve
from tests.support import builders
from tests.support.waiting import until
from tests.system.integration.harness import Hand


@pytest.fixture
def hand(peers):
    with closing(Hand(peers)) as hand:
        hand.put_epoch()
        hand.pulse()
        yield hand


@pytest.fixture
def quickly(monkeypatch):
    monkeypatch.setattr(peers, "PERIOD_S", 0.005)


@asynccontextmanager
async def watching(hand):
    addresses = tuple(server.address(f"p{n}") for n, server in enumerate(hand.valkeys))
    async with serve(trust=hand.trust, peers=addresses) as served:
        served.watcher = served.context.peers
        await until(lambda: all(status.is_up for status in served.watcher.statuses))
        yield served


async def read_again(watcher):
    now_ms = clock.now().wall
    await until(lambda: all(status.heard_ms > now_ms for status in watcher.statuses))


async def test_a_halt_on_one_peer_is_seen_although_another_hangs(hand):
    async with watching(hand) as served:
        hand.valkeys[0].pause()
        try:
            hand.put_order(hand.order(), 2)
            await until(lambda: served.watcher.view.orders == hand.halts, "the halt is seen")
        finally:
            hand.valkeys[0].resume()


async def test_rotations_epochs_and_beats_are_followed(hand, quickly):
    async with watching(hand) as served:
        watcher, old_key = served.watcher, hand.issuer
        assert (watcher.view.epoch, list(watcher.view.beats)) == (hand.epoch, [old_key])
        hand.rotate()
        hand.rotate(revoked=(Revoked(keyid=old_key, reason="stolen", at=1),))
        hand.put_epoch()
        hand.number = 2
        hand.pulse()
        await read_again(watcher)
        assert (watcher.view.epoch, list(watcher.view.beats)) == (hand.epoch, [hand.issuer])
        assert [one["version"] for one in (await served.json("/api/trust"))["chain"]] == [1, 2, 3]
        assert (await served.json("/api/sources"))["trust_version"] == 3


async def test_forged_older_and_lost_objects_change_nothing(hand, quickly):
    first_beat, first_epoch, domain = hand.beat(), hand.epoch, hand.trust.domain
    hand.put_epoch()
    hand.put_order(hand.order())
    hand.pulse()
    async with watching(hand) as served:
        before = served.watcher.view
        wrong_keys = builders.signers(Role.BEAT, 2)
        clear = hand.order(clears=before.orders.active[0].body.halt_id, keys=wrong_keys)
        hand.valkeys[0].do("FLUSHALL")
        hand.put(hand.beat_key, first_beat, 1)
        hand.put(redis_keys.head_key(domain), first_epoch.sha256.encode(), 1)
        hand.put(hand.beat_key, b"not a beat", 2)
        hand.put(redis_keys.head_key(domain), b"\xff" * 100, 2)
        hand.put(redis_keys.trust_key(domain, 2), builders.trust_bytes(version=2))
        hand.clients[2].hset(redis_keys.halts_key(domain), "forged", clear)
        await read_again(served.watcher)
        assert served.watcher.view == before


def test_two_valid_objects_with_one_number_are_a_conflict():
    trust, now = builders.make_trust(), builders.NOW
    link = {"version": 2, "prev_sha256": trust.sha256}
    view = View((trust,)).with_trust(builders.trust_bytes(**link), now)
    assert view.with_rival_trust(builders.trust_bytes(signed_by=3, **link), now).conflicts == ()
    view = view.with_rival_trust(builders.trust_bytes(issued_at=now, **link), now)
    for reason in ("one", "other", "other"):
        view = view.with_epoch(builders.epoch_bytes(trust, reason=reason), now)
    assert [text.partition(":")[0] for text in view.conflicts] == [
        "Two valid trust documents have version 2",
        "Two valid epochs have number 1",
    ]


async def test_the_time_of_the_last_quorum_stands_still_until_the_peers_return(hand, quickly):
    async with watching(hand) as served:
        watcher = served.watcher
        hand.valkeys[0].stop()
        hand.valkeys[1].stop()
        try:
            stopped_ms = clock.now().wall
            await until(
                lambda: not watcher.has_quorum and watcher.statuses[2].heard_ms > stopped_ms
            )
            await until(lambda: not watcher.statuses[0].is_up and not watcher.statuses[1].is_up)
            sources = await served.json("/api/sources")
            assert sources["heard_ms"] <= stopped_ms < sources["now_ms"]
            assert [peer["up"] for peer in sources["peers"]] == [False, False, True]
            assert sources["peers"][0]["problem"]
            assert (
                b"console_has_quorum 0"
                in exposition.render(ConsoleMetrics(watcher, int, {}), "")[0]
            )
            assert await served.status("/readyz") == 200
        finally:
            hand.valkeys[0].start()
            hand.valkeys[1].start()
        await until(lambda: watcher.has_quorum and watcher.heard_ms > stopped_ms)


async def test_the_connections_of_a_part_serve_many_tasks_and_cannot_write(hand):
    async with watching(hand) as served:
        peer, key = served.watcher.connect()[0], hand.beat_key
        reads = await asyncio.gather(*(peer.read((key,), (), 100_000) for _ in range(10)))
        with pytest.raises(PeerError, match="does not write"):
            await peer.write([("SET", key, b"")], b"")
    assert reads == [{key: (hand.clients[0].get(key),)}] * 10


async def test_an_authority_is_up_only_while_it_answers_as_one(aiohttp_server, monkeypatch):
    monkeypatch.setattr(authorities, "PERIOD_S", 0.005)
    answers = {
        "log": {"body": b"a checkpoint"},
        "no-log": {"status": 404},
        "large": {"body": b"x" * 100_000},
        "moved": {"status": 302, "headers": {"Location": "/log/log/checkpoint"}},
    }

    async def answer(request):
        return web.Response(**answers[request.match_info["name"]])

    app = web.Application()
    app.router.add_get("/{name}/log/checkpoint", answer)
    server = await aiohttp_server(app)
    async with serve(authorities=[str(server.make_url(name)) for name in answers]) as served:
        watcher = served.context.authorities
        await until(lambda: all(one.is_up or one.problem for one in watcher.statuses))
        assert [one.is_up for one in watcher.statuses] == [True, True, False, False]
        await server.close()
        await until(lambda: "nothing listens" in (watcher.statuses[0].problem or ""))
        assert watcher.statuses[0].unverified_checkpoint == b"a checkpoint"
        assert not (await served.json("/api/sources"))["authorities"][0]["up"]
