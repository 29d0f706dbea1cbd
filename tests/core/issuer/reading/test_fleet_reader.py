"""The limits of one read, and a reader that may not write."""

from hypothesis import given, settings
from hypothesis import strategies as st

from sidecar.core.issuer.events import PeerAnswered
from sidecar.core.issuer.fleet import Fleet
from sidecar.core.issuer.instances.turns import in_turn
from sidecar.core.issuer.reading.fleet_reader import BATCHES_MAX, FleetReader
from sidecar.core.peers.fault import PeerFault
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.peers.replies import LeftOut, Refusal, TooLong
from tests.core.issuer_pods import start_pods
from tests.core.issuer_world import DOMAIN, PEERS, REPORTS, World
from tests.support import builders


def read(reader: FleetReader, answer, peers=PEERS, **options) -> int:
    """Run one read in which no time passes, and return the number of its batches."""
    now = builders.now()
    asks = reader.begin(peers, now, **options)
    for ask in asks:
        asks += reader.on_reply(answer(ask), now)
    reader.finish(now)
    return len(asks)


def test_a_reader_for_commands_writes_nothing_and_says_when_it_has_seen_all() -> None:
    world, fleet = World(), Fleet(DOMAIN, 10_000, new_max=3)
    start_pods(world, range(1, 6))
    peer = world.peers[PEERS[0]]
    peer.hashes[REPORTS] = {"junk": b"x"}
    peer.strings[PodKeys(DOMAIN, "evil", "0" * 32).report] = b"x"
    reader, seen = FleetReader(DOMAIN, fleet, 1000), []
    for _ in range(3):
        read(reader, world.answer, PEERS[:1])
        seen.append(reader.is_complete)
    assert (seen[0], seen[-1], len(fleet.members)) == (False, True, 5)
    assert not {line[0] for line in peer.asked} & {"HDEL", "UNLINK", "DEL"}


def test_a_search_without_end_stops_after_a_number_of_batches() -> None:
    reader = FleetReader(DOMAIN, Fleet(DOMAIN, 10_000), 1000)
    count = read(
        reader,
        lambda ask: PeerAnswered(ask.peer, ask.round, [[b"1", []]] * len(ask.commands)),
        PEERS[:1],
    )
    assert (count, reader.is_complete) == (BATCHES_MAX + 1, False)


_KEY = PodKeys(DOMAIN, "model", "0" * 32).report.encode()
_VALUES = st.sampled_from([
    None, "OK", -1, 300, b"", b"0", b"x" * 24, b"\xff" * 300, _KEY, f"pod-{0:016x}".encode(),
    builders.report_bytes(1), TooLong(1), LeftOut(3), Refusal(PeerFault.DENIED), [b"0", [_KEY]],
])  # fmt: skip


@settings(max_examples=40, deadline=None)
@given(st.data())
def test_no_reply_of_a_peer_raises(data) -> None:
    def answer(ask):
        replies = [data.draw(_VALUES | st.lists(_VALUES, max_size=3)) for _ in ask.commands]
        return PeerAnswered(ask.peer, ask.round, replies)

    reader = FleetReader(DOMAIN, Fleet(DOMAIN, 10_000), 1000)
    for _ in range(4):
        read(reader, answer, PEERS[:1], may_write=True)
        assert not reader.is_reading


def test_groups_take_turns() -> None:
    assert in_turn(["aaaa", "", "b", "cc"]) == list("abcacaa")
