"""Say why a request failed, and whether the same request can succeed later.

Replies, log lines, audit records and commands all take this from here, so they agree.

* The *reason* is the code that the gate decided on. If the gate has no lease, the *cause* says why
  it gets none, and texts name the cause first.
* A request is retryable only if everything that stops it can end without an operator.
"""

from dataclasses import dataclass

from sidecar.core.decision.gate import Denial, closed_reason
from sidecar.core.decision.snapshot import HoldKind, Snapshot
from sidecar.core.instant import Now
from sidecar.core.reason import Reason

# Reasons whose denial says only that there is no lease, and not why no new one is granted.
_NO_LEASE = frozenset(
    {
        Reason.LEASE_EXPIRED,
        Reason.NOT_SYNCED,
        Reason.EPOCH_SUPERSEDED,
        Reason.KEY_REVOKED,
        Reason.CLOCK_STEP,
        Reason.CLOCK_REGRESSION,
        Reason.SUSPEND_GAP,
    }
)
# Waiting repairs no object that is refused for these reasons. But as causes they end with the next
# beat: an authority writes it to peers that lost data, and a missing authority can return.
_ENDED_BY_A_BEAT = frozenset({Reason.ROLLBACK, Reason.THRESHOLD_NOT_MET})
# What sidecars see when authorities stop, which they do when the epoch or trust document expires.
_NO_FRESH_BEAT = frozenset({Reason.BEAT_STALE, Reason.NONCE_MISSING})
# Peers that work but are empty form no quorum either, which surprises in a new fleet.
_NO_BEAT_YET = (
    "no beat has arrived from a quorum since the sidecar started; "
    "in a new fleet, beats begin when the first epoch is issued"
)


@dataclass(frozen=True, slots=True)
class Explanation:
    """What a client is told about a failed request. It names no address, peer or key.

    Attributes:
        reason: The reason code of the reply and of the audit record.
        cause: Why the gate gets no lease, if that is known; otherwise the same as `reason`.
        message: The message of the policy, a hint of the gate, or "".
        retryable: Whether the same request can succeed later without an operator's help.
    """

    reason: Reason
    cause: Reason
    message: str
    retryable: bool

    @property
    def summary(self) -> str:
        """Titles and codes of cause and reason, without the message."""
        first = f"{self.cause.title} ({self.cause.code})"
        if self.cause is self.reason:
            return first
        is_expired = self.reason is Reason.LEASE_EXPIRED
        result = "the lease has expired" if is_expired else "the gate has no lease"
        return f"{first}, so {result} ({self.reason.code})"

    @property
    def text(self) -> str:
        """The summary and the message."""
        return f"{self.summary}: {self.message}" if self.message else self.summary

    @property
    def slug_text(self) -> str:
        """Slugs and codes of cause and reason, and the message or a full stop."""
        named = [f"{one.slug} ({one.code})" for one in dict.fromkeys((self.cause, self.reason))]
        return ", so ".join(named) + (f": {self.message}" if self.message else ".")


def explain(denial: Denial, now: Now) -> Explanation:
    """Return what the client of a denied, cut or failed request is told."""
    reason, problem = denial.reason, denial.problem
    message = denial.message or ("" if problem is None else problem.hint)
    cause = cause_of(reason, denial.snapshot, now)
    if reason is Reason.NOT_SYNCED and cause is Reason.QUORUM_LOST:
        message = message or _NO_BEAT_YET
    return Explanation(reason, cause, message, _is_retryable(denial, now))


def explain_closed_gate(snapshot: Snapshot, now: Now) -> Explanation | None:
    """Return what all clients are told now, or None if the gate is open."""
    reason = closed_reason(snapshot, now)
    return None if reason is None else explain(Denial(reason, snapshot), now)


def cause_of(reason: Reason, snapshot: Snapshot, now: Now) -> Reason:
    """Return why the gate gets no lease if `reason` says that it has none, else `reason`."""
    cause = _no_lease_cause(snapshot, now) if reason in _NO_LEASE else None
    return cause or reason


def _no_lease_cause(snapshot: Snapshot, now: Now) -> Reason | None:
    lease, epoch, found = snapshot.lease, snapshot.epoch, snapshot.cause
    if lease is not None and lease.is_live(now):
        return None
    if found is not None and found not in _NO_FRESH_BEAT and found is not Reason.QUORUM_LOST:
        return found
    # No lease outlasts the epoch or the trust document. If their end was the end of the lease, that
    # is known before any round. If they ended later and the peers don't answer, the peers may well
    # hold newer ones.
    ended = 0 if lease is None else lease.wall_deadline
    latest = ended if found is Reason.QUORUM_LOST else max(ended, now.wall)
    if 0 < snapshot.trust_expires <= latest:
        return Reason.TRUST_EXPIRED
    if lease is not None and epoch is not None and epoch.predicate.not_after <= latest:
        return Reason.EPOCH_EXPIRED
    return found


def _is_retryable(denial: Denial, now: Now) -> bool:
    reason, snapshot, problem = denial.reason, denial.snapshot, denial.problem
    if problem is not None and problem.retryable is not None:
        return problem.retryable
    if reason is Reason.DRAINING:
        return True  # the next attempt reaches another process
    if reason is Reason.INTERNAL_ERROR and denial.verdict is not None:
        return False  # an expression of the policy fails for this request, and will fail again
    # The next beat under the new trust document replaces a lease whose key was removed.
    if not reason.retryable and not (reason is Reason.KEY_REVOKED and snapshot.lease is None):
        return False
    if any(h.kind is not HoldKind.PASSING or not h.reason.retryable for h in snapshot.holds):
        return False
    cause = _no_lease_cause(snapshot, now)
    return cause is None or cause.retryable or cause in _ENDED_BY_A_BEAT
