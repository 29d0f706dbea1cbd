"""What a client is told about a denial or an error of the upstream, whatever its protocol."""

from dataclasses import dataclass
from functools import lru_cache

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
        return _texts(self.reason, self.cause, self.message)[0]

    @property
    def detail(self) -> str:
        """The member `detail` of the problem document."""
        return _texts(self.reason, self.cause, self.message)[1]


@lru_cache(maxsize=64)  # a closed gate gives the same texts to all clients
def _texts(reason: Reason, cause: Reason | None, message: str) -> tuple[str, str]:
    start = "The upstream failed" if reason in UPSTREAM_REASONS else "Denied by epochgate"
    told = Explanation(reason, cause or reason, message, retryable=False)
    return f"{start}: {told.text}", f"{start}: {told.slug_text}"


def describe(why: Denial, now: Now) -> Failure:
    """Return what the client is told about `why`."""
    reason, told = why.reason, explain(why, now)
    cause = None if told.cause is reason else told.cause
    return Failure(reason, why.snapshot, reason.title, told.message, told.retryable, cause)
