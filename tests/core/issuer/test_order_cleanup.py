"""An authority records drills and replaced orders, and then deletes them from the peers."""

from sidecar.core.issuer import events
from sidecar.core.issuer.order_cleanup import DRILL_MS, RETRY_MS
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.core.issuer_world import HALTS, PEERS, TRUST, World
from tests.support import builders
from tests.support.orders import clear_of, compacted, drill

ENDED, ACTIVE = (builders.make_order(TRUST, number=number) for number in (1, 3))
ORDERS = (ENDED, ACTIVE, clear_of(ENDED))
COMPACTION = compacted(NO_HALTS.union(ORDERS))


def put(world, *orders, peers=PEERS):
    for peer in peers:
        for order in orders:
            world.put_order(peer, order.raw, redis_keys.order_field(order.sha256))


def held(world, peer=PEERS[0]):
    return set(world.peers[peer].hashes[HALTS].values())


def recorded(world):
    return sorted(one.detail["sha256"] for one in world.book.entries if "id" in one.detail)


def test_replaced_orders_are_recorded_and_deleted_and_a_halt_in_force_stays():
    world = World(governed=True)
    put(world, *ORDERS)
    put(world, COMPACTION, peers=PEERS[:1])
    for _ in range(3):
        made = world.must_beat()
    assert all(held(world, peer) == {ACTIVE.raw, COMPACTION.raw} for peer in PEERS)
    assert made.body.state == "halt"
    assert recorded(world) == sorted(one.sha256 for one in (*ORDERS, COMPACTION))


def test_nothing_is_deleted_while_a_peer_does_not_take_the_compaction():
    world = World()
    put(world, *ORDERS)
    put(world, COMPACTION, peers=PEERS[:2])
    world.readonly.add(PEERS[2])
    for _ in range(3):
        world.must_beat()
    assert held(world, PEERS[2]) == {one.raw for one in ORDERS}


def test_a_drill_is_recorded_once_is_never_named_and_goes_after_five_minutes():
    world, one = World(governed=True), drill(1)
    before = world.must_beat().body.halts
    put(world, one)
    for _ in range(3):
        assert world.must_beat().body.halts == before
    assert held(world) == {one.raw}
    world.ms += DRILL_MS
    for _ in range(3):
        world.must_beat()
    assert (held(world), recorded(world)) == (set(), [one.sha256])


def test_a_drill_of_an_unknown_key_is_deleted_and_a_halt_of_that_key_is_not():
    world, keys = World(), [builders.signer(Role.HALT, 99)]
    halt = builders.order_bytes(TRUST, keys=keys)
    body = drill(1).body
    forged = builders.order_bytes(
        TRUST, keys=keys, scope=body.scope, transient=True, challenge=body.challenge
    )
    world.put_order(PEERS[0], halt)
    world.put_order(PEERS[0], forged, redis_keys.order_field(drill(1).sha256))
    for _ in range(2):
        world.must_beat()
    assert held(world) == {halt}


def test_a_deletion_that_has_no_effect_is_repeated_only_after_a_pause():
    world = World()
    put(world, COMPACTION)
    world.put_order(PEERS[0], ENDED.raw, "a field that the command does not hit")

    def deletions():
        asks = (
            one for one in world.log if isinstance(one, events.AskPeer) and one.peer == PEERS[0]
        )
        return sum(line[:2] == ("HDEL", HALTS) for one in asks for line in one.commands)

    for _ in range(5):
        world.must_beat()
    assert deletions() == 1
    world.ms += RETRY_MS
    world.must_beat()
    assert deletions() == 2
