"""The ten steps of the lifecycle; equal results have one trace."""

from sidecar.core.follower import lifecycle as steps
from sidecar.core.follower.events import LifecycleTrace
from sidecar.core.follower.lifecycle import LifecycleTracker, PassedSteps
from sidecar.core.reason import Reason
from tests.support.builders import now

GROUND: steps.Evidence = {"epoch": "e", "trust": "t"}
MIDDLE = range(steps.SYNCHRONIZATION, steps.EVALUATION)


def run_steps(
    lifecycle: LifecycleTracker, ms: int = 0, until: int = steps.TELEMETRY
) -> PassedSteps:
    """Run a round up to a step; each step takes ten milliseconds."""
    lifecycle.begin(now(ms), {})
    for step in range(steps.SYNCHRONIZATION, until + 1):
        lifecycle.passed(step, now(ms + 10 * (step - 1)), {"of": step})
    return lifecycle.trail


def trace_steps(passages: list[LifecycleTrace]) -> list[tuple[int, bool]]:
    """Return the steps of the only trace, and whether each succeeded."""
    (passage,) = passages
    return [(step.number, step.ok) for step in passage.steps]


def test_the_trace_of_a_first_lease_has_eight_steps() -> None:
    lifecycle = LifecycleTracker()
    trail = run_steps(lifecycle)
    passages = lifecycle.approved(trail, now(80), GROUND)
    assert trace_steps(passages) == [(number, True) for number in range(1, 9)]
    assert [step.spent_ms for step in passages[0].steps] == [0, 10, 10, 10, 10, 10, 30, 0]
    assert passages[0].steps[3].evidence == {"of": steps.INTEGRITY}
    assert (lifecycle.latest.step, lifecycle.latest.ok) == (steps.APPROVAL, True)


def test_a_renewal_has_no_trace() -> None:
    lifecycle = LifecycleTracker()
    for ms in (0, 300, 600):
        passages = lifecycle.approved(run_steps(lifecycle, ms), now(ms + 80), GROUND)
        assert bool(passages) == (ms == 0)


def test_another_epoch_or_trust_document_has_a_trace() -> None:
    lifecycle = LifecycleTracker()
    for other in (GROUND, {**GROUND, "epoch": "f"}, {**GROUND, "trust": "u"}, GROUND):
        assert trace_steps(lifecycle.approved(run_steps(lifecycle), now(80), other))


def test_other_evidence_for_the_same_epoch_has_no_trace() -> None:
    lifecycle = LifecycleTracker()
    lifecycle.approved(run_steps(lifecycle), now(80), {**GROUND, "marks": 1})
    assert lifecycle.approved(run_steps(lifecycle), now(80), {**GROUND, "marks": 2}) == []


def test_a_failed_step_ends_the_trace_with_its_reasons() -> None:
    lifecycle = LifecycleTracker()
    run_steps(lifecycle, until=steps.COORDINATION)
    passages = lifecycle.failed(now(90), [Reason.CODE_DIGEST_MISMATCH])
    assert trace_steps(passages) == [(1, True), (2, True), (3, True), (4, False)]
    last = passages[0].steps[-1]
    assert (last.spent_ms, last.evidence) == (70, {"reasons": ["EG401"]})
    assert (lifecycle.latest.step, lifecycle.latest.ok) == (steps.INTEGRITY, False)


def test_the_same_failure_has_one_trace() -> None:
    lifecycle = LifecycleTracker()
    for reasons, tells in (
        ([Reason.QUORUM_LOST], True),
        ([Reason.QUORUM_LOST], False),
        ([Reason.QUORUM_LOST, Reason.ROLLBACK], True),
        ([Reason.QUORUM_LOST], True),
    ):
        lifecycle.begin(now(), {})
        assert bool(lifecycle.failed(now(9), reasons)) == tells


def test_a_recovery_has_a_trace_although_the_epoch_is_the_same() -> None:
    lifecycle = LifecycleTracker()
    lifecycle.approved(run_steps(lifecycle), now(80), GROUND)
    lifecycle.begin(now(300), {})
    lifecycle.failed(now(310), [Reason.QUORUM_LOST])
    assert trace_steps(lifecycle.approved(run_steps(lifecycle, 600), now(680), GROUND))


def test_skipped_and_repeated_steps_are_ignored() -> None:
    lifecycle = LifecycleTracker()
    lifecycle.begin(now(), {})
    lifecycle.passed(steps.INTEGRITY, now(5), {})
    lifecycle.passed(steps.SYNCHRONIZATION, now(6), {"first": 1})
    lifecycle.passed(steps.SYNCHRONIZATION, now(7), {"second": 1})
    assert [evidence for _, evidence in lifecycle.trail.steps] == [{}, {"first": 1}]


def test_a_lease_keeps_its_steps_although_another_round_has_begun() -> None:
    """Otherwise a slow disk would shorten the trace in the log."""
    lifecycle = LifecycleTracker()
    trail = run_steps(lifecycle)
    lifecycle.begin(now(300), {})
    assert len(trace_steps(lifecycle.approved(trail, now(310), GROUND))) == steps.APPROVAL


def test_a_failure_after_an_approval_in_the_same_round_names_the_step_after_the_sixth() -> None:
    lifecycle = LifecycleTracker()
    lifecycle.approved(run_steps(lifecycle), now(80), GROUND)
    assert trace_steps(lifecycle.failed(now(90), [Reason.EPOCH_SUPERSEDED]))[-1] == (
        steps.EVALUATION,
        False,
    )


def test_a_failed_store_fails_step_eight() -> None:
    lifecycle = LifecycleTracker()
    run_steps(lifecycle)
    passages = lifecycle.failed(now(90), [Reason.STATE_UNWRITABLE])
    assert trace_steps(passages)[-2:] == [(steps.EVALUATION, True), (steps.APPROVAL, False)]


def test_a_new_process_is_at_the_first_step() -> None:
    assert (LifecycleTracker().latest.step, LifecycleTracker().latest.ok) == (
        steps.INITIALIZATION,
        True,
    )
    assert list(MIDDLE) == [2, 3, 4, 5, 6]
