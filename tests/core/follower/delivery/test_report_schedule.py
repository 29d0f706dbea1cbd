"""A sidecar with its own keys signs a report only when one is due, and peers get it once."""

import hashlib
from collections.abc import Callable
from itertools import pairwise
from typing import Any

import pytest

from sidecar.core.decision.local_status import LocalStatus
from sidecar.core.decision.report_counters import Traffic
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.follower.delivery.report_schedule import ReportSchedule, Summary
from sidecar.core.follower.reports import Reporter
from sidecar.core.instant import NS_PER_MS
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.objects.epoch import Telemetry
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from tests.core.follower.delivery.pod_rig import ISSUER, WHO, PodRig
from tests.core.follower.delivery.test_own_leaves import counts_from, serve_proof
from tests.core.follower.rig import FIRST_RAW, PEERS, TRUST, A, B, C, make_objects
from tests.core.follower.test_reports import make_content
from tests.support import builders
from tests.support.builders import now

CALM = Summary("running", (), 3000, Traffic())
HELD = LocalStatus(holds=(Hold(Reason.AUDIT_UNWRITABLE, HoldKind.PASSING),))


def report_times(at: Callable[[int], Summary], until_ms: int, jitter: float = 1.0) -> list[int]:
    schedule, times = ReportSchedule(), []
    for ms in range(0, until_ms, 500):
        if schedule.is_due(at(ms), ms * NS_PER_MS):
            schedule.on_report(at(ms), ms * NS_PER_MS, 225, jitter)
            times.append(ms)
    return times


def test_an_idle_sidecar_reports_within_30_s_at_a_random_time() -> None:
    assert report_times(lambda _: CALM, 61_000, 0.0) == [0, 10_000, 35_000, 60_000]
    assert report_times(lambda _: CALM, 61_000, 1.0) == [0, 29_000, 58_000]


def test_a_flapping_cause_is_reported_rarely_and_a_flapping_state_each_time() -> None:
    causes = report_times(lambda ms: CALM._replace(minor=ms), 60_000)
    assert causes[:8] == list(range(0, 4000, 500))
    assert {later - one for one, later in pairwise(causes[10:])} == {5000}
    assert len(report_times(lambda ms: CALM._replace(major=ms), 60_000)) == 120


def test_a_lease_is_reported_when_it_has_halved_or_doubled() -> None:
    left = {500: 2500, 1000: 1400, 1500: 900}
    assert report_times(lambda ms: CALM._replace(lease_ms=left.get(ms, 3000)), 9000) == [
        0, 1000, 2000,
    ]  # fmt: skip


def test_counts_follow_a_change_at_doubling_intervals_and_the_first_denial_at_once() -> None:
    def at(ms: int) -> Summary:
        return CALM._replace(traffic=Traffic(1 + ms, max(0, ms - 69_500)))

    times = report_times(at, 73_000)
    assert times == [0, 500, 1000, 2000, 4000, 8000, 16_000, 32_000, 61_000, 70_000, 70_500, 71_000,
                     72_000]  # fmt: skip


class Pod:
    """A reporter whose peers have all denied the shared way and accepted its latest report."""

    def __init__(self) -> None:
        self.reporter, self.ms = Reporter(WHO, "test", 225, 3), 0
        self.writer = self.reporter.writer
        for peer in PEERS:
            self.writer.on_written(peer, is_accepted=False, is_denied=True)
        self.round()
        self.round()

    def begin(self, after_ms: int = 500, **changes: Any) -> None:
        self.ms += after_ms
        nonce = hashlib.sha256(b"%d" % self.ms).digest()
        self.reporter.make_report(nonce, make_content(**changes), now(self.ms))

    def round(self, after_ms: int = 500, answer_of_a: Any = (), **changes: Any) -> list[str]:
        """Return the peers that got a report. A answers with these changes, or not at all."""
        self.begin(after_ms, **changes)
        got = [peer for peer in PEERS if len(self.writer.commands(peer)) == 2]
        for peer in PEERS if answer_of_a is not None else (B, C):
            answer = {"is_accepted": True, "is_denied": False, "connection": 1}
            self.writer.on_written(peer, **answer | (dict(answer_of_a) if peer == A else {}))
        return got


@pytest.mark.parametrize("answer", [None, {"is_accepted": False}, {"connection": 2}])
def test_a_peer_that_may_have_lost_the_report_gets_it_again_once(answer: Any) -> None:
    pod = Pod()
    assert [pod.round(answer_of_a=answer), pod.round(), pod.round()] == [[], [A], []]


