"""What a client is told about a denial or an error of the upstream, whatever its protocol."""

from dataclasses import dataclass

from sidecar.core.decision.explanation import Explanation, explain
from sidecar.core.decision.gate import Denial
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import Now
from sidecar.core.reason import Reason

# Reasons that lie with the upstream. The response says so, because the gate did not deny anything.
UPSTREAM_REASONS = frozenset(
    {Reason.UPSTREAM_UNREACHABLE, Reason.UPSTREAM_INVALID, Reason.UPSTREAM_TIMEOUT}
)


@dataclass(slots=True)
class Failure:
    """Why a request failed. The texts tell nothing about addresses, peers, keys or prompts.

    Attributes:
        reason: The reason whose code the client gets.
        snapshot: The snapshot that the decision was based on.
        title: The reason in a few words.
        message: More about the cause, such as the message that the policy sets; or "".
        retryable: Whether the same request can succeed after a wait.
        cause: Why the gate gets no lease, if that is known and is not the reason itself.
    """

    reason: Reason
    snapshot: Snapshot
    title: str
    message: str
    retryable: bool
    cause: Reason | None = None

    @property
    def is_upstream(self) -> bool:
        """Whether the upstream failed. Otherwise the gate denied the request."""
        return self.reason in UPSTREAM_REASONS

    @property
    def text(self) -> str:
        """The sentence that an SDK shows in its error."""
        return f"{self._start}: {self._explanation.text}"

    @property
    def detail(self) -> str:
        """The member `detail` of the problem document."""
        return f"{self._start}: {self._explanation.slug_text}"

    @property
    def _explanation(self) -> Explanation:
        return Explanation(self.reason, self.cause or self.reason, self.message, self.retryable)

    @property
    def _start(self) -> str:
        return "The upstream failed" if self.is_upstream else "Denied by epochgate"


def describe(why: Denial, now: Now) -> Failure:
    """Return what the client is told about `why`."""
    reason, told = why.reason, explain(why, now)
    cause = None if told.cause is reason else told.cause
    return Failure(reason, why.snapshot, reason.title, told.message, told.retryable, cause)
