"""With the freshness `nonce`, a lease counts from the report that its beat covers."""

from dataclasses import replace
from typing import Any

import pytest

from sidecar.core.follower import events as ev
from sidecar.core.instant import NS_PER_MS, Now, WallMs
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import report
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Telemetry
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.rig import (
    FIRST,
    FIRST_RAW,
    HALT,
    NEXT,
    PEERS,
    TRUST,
    A,
    B,
    C,
    Rig,
    beat,
    last_round,
    make_objects,
    make_reply,
    of_type,
)
from tests.support import builders, covering
from tests.support.builders import now

WHO = covering.identity()
WORTH_NS = 4000 * NS_PER_MS * 998_000 // 1_000_000  # what is left of a ttl at the report
STRANGER = "5" * 64  # somebody else's report


class Reporting(Rig):
    """A follower that reports, with peers that serve beats over its reports."""

    def start_round(self, ms: int) -> list[ev.Command]:
        self.round += 1
        return self.handle(ev.RoundDue(0.5, bytes(32)), now(ms))

    @property
    def reports(self) -> list[report.Report]:
        """All reports made so far, without repeats."""
        raws = [write[3] for read in of_type(self.commands, ev.ReadPeer) for write in read.writes]
        found = [report.open_report(raw, "test") for raw in raws if isinstance(raw, bytes)]
        return list({one.sha256: one for one in found}.values())

    def report_digest(self, ms: int) -> str:
        """Run a round in which no peer replies, and return the digest of its report."""
        self.run_round(ms, peers=0)
        return self.reports[-1].sha256

    def serve(
        self, peer: PeerId, ms: int, raw: bytes, proof: bytes | None = None, *, wrote: bool = True
    ) -> list[ev.Command]:
        """Send the reply of one peer with a beat and a proof."""
        found = make_reply(raw)
        if proof is not None:
            key = redis_keys.proofs_key("test", opened(raw).issuer)
            found[redis_keys.field_name(key, WHO.instance)] = (proof,)
        return self.handle(ev.PeerReplied(peer, self.round, found, wrote), now(ms))

    def run_covered_round(
        self, ms: int, raw: bytes, *reports: str, **options: Any
    ) -> ev.RoundEnded:
        """Run a round in which all peers serve a beat and the proof for the last of its reports."""
        commands = self.start_round(ms)
        for peer in PEERS:
            commands += self.serve(peer, ms, raw, proof(raw, *reports), **options)
        return last_round(commands)


def opened(raw: bytes) -> Beat:
    return builders.open_beat(raw, TRUST)


def covering_beat(*reports: str, seq: int = 1, at_ms: int = 0, **changes: Any) -> bytes:
    """Return a beat that covers these reports."""
    fleet = covering.fleet(reports, **changes.pop("fleet", {}))
    epoch = changes.pop("epoch", FIRST)
    return beat(epoch, seq, at_ms, fleet=fleet, **changes)


def proof(raw: bytes, *reports: str, **changes: Any) -> bytes:
    """Return the proof for the last of these reports."""
    return covering.proof(opened(raw).sha256, reports, reports[-1], **changes)


@pytest.fixture
def rig() -> Reporting:
    return Reporting(freshness="nonce", identity=WHO)


@pytest.fixture
def both() -> Reporting:
    return Reporting(freshness="both", identity=WHO)


# -- the lease


