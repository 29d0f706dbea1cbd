"""The issuer stores halts and clears, copies them to all peers, and names them in its beats."""

from typing import Any

import pytest

from sidecar.core.follower.events import (
    Store,
)
from sidecar.core.issuer.events import Sign, WritePeer
from sidecar.core.objects import halt
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.core.issuer_world import (
    HALTS,
    PEERS,
    TRUST,
    World,
)  # fmt: skip
from tests.support import builders


def test_a_halt_on_one_peer_is_stored_and_copied_to_the_others_before_the_beat() -> None:
    world = World()
    world.must_beat()
    order = builders.make_order(TRUST)
    world.put_order(PEERS[1], order.raw, redis_keys.order_field(order.sha256))
    start = len(world.log)
    made = world.must_beat()
    assert (made.body.halts.seq, made.body.state) == (1, "halt")
    assert made.body.halts.sha256 == NO_HALTS.union([order]).sha256
    kinds = [type(command) for command in world.log[start:]]
    signed = kinds.index(Sign)
    assert kinds.index(Store) < signed
    assert kinds.index(WritePeer) < signed
    for peer in world.peers.values():
        assert list(peer.hashes[HALTS].values()) == [order.raw]


def test_a_halt_survives_a_restart_with_empty_peers() -> None:
    world = World()
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    world.must_beat()
    for peer in world.peers.values():
        peer.hashes.clear()
    world.restart()
    assert world.must_beat().body.state == "halt"
    assert all(peer.hashes[HALTS] for peer in world.peers.values())


def test_a_halt_is_copied_to_the_peers_without_an_epoch() -> None:
    world = World(empty=True)
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    assert world.beat() is None
    assert all(peer.hashes[HALTS] for peer in world.peers.values())


def test_after_a_clear_beats_have_the_state_run_and_name_both_orders() -> None:
    world = World()
    order = builders.make_order(TRUST)
    world.put_order(PEERS[0], order.raw)
    assert world.must_beat().body.state == "halt"
    world.put_order(PEERS[1], builders.order_bytes(TRUST, clears=order.body.halt_id, number=2), "y")
    said = world.must_beat().body
    assert (said.state, said.halts.seq) == ("run", 2)


@pytest.mark.parametrize("kind", ["drill", "service"])
def test_only_a_global_halt_makes_the_state_halt(kind: Any) -> None:
    world = World()
    scope = halt.Scope(kind=kind, value="x")
    world.put_order(PEERS[0], builders.order_bytes(TRUST, scope=scope))
    said = world.must_beat().body
    assert (said.state, said.halts.seq) == ("run", 1)


def test_forged_orders_are_ignored_and_the_valid_one_is_restored() -> None:
    world = World()
    order = builders.make_order(TRUST)
    field = redis_keys.order_field(order.sha256)
    world.put_order(PEERS[0], order.raw, field)
    world.must_beat()
    forged = builders.order_bytes(TRUST, keys=builders.signers(Role.BEAT, 1))
    world.put_order(PEERS[1], forged, field)
    world.put_order(PEERS[2], b"\xff", "rubbish")
    assert world.must_beat().body.halts.seq == 1
    assert world.peers[PEERS[1]].hashes[HALTS][field] == order.raw