def test_a_change_of_state_waits_for_no_round_unless_it_flaps() -> None:
    pod, statuses = Pod(), [HELD, LocalStatus()] * 4
    assert not pod.reporter.has_news(make_content(), now(pod.ms))
    assert pod.reporter.has_news(make_content(status=HELD), now(pod.ms))
    assert [bool(pod.round(1, status=one)) for one in statuses] == [True] * 4 + [False] * 4
    assert not pod.reporter.has_news(make_content(status=HELD), now(pod.ms))
    assert pod.round(250, status=HELD)


def test_details_are_read_only_for_a_report_that_names_the_pace_of_rounds() -> None:
    pod, calls = Pod(), []
    status = LocalStatus(details=lambda: (calls.append(1) or {"silent-after-ms": 1000}, None))
    pod.round(status=status)
    assert not calls
    pod.reporter.set_pace(725)
    pod.begin(status=status)
    body = report.open_report(pod.writer.commands(A)[0][3], "test").body
    assert (calls, body.counters["silent-after-ms"]) == ([1], 2000)


def serve(pod: PodRig, times: range, leaf: Callable[[], bytes] | None = None) -> set[Reason]:
    faults: set[Reason] = set()
    for ms in times:
        pod.issue(ms - 10, (leaf or pod.leaf)())
        faults |= set(pod.run_round(ms).faults)
    return faults


def settled(**options: Any) -> PodRig:
    pod = PodRig(**options)
    if "objects" in options:
        pod.epoch = builders.make_epoch(TRUST, telemetry=LIMIT)
    pod.run_round(0)
    serve(pod, range(500, 3001, 500))
    return pod


LIMIT = Telemetry(max_unacked_ms=1200, max_diverged=None)


def test_new_nonces_acknowledge_an_old_report_only_while_no_newer_one_is_due() -> None:
    pod = settled(objects=make_objects(FIRST_RAW, builders.epoch_bytes(TRUST, telemetry=LIMIT)))
    old = pod.written()[0]
    assert not serve(pod, range(3500, 9001, 500))
    assert pod.written()[0] == old
    assert counts_from(pod, 8500)
    pod.status = LocalStatus(problems=(C,))
    faults = serve(
        pod, range(9500, 12_001, 500), lambda: fleet_leaves.leaf_hash(old.sha256, pod.written()[1])
    )
    assert Reason.TELEMETRY_UNACKED in faults


def test_one_peer_in_the_shared_way_gets_a_new_report_in_each_round() -> None:
    pod = settled()
    pod.peers[C].permits = ("HSET",)
    pod.run_round(3500)
    before = pod.written()[0].body.seq
    serve(pod, range(4000, 6000, 500))
    assert pod.written()[0].body.seq == before + 4


def test_a_beat_that_covers_a_report_without_its_entry_causes_new_reports() -> None:
    """An authority does so for a while after it has found a report of the pod in the hash."""
    pod = settled()
    for ms in range(3500, 6001, 500):
        serve_proof(pod, ms - 10, pod.written()[0].sha256, PEERS)
        pod.run_round(ms)
        assert ms < 4500 or counts_from(pod, ms - 500)


def test_a_nonce_that_repeats_under_one_report_extends_no_lease() -> None:
    pod = settled()
    for ms in (3500, 4000, 4500):
        pod.run_round(ms, nonce=bytes(32))
    pod.issue(4600, pod.leaf())
    pod.run_round(5000, nonce=bytes(32))
    assert counts_from(pod, 3500)


def test_an_evicted_report_is_written_again_when_beats_lack_it_for_half_a_ttl() -> None:
    pod, rig = Pod(), PodRig()
    written = []
    for ms in range(0, 3001, 500):
        rig.issue(ms, bytes(32))
        raw = rig.peers[A].values[redis_keys.beat_key("test", ISSUER)]
        pod.reporter.read_proof(A, {}, builders.open_beat(raw, TRUST))
        written.append(len(pod.round()))
    assert written == [0, 0, 0, 0, 3, 0, 0]


def test_the_report_key_is_read_before_an_old_report_is_replaced() -> None:
    """Another process with the same key may have written there in the meantime."""
    pod = Pod()
    pod.begin()
    assert not pod.reporter.take_keys_to_inspect(A)
    pod.begin(30_000)
    assert pod.reporter.take_keys_to_inspect(A) == (WHO.pod_keys("test", A).report,)


def test_a_round_computes_two_leaves_at_most(monkeypatch: pytest.MonkeyPatch) -> None:
    pod, calls, leaf_hash = settled(), [], fleet_leaves.leaf_hash
    leaf = pod.leaf()
    monkeypatch.setattr(fleet_leaves, "leaf_hash", lambda *a: calls.append(a) or leaf_hash(*a))
    serve(pod, range(3500, 3501), lambda: leaf)
    assert counts_from(pod, 3000)
    assert len(calls) <= 2, "of this round, which is tried first, and of the one before"
