"""Junk in the hash of reports hides nobody."""

import pytest

from sidecar.core.follower.events import PeerFailed
from sidecar.core.issuer.events import AskPeer, Condition
from sidecar.core.issuer.reading.hash_reads import REPORT_MIN_BYTES
from tests.core.issuer_world import PEERS, REPORTS, World
from tests.support import builders

OLD_ACCOUNT = {"SCAN", "GETRANGE", "UNLINK", "HLEN", "HSTRLEN", "HRANDFIELD"}
NAMES = {builders.report_body(number).instance for number in (1, 2)}
JUNK = {
    "many": {f"junk-{number}": b"x" for number in range(5000)},
    "long": {f"pod-{0:016x}": b"x" * 100_000},
    "plausible": {f"pod-{n:016x}": b"%d" % n * REPORT_MIN_BYTES for n in range(50)},
}


def flooded(junk, denied=frozenset()) -> World:
    world = World()
    for peer in world.peers.values():
        peer.hashes[REPORTS], peer.denied = dict(junk), denied
    world.put_report(1)
    return world


@pytest.mark.parametrize("kind", JUNK)
def test_junk_is_removed_and_all_reports_are_read(kind: str) -> None:
    world = flooded(JUNK[kind])
    assert world.must_beat().body.fleet.size == 1
    world.put_report(2)
    assert [world.must_beat().body.fleet.size for _ in range(4)][-1] == 2
    assert all(peer.hashes[REPORTS].keys() == NAMES for peer in world.peers.values())
    assert Condition.PEER_JUNK in world.told()
    assert Condition.ACCOUNT_OLD not in world.told()
    world.must_beat()
    assert ("HVALS", REPORTS) in world.peers[PEERS[0]].asked[-3:], "it is read as a whole again"


@pytest.mark.parametrize("kind", JUNK)
def test_an_old_account_reads_all_reports_and_is_told_to_upgrade(kind: str) -> None:
    world = flooded(JUNK[kind], OLD_ACCOUNT)
    assert world.must_beat().body.fleet.size == 1
    world.put_report(2)
    assert [world.must_beat().body.fleet.size for _ in range(3)][-1] == 2
    assert Condition.ACCOUNT_OLD in world.told()


def test_known_sidecars_are_read_by_name_if_the_hash_is_too_large_to_be_sent() -> None:
    world = flooded({}, OLD_ACCOUNT)
    world.must_beat()
    honest = world.answer
    world.answer = lambda command: (
        PeerFailed(command.peer, command.round, "closed")
        if isinstance(command, AskPeer) and ("HVALS", REPORTS) in command.commands
        else honest(command)
    )
    world.must_beat()
    for seq in range(2, 6):
        world.put_report(1, seq=seq)
        world.must_beat()
        assert [member.report.body.seq for member in world.issuer.covered] == [seq]
