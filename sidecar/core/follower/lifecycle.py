"""Record how the follower passes the ten steps of EG-PROTOCOL-001 section 9.

    1 initialization            6 telemetry
    2 synchronization           7 fail-closed evaluation
    3 governance coordination   8 approval: state stored, snapshot published
    4 runtime integrity         9 persistence: the trace is in the audit log
    5 cryptographic inspection 10 audit continuity

Rules:

* A trace is returned only if its result differs from the previous one: a first lease, another epoch
  or trust document, another failed step or other reasons. Renewals would fill the log otherwise.
* A failed step ends the trace.
* The steps that a lease has passed are kept with the lease while the state is stored, because
  another round may begin before that.
* The audit log adds steps 9 and 10 when it writes the trace.

Source: EG-PROTOCOL-001 section 9.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from sidecar.core.follower.events import LifecycleStep, LifecycleTrace
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.objects.report import Lifecycle
from sidecar.core.reason import Reason

INITIALIZATION = 1
SYNCHRONIZATION = 2
COORDINATION = 3
INTEGRITY = 4
CRYPTOGRAPHY = 5
TELEMETRY = 6
EVALUATION = 7
APPROVAL = 8
PERSISTENCE = 9
CONTINUITY = 10

_APPROVED = Lifecycle(step=APPROVAL, ok=True)

Evidence = Mapping[str, str | int | list[str]]


@dataclass(frozen=True, slots=True)
class PassedSteps:
    """The passed steps in order, each with its time and evidence."""

    steps: tuple[tuple[Now, Evidence], ...] = ()

    def then(self, now: Now, evidence: Evidence) -> "PassedSteps":
        """Return these steps and one more."""
        return PassedSteps((*self.steps, (now, evidence)))

    def to_steps(self) -> tuple[LifecycleStep, ...]:
        """Return them as numbered steps for the trace."""
        since = (self.steps[0][0], *(at for at, _ in self.steps))
        return tuple(
            LifecycleStep(number, ok=True, spent_ms=_ms(before, at), evidence=evidence)
            for number, (before, (at, evidence)) in enumerate(
                zip(since, self.steps, strict=False), start=1
            )
        )


class LifecycleTracker:
    """Tracks the steps of the current round.

    Attributes:
        trail: The steps passed so far.
        latest: The step that was reached last.
    """

    def __init__(self) -> None:
        self.trail = PassedSteps()
        self._latest_key: object = None
        self.latest = Lifecycle(step=INITIALIZATION, ok=True)

    def begin(self, now: Now, evidence: Evidence) -> None:
        """Start a new trace for a round, with the first step passed."""
        self.trail = PassedSteps().then(now, evidence)

    def passed(self, step: int, now: Now, evidence: Evidence) -> None:
        """Add a passed step; only its first time in a round counts."""
        if step == len(self.trail.steps) + 1:
            self.trail = self.trail.then(now, evidence)

    def approved(self, passed: PassedSteps, now: Now, evidence: Evidence) -> list[LifecycleTrace]:
        """Return the trace of a published lease if it differs from the previous trace.

        Args:
            passed: Steps 1 to 6 of the lease.
            now: Both clocks.
            evidence: Evidence for step 8.
        """
        key = ("ok", evidence.get("epoch"), evidence.get("trust"))
        self.latest = _APPROVED
        if key == self._latest_key:
            return []
        passed = passed.then(now, {"reasons": []}).then(now, evidence)
        return self._trace_if_new(key, passed.to_steps())

    def failed(self, now: Now, reasons: Sequence[Reason]) -> list[LifecycleTrace]:
        """Return the trace of a round without a new lease if it differs from the previous trace."""
        codes = [reason.code for reason in reasons]
        trail = self.trail
        if list(reasons) == [Reason.STATE_UNWRITABLE] and len(trail.steps) == TELEMETRY:
            trail = trail.then(now, {"reasons": []})  # step 7 was passed, storing failed
        passed = trail.steps
        number = len(passed) + 1
        self.latest = Lifecycle(step=number, ok=False)
        spent_ms = _ms(passed[-1][0], now)
        failed_step = LifecycleStep(
            number, ok=False, spent_ms=spent_ms, evidence={"reasons": codes}
        )
        return self._trace_if_new((number, tuple(codes)), (*trail.to_steps(), failed_step))

    def _trace_if_new(self, key: object, steps: tuple[LifecycleStep, ...]) -> list[LifecycleTrace]:
        if key == self._latest_key:
            return []
        self._latest_key = key
        return [LifecycleTrace(steps)]


def _ms(since: Now, now: Now) -> int:
    return (now.boot - since.boot) // NS_PER_MS
