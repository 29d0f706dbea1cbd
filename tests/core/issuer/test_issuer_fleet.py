"""The issuer reads reports, and writes proofs that its beats cover them."""

from typing import Any

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.follower.events import PeerFailed
from sidecar.core.issuer import events
from sidecar.core.issuer.events import BeatEnded, Condition, Sign, WritePeer
from sidecar.core.issuer.fleet import KEEP_MIN_MS, KEEP_TTLS
from sidecar.core.log.merkle import EMPTY_ROOT
from sidecar.core.objects import beat, halt, report, short_beat
from sidecar.core.objects.beat import Beat
from sidecar.core.peers import redis_keys
from tests.core.issuer_world import (
    DOMAIN,
    FIRST,
    HALTS,
    PEERS,
    PROOFS,
    REPORTS,
    SECOND,
    SETTING,
    TRUST,
    World,
    make_epoch,
)  # fmt: skip
from tests.support import builders


def name(number: int) -> str:
    return builders.report_body(number).instance


def has_proofs(world: World, made: Beat, number: int, **changes: Any) -> None:
    """Return whether all peers hold a valid proof for a report of an instance."""
    said = {"trust": builders.trust_ref(TRUST), "epoch": world.here, **changes}
    sha256 = builders.make_report(number, **said).sha256
    for peer in world.peers.values():
        proof = report.parse_proof(peer.hashes[PROOFS][name(number)])
        assert (proof.beat, proof.report) == (made.sha256, sha256)
        report.verify_proof(proof, made.body.fleet.size, made.body.fleet.root)


def test_a_beat_covers_every_report_that_any_peer_holds_and_proves_it() -> None:
    world = World()
    world.put_report(1, PEERS[0])
    world.put_report(2, PEERS[1])
    world.put_report(3)
    made = world.must_beat()
    assert (made.body.fleet.size, made.body.fleet.expected) == (3, 3)
    for number in (1, 2, 3):
        has_proofs(world, made, number)
    world.put_report(1, seq=2)
    again = world.must_beat()
    assert again.body.fleet.root != made.body.fleet.root
    has_proofs(world, again, 1, seq=2)
    has_proofs(world, again, 2)
    (ended,) = [command for command in world.log[-9:] if isinstance(command, BeatEnded)]
    assert ended.fleet == again.body.fleet


def test_beats_are_issued_without_any_report() -> None:
    world = World()
    made = world.must_beat()
    assert (made.body.fleet.root, made.body.fleet.size) == (EMPTY_ROOT.hex(), 0)
    assert not any(peer.hashes.get(PROOFS) for peer in world.peers.values())


def test_reports_are_read_before_issued_at_is_sampled() -> None:
    """Otherwise a beat could cover a nonce that is newer than its date."""
    world = World()
    world.put_report(1)
    reads: list[int] = []
    world.before = lambda command: (
        reads.append(world.ms) if isinstance(command, events.AskPeer) else None
    )
    made = world.must_beat()
    assert len(reads) == 2 * len(PEERS), "the hash and the search for pods"
    assert made.body.issued_at >= builders.NOW + max(reads)


def test_proofs_are_written_before_the_beat_in_the_same_batch() -> None:
    world = World()
    world.put_report(1)
    world.must_beat()
    batches = [c.commands for c in world.log if isinstance(c, WritePeer)][-len(PEERS) :]
    for commands in batches:
        assert [line[0] for line in commands] == ["HSET", "SET", "SET", "SET", "PUBLISH"]
        assert commands[0][1] == PROOFS


def test_sidecars_that_differ_from_the_beat_count_only_if_the_epoch_lists_them() -> None:
    """Otherwise any pod could invent enough of them to stop the fleet."""
    world = World()
    world.put_report(1)
    world.put_report(2, epoch=None)
    assert world.must_beat().body.fleet.diverged == 0
    assert world.issuer.tree.diverged == 1, "operators still see it"
    roster = tuple(builders.instance_key(number).key_id for number in (1, 2))
    scope = msgspec.structs.replace(FIRST.predicate.scope, instances=roster)
    world.put_epoch(make_epoch(FIRST, scope=scope, reason="listed"))
    assert world.must_beat().body.fleet.diverged == 2


def test_only_instances_that_the_epoch_lists_count() -> None:
    scope = msgspec.structs.replace(
        FIRST.predicate.scope, instances=(builders.instance_key(1).key_id, "0" * 64)
    )
    world = World()
    world.put_report(1)
    world.put_report(2)
    assert world.must_beat().body.fleet.size == 2
    world.put_epoch(make_epoch(FIRST, scope=scope, reason="closed"))
    said = world.must_beat().body.fleet
    world.must_beat()
    assert (said.size, said.expected) == (1, 2)
    assert all(set(peer.hashes[PROOFS]) == {name(1)} for peer in world.peers.values())


