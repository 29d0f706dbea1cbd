"""Telling a silent authority from a peer that is behind and from a wrong clock."""

from collections.abc import Mapping, Sequence
from functools import cache

import msgspec
import pytest

from sidecar.core.lease.authority_watch import AuthorityWatch, BeatsRead
from sidecar.core.lease.lease import Freshness, LeaseTerms
from sidecar.core.objects.beat import Beat, parse_unverified
from sidecar.core.objects.trust import Role
from tests.support import builders
from tests.support.builders import now

TRUST = builders.make_trust()
KEYS = {number: builders.signer(Role.BEAT, number).key_id for number in (1, 2)}
ONE, TWO = (key[:16] for key in KEYS.values())
PEERS = ("a", "b", "c")


@cache
def template() -> Beat:
    return Beat("", parse_unverified(builders.beat_bytes(TRUST, builders.make_epoch(TRUST))))


class Reads:
    """Three peers that are read every 250 ms, and two authorities that sign every 500 ms."""

    def __init__(self, freshness: Freshness = "clock") -> None:
        self.watch = AuthorityWatch()
        self.update = self.watch.update
        self.terms = LeaseTerms(4000, 500, 2000, freshness)
        self.stored: dict[str, dict[int, Beat]] = {peer: {} for peer in PEERS}
        self.ms = 0

    def run(
        self, ms: int, *, signing: Sequence[int] = (1, 2), answering: Sequence[str] = PEERS,
        ahead_ms: Mapping[int, int] | None = None, written: Sequence[str] = PEERS,
    ) -> dict[str, str]:  # fmt: skip
        """Let time pass, and return the state of each authority."""
        for _ in range(ms // 250):
            for number in () if self.ms % 500 else signing:
                body = msgspec.structs.replace(
                    template().body, issuer=KEYS[number], seq=self.ms + 1, interval_ms=500,
                    ttl_ms=4000, issued_at=now(self.ms).wall + (ahead_ms or {}).get(number, 0),
                )  # fmt: skip
                for peer in written:
                    self.stored[peer][number] = Beat(f"{number}-{self.ms}", body)
            by_peer = {peer: list(self.stored[peer].values()) for peer in answering}
            beats = [beat for found in by_peer.values() for beat in found]
            reported = {beat.sha256: now(beat.seq - 51) for beat in beats}
            read = BeatsRead(now(self.ms), by_peer, list(KEYS.values()), 1, 2, self.terms, reported)
            self.update(read, now(self.ms + 5))
            self.ms += 250
        return {one.name: one.state.value for one in self.watch.authorities}


def test_an_authority_is_silent_after_two_seconds_and_up_with_its_next_beat() -> None:
    reads = Reads()
    assert reads.run(1000) == {ONE: "up", TWO: "up"}
    assert reads.run(1500, signing=(1,)) == {ONE: "up", TWO: "up"}
    assert reads.run(500, signing=(1,)) == {ONE: "up", TWO: "silent"}
    assert reads.run(250) == {ONE: "up", TWO: "up"}


def test_an_old_beat_does_not_make_its_authority_look_up_at_the_start() -> None:
    reads = Reads()
    reads.run(500)
    reads.watch, reads.ms = AuthorityWatch(), 60_000
    reads.update = reads.watch.update
    assert reads.run(1000, signing=(1,)) == {ONE: "up", TWO: "unknown"}
    assert reads.run(1500, signing=(1,)) == {ONE: "up", TWO: "silent"}


def test_no_authority_is_blamed_while_too_few_peers_answer() -> None:
    reads = Reads()
    reads.run(1000)
    assert set(reads.run(10_000, answering=("a",), written=()).values()) == {"unknown"}
    assert set(reads.run(1000, written=()).values()) == {"unknown"}, "it has to connect first"
    assert set(reads.run(1500, written=()).values()) == {"silent"}


def test_a_key_that_never_signed_is_silent_only_if_it_is_needed() -> None:
    assert Reads().run(5000, signing=(1,)) == {ONE: "up", TWO: "unused"}
    assert set(Reads().run(5000, signing=()).values()) == {"silent"}


def test_only_a_peer_without_the_recent_beats_is_behind() -> None:
    reads = Reads()
    reads.run(1000)
    reads.run(500, written=("a", "b"))
    assert not reads.watch.is_peer_behind("c"), "the newest beat may be on its way"
    reads.run(1000, written=("a", "b"))
    assert [peer for peer in PEERS if reads.watch.is_peer_behind(peer)] == ["c"]


@pytest.mark.parametrize("ahead_ms", [-10_000, -3000, 3000, 10_000])
def test_a_wrong_clock_is_measured_and_makes_no_authority_silent(ahead_ms: int) -> None:
    reads = Reads()
    assert set(reads.run(5000, ahead_ms={2: ahead_ms}).values()) == {"up"}
    assert [(one.ahead_ms, one.is_clock_wrong) for one in reads.watch.authorities] == [
        (5, False), (5 - ahead_ms, True),
    ]  # fmt: skip
    reads.run(500)
    assert not any(one.is_clock_wrong for one in reads.watch.authorities)


def test_an_offset_near_the_limit_does_not_flap() -> None:
    reads, wrong = Reads(), []
    for ahead_ms in (480, 600, 480, 300):
        reads.run(4000, ahead_ms={1: ahead_ms})
        wrong.append(reads.watch.authorities[0].is_clock_wrong)
    assert wrong == [False, True, True, False]


def test_no_clock_is_wrong_if_leases_use_only_nonces() -> None:
    reads = Reads("nonce")
    reads.run(2000, ahead_ms={1: 3000})
    assert (reads.watch.authorities[0].ahead_ms, reads.watch.authorities[0].is_clock_wrong) == (
        -2995,
        False,
    )