def test_a_lease_counts_from_the_report_and_not_from_the_read(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    rig.run_covered_round(3000, covering_beat(mine, at_ms=2900), mine)
    assert rig.lease is not None
    assert rig.lease.deadline == now().boot + WORTH_NS
    assert rig.lease.wall_deadline == now(4000).wall


def test_the_latest_report_that_a_beat_covers_is_not_the_latest_that_was_made(
    rig: Reporting,
) -> None:
    first = rig.report_digest(0)
    rig.report_digest(1000)
    rig.run_covered_round(1300, covering_beat(first), first)
    assert rig.lease is not None
    assert rig.lease.deadline == now().boot + WORTH_NS


def test_a_report_older_than_ttl_gives_no_lease(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    ended = rig.run_covered_round(4000, covering_beat(mine, at_ms=3999), mine)
    assert rig.lease is None
    assert Reason.NONCE_MISSING in ended.faults


def test_a_beat_that_covers_no_report_gives_no_lease_and_is_a_fault(rig: Reporting) -> None:
    rig.run_round(0, beat(FIRST, 1))
    assert rig.lease is None
    assert Reason.NONCE_MISSING in rig.gate.unmet


def test_a_sidecar_whose_reports_are_not_covered_loses_its_lease_within_ttl(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    rig.run_covered_round(300, covering_beat(mine), mine)
    assert rig.lease is not None
    before = rig.lease
    for number in range(2, 20):
        rig.run_round(300 * number, covering_beat(STRANGER, seq=number, at_ms=300 * number))
    assert rig.gate.lease == before
    assert not rig.gate.lease.is_live(now(4000))
    assert Reason.NONCE_MISSING in rig.gate.unmet


def test_a_beat_that_covers_a_report_of_the_previous_process_gives_no_lease(
    rig: Reporting,
) -> None:
    mine = rig.report_digest(0)
    after = rig.restarted()
    after.identity = replace(WHO, boot_id="cd" * 16)
    after.run_covered_round(100, covering_beat(mine, seq=2), mine)
    assert after.lease is None


@pytest.mark.parametrize("off_ms", [-(10**12), -60_000, 60_000, 10**9])
def test_with_freshness_nonce_wrong_wall_clocks_do_not_matter(rig: Reporting, off_ms: int) -> None:
    """Neither the start nor the end of a lease depends on the wall clocks."""
    mine = rig.report_digest(0)
    rig.run_covered_round(300, covering_beat(mine, at_ms=off_ms), mine)
    assert rig.lease is not None
    assert rig.lease.deadline == now().boot + WORTH_NS


def test_with_freshness_nonce_a_clock_set_back_ends_no_lease(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    rig.run_covered_round(300, covering_beat(mine), mine)
    rig.handle(ev.Ticked(), now(300))
    assert rig.handle(ev.Ticked(), Now(now(400).boot, WallMs(builders.NOW - 3_600_000))) == []
    assert rig.lease is not None


def test_with_freshness_both_the_earlier_deadlines_count(both: Reporting) -> None:
    mine = both.report_digest(0)
    both.run_covered_round(300, covering_beat(mine, at_ms=-1000), mine)
    assert both.lease is not None
    assert both.lease.deadline == now(300).boot + (2200 - 1) * NS_PER_MS * 998_000 // 1_000_000
    assert both.lease.wall_deadline == now(2500).wall


def test_with_freshness_both_a_fresh_beat_without_a_covered_report_gives_no_lease(
    both: Reporting,
) -> None:
    both.run_round(0, beat(FIRST, 1))
    assert both.lease is None
    assert Reason.NONCE_MISSING in both.gate.unmet


def test_with_freshness_both_a_covering_beat_with_an_old_date_gives_no_lease(
    both: Reporting,
) -> None:
    mine = both.report_digest(0)
    both.run_covered_round(300, covering_beat(mine, at_ms=-4000), mine)
    assert both.lease is None


# -- reports


def test_every_peer_gets_the_same_report_and_is_asked_for_its_proof(rig: Reporting) -> None:
    reads = of_type(rig.start_round(0), ev.ReadPeer)
    assert len({read.writes for read in reads}) == 1
    assert {field for read in reads for field in read.fields} == {
        (redis_keys.proofs_key("test", issuer), WHO.instance)
        for issuer in (builders.signer(builders.Role.BEAT, n).key_id for n in (1, 2))
    }


def test_many_hints_make_at_most_one_report_for_each_poll_interval(rig: Reporting) -> None:
    for ms in range(0, 200, 20):
        rig.handle(ev.PeerHinted(0.5, peer=A), now(ms))
        assert of_type(rig.handle(ev.PeerFailed(A, 0, "timeout"), now(ms)), ev.WakeAfter)
        rig.handle(ev.RoundDue(0.5, bytes([ms]) * 32), now(ms))
        rig.round += 1
        for peer in PEERS:
            rig.fail_read(peer, ms)
    assert len(rig.reports) == 1


def test_each_regular_round_makes_a_report(rig: Reporting) -> None:
    """Otherwise every second round would make none, and covered reports would be older."""
    rig.report_digest(0)
    rig.report_digest(225)
    assert len(rig.reports) == 2


def test_without_a_nonce_nothing_is_reported(rig: Reporting) -> None:
    (read, *_) = of_type(rig.handle(ev.RoundDue(0.5), now()), ev.ReadPeer)
    assert (read.writes, read.fields) == ((), ())


def test_a_report_contains_the_lifecycle_step_and_the_holds(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    rig.run_covered_round(300, covering_beat(mine), mine)
    rig.report_digest(600)
    says = rig.reports[-1].body
    assert (says.state, says.lifecycle.step, says.lifecycle.ok) == ("running", 8, True)
    assert says.epoch is not None
    assert (says.epoch.sha256, says.lease_ms_left) == (FIRST.sha256, 3392)


# -- peers that lie


def test_one_lying_peer_closes_no_gate_and_is_named(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    for number in range(1, 12):
        raw = covering_beat(mine, STRANGER, seq=number, at_ms=number * 300)
        good = covering.proof(opened(raw).sha256, (mine, STRANGER), mine)
        bad = proof(raw, STRANGER, mine, path=())
        commands = rig.start_round(number * 300)
        for peer, shows in zip(PEERS, (bad, good, good), strict=True):
            commands += rig.serve(peer, number * 300, raw, shows)
        assert last_round(commands).results[A] == Reason.NONCE_PROOF_INVALID.code
        assert rig.gate.unmet == ()
        assert rig.lease is not None
        assert rig.lease.is_live(now(number * 300))
        mine = rig.reports[-1].sha256


def test_a_lying_peer_does_not_count_for_the_quorum(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    raw = covering_beat(mine)
    rig.start_round(300)
    rig.serve(A, 300, raw, proof(raw, mine, path=("0" * 64,)))
    rig.serve(B, 300, raw, proof(raw, mine))
    assert rig.lease is None
    rig.serve(C, 300, raw, proof(raw, mine))
    assert rig.lease is not None


def test_with_freshness_nonce_a_newer_epoch_counts_only_if_its_beat_covers_a_report(
    rig: Reporting,
) -> None:
    """Without a covered report, the beat may be a year old."""
    mine = rig.report_digest(0)
    rig.run_covered_round(300, covering_beat(mine), mine)
    rig.start_round(600)
    raw = covering_beat(rig.reports[-1].sha256, seq=2, at_ms=500)
    rig.serve(A, 600, beat(NEXT, 1, number=2))
    rig.serve(B, 600, raw, proof(raw, rig.reports[-1].sha256))
    rig.serve(C, 600, raw, proof(raw, rig.reports[-1].sha256))
    assert rig.lease is not None
    assert rig.lease.beat.seq == 2


def test_a_halt_closes_the_gate_without_a_covered_report(rig: Reporting) -> None:
    mine = rig.report_digest(0)
    rig.run_covered_round(300, covering_beat(mine), mine)
    rig.run_round(600, orders=[HALT], peers=1)
    assert rig.gate.closed_reason is Reason.HALT_GLOBAL


# -- what an epoch asks of reports


def with_required_reports(**changes: Any) -> tuple[Reporting, Any]:
    """Return a follower with a correct clock, and an epoch that requires reports."""
    said = Telemetry(**{"max_unacked_ms": 0, "max_diverged": None, **changes})
    raw = builders.epoch_bytes(TRUST, telemetry=said)
    rig = Reporting(identity=WHO, objects=make_objects(FIRST_RAW, raw))
    return rig, builders.open_epoch(raw, TRUST)


def test_no_lease_while_no_report_is_acknowledged() -> None:
    rig, epoch = with_required_reports(max_unacked_ms=1000)
    rig.run_round(0, beat(epoch, 1))
    assert (rig.gate.lease, rig.gate.unmet) == (None, (Reason.TELEMETRY_UNACKED,))
    mine = rig.reports[-1].sha256
    ended = rig.run_covered_round(300, covering_beat(mine, seq=2, at_ms=250, epoch=epoch), mine)
    assert rig.lease is not None
    assert (rig.gate.unmet, ended.faults) == ((), ())


def test_no_renewal_once_the_newest_acknowledged_report_is_too_old() -> None:
    rig, epoch = with_required_reports(max_unacked_ms=1000)
    mine = rig.report_digest(0)
    rig.run_covered_round(300, covering_beat(mine, epoch=epoch), mine)
    before = rig.lease
    rig.run_round(1001, beat(epoch, 2, 1000))
    assert rig.lease == before
    assert rig.gate.unmet == (Reason.TELEMETRY_UNACKED,)


def test_no_lease_while_too_few_peers_accept_reports() -> None:
    rig, epoch = with_required_reports(max_unacked_ms=1000)
    mine = rig.report_digest(0)
    ended = rig.run_covered_round(300, covering_beat(mine, epoch=epoch), mine, wrote=False)
    assert rig.lease is None
    assert ended.faults == (Reason.TELEMETRY_BACKPRESSURE,)


def test_an_object_missing_at_first_is_no_fault_once_it_arrives() -> None:
    """One peer that accepts no reports must not leave a reason behind."""
    rig, epoch = with_required_reports(max_unacked_ms=1000)
    mine = rig.report_digest(0)
    raw = covering_beat(mine, epoch=epoch)
    commands = rig.start_round(300)
    for peer in PEERS:
        commands += rig.serve(peer, 300, raw, proof(raw, mine), wrote=peer != A)
    assert rig.lease is not None
    assert (rig.gate.unmet, last_round(commands).faults) == ((), ())
    (passage,) = of_type(rig.commands[-len(commands) :], ev.LifecycleTrace)
    assert all(step.ok for step in passage.steps)


def with_diverged(rig: Reporting, epoch: Any, seq: int, ms: int, **fleet: int) -> ev.RoundEnded:
    raw = covering_beat(STRANGER, seq=seq, at_ms=ms, epoch=epoch, fleet=fleet)
    return last_round(rig.run_round(ms, raw))


def test_a_differing_fleet_prevents_a_lease_only_after_it_had_time_to_settle() -> None:
    rig, epoch = with_required_reports(max_diverged=1)
    with_diverged(rig, epoch, 1, 0, diverged=9)
    with_diverged(rig, epoch, 2, 8000, diverged=9)
    assert rig.lease is not None
    assert rig.lease.beat.seq == 2
    ended = with_diverged(rig, epoch, 3, 8001, diverged=2)
    assert rig.lease.beat.seq == 2
    assert ended.faults == (Reason.FLEET_DIVERGENCE,)
    assert with_diverged(rig, epoch, 4, 8300, diverged=1).faults == ()
    assert rig.lease.beat.seq == 4


def test_instances_that_are_missing_count_as_diverged() -> None:
    rig, epoch = with_required_reports(max_diverged=1)
    with_diverged(rig, epoch, 1, 0)
    ended = with_diverged(rig, epoch, 2, 8001, diverged=1, expected=2)
    assert ended.faults == (Reason.FLEET_DIVERGENCE,)


def test_reports_name_the_known_orders(rig: Reporting) -> None:
    rig.run_round(0, orders=[HALT])
    rig.report_digest(300)
    says = rig.reports[-1].body
    assert (says.halts.seq, says.state) == (1, "halted")