def test_the_next_beat_does_not_cover_a_halted_instance() -> None:
    world = World()
    world.put_report(1)
    world.put_report(2)
    world.must_beat()
    scope = halt.Scope(kind="instance", value=name(1))
    world.put_order(PEERS[0], builders.order_bytes(TRUST, scope=scope))
    made = world.must_beat()
    assert made.body.fleet.size == 1
    for peer in world.peers.values():
        left = report.parse_proof(peer.hashes[PROOFS][name(1)])
        assert left.beat != made.sha256, "it proves nothing about this beat"
    world.must_beat()
    assert all(set(peer.hashes[PROOFS]) == {name(2)} for peer in world.peers.values())
    assert all(peer.hashes[HALTS] for peer in world.peers.values())


def test_the_report_of_a_silent_instance_is_removed_from_the_peers() -> None:
    world = World()
    world.put_report(1)
    world.put_report(2)
    world.must_beat()
    keep_ms = max(KEEP_MIN_MS, KEEP_TTLS * SETTING.ttl_ms)
    world.ms += keep_ms - 2 * SETTING.interval_ms
    world.put_report(2, seq=2)
    assert world.must_beat().body.fleet.size == 2, "not yet"
    world.ms += 2 * SETTING.interval_ms
    assert world.must_beat().body.fleet.size == 1
    world.must_beat()
    for peer in world.peers.values():
        assert set(peer.hashes[PROOFS]) == {name(2)}
        assert set(peer.hashes[REPORTS]) == {name(2)}


@pytest.mark.parametrize("kind", ["oversize", "timeout"])
def test_a_peer_without_readable_reports_still_counts(kind: str) -> None:
    """A flood of reports must neither stop the beats nor hide a halt."""
    world = World()
    world.put_report(1, PEERS[2])
    honest = world.answer

    def flooded(command: events.Command) -> events.Event | None:
        if isinstance(command, events.AskPeer) and command.peer != PEERS[2]:
            return PeerFailed(command.peer, command.round, kind)
        return honest(command)

    world.answer = flooded  # type: ignore[method-assign]
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    said = world.must_beat().body
    assert (said.fleet.size, said.state) == (1, "halt")
    assert Condition.REPORTS_UNREAD in world.told()


def test_a_shortened_log_is_one_lasting_condition() -> None:
    world = World()
    for seq, size in ((1, 9), (2, 4), (3, 20)):
        head = report.AuditHead(origin="epochgate/test/pod", size=size, root="a" * 64)
        world.put_report(1, seq=seq, audit=head)
        world.must_beat()
    assert world.told().count(Condition.LOG_SHRUNK) == 1


def test_a_peer_that_denies_removals_still_gets_beats() -> None:
    """Its ACL may be from an older version."""
    world = World()
    world.put_report(1)
    for peer in world.peers.values():
        peer.run = lambda commands, run=peer.run: run(  # type: ignore[method-assign, misc]
            line for line in commands if line[0] not in ("DEL", "HDEL")
        )
    world.must_beat()
    writes = [line for c in world.log if isinstance(c, WritePeer) for line in c.commands]
    assert {line[0] for line in writes} <= {"SET", "HSET", "PUBLISH"}


def test_a_restart_removes_old_proofs() -> None:
    world = World()
    world.put_report(1)
    world.must_beat()
    for peer in world.peers.values():
        peer.hashes[PROOFS]["left-0123456789abcdef"] = b"{}"
    world.restart()
    world.must_beat()
    assert all(set(peer.hashes[PROOFS]) == {name(1)} for peer in world.peers.values())


def test_all_proofs_lead_to_the_signed_root() -> None:
    world = World()
    world.put_report(1)
    world.must_beat()
    (signed,) = [command for command in world.log if isinstance(command, Sign)]
    body = canonical.load(signed.payload, beat.BeatBody, beat.MAX_BYTES)
    proof = report.parse_proof(world.peers[PEERS[0]].hashes[PROOFS][name(1)])
    assert proof.beat == canonical.digest(signed.payload)
    report.verify_proof(proof, body.fleet.size, body.fleet.root)
    assert redis_keys.proofs_key(DOMAIN, body.issuer) == PROOFS


def test_a_beat_is_announced_only_if_it_names_something_new() -> None:
    world = World()

    def hints() -> int:
        start = len(world.log)
        world.must_beat()
        writes = [one for one in world.log[start:] if isinstance(one, WritePeer)]
        return sum(line[0] == "PUBLISH" for one in writes for line in one.commands)

    counts = [hints(), hints()]
    world.put_order(PEERS[0], builders.order_bytes(TRUST))
    counts += hints(), hints()
    world.put_epoch(SECOND)
    assert [*counts, hints(), hints()] == [3, 0] * 3


def test_the_short_beat_on_each_peer_stands_for_the_whole_one() -> None:
    world = World()
    frame = short_beat.Frame(world.must_beat().body)
    made = world.must_beat()
    for peer in world.peers.values():
        rebuilt = frame.rebuild(peer.strings[redis_keys.short_beat_key(DOMAIN, made.issuer)])
        assert rebuilt is not None
        assert rebuilt[0] == made.body
