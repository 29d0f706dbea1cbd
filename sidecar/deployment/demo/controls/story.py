"""Tell what happened after each button, from the audit log of the sidecar."""

from collections import deque
from dataclasses import dataclass, field
from typing import Any

from sidecar.core.objects import beat
from sidecar.core.reason import BY_CODE, Reason

STEPS_MAX = 20
EVENTS_MAX = 30  # of one step; the newest ones are kept
CHAT, MODELS = "POST /v1/chat/completions", "GET /v1/models"


@dataclass(frozen=True, slots=True)
class Event:
    """Something that happened.

    Attributes:
        at_ms: When it happened.
        icon: Name of an icon of the console.
        text: What happened.
        decision: ID of the decision that it belongs to.
    """

    at_ms: int
    icon: str
    text: str
    decision: str | None = None


@dataclass(frozen=True, slots=True)
class Step:
    """A button, and the events until the next one."""

    at_ms: int
    title: str
    events: deque[Event] = field(default_factory=lambda: deque(maxlen=EVENTS_MAX))


def explain(code: str) -> str:
    """Return the meaning of a reason code, followed by the code."""
    return f"{BY_CODE[code].title} ({code})" if code in BY_CODE else code


class Story:
    """The steps so far. Of the many requests, only those with a new result are told.

    Args:
        ttl_ms: Life of a lease.

    Attributes:
        steps: The steps, oldest first. Events before the first step are dropped.
        peers: What the sidecar last got from each peer: `ok`, a reason code or a kind of failure.
        streams: IDs of the decisions for the streams that the page shows.
    """

    def __init__(self, ttl_ms: int) -> None:
        self.steps: deque[Step] = deque(maxlen=STEPS_MAX)
        self.peers: dict[str, str] = {}
        self.streams: deque[str] = deque(maxlen=2)
        self._ttl_ms = ttl_ms
        self._beat: str | None = None
        self._halt_ms: int | None = None
        self._cut_by_halt: dict[str, Any] | None = None
        self._results: dict[str, str | None] = {}

    def begin(self, at_ms: int, title: str) -> None:
        """Start a step."""
        self.steps.append(Step(at_ms, title))

    def tell(self, at_ms: int, icon: str, text: str, decision: str | None = None) -> None:
        """Add an event to the step during which it happened."""
        for step in reversed(self.steps):
            if step.at_ms <= at_ms:
                step.events.append(Event(at_ms, icon, text, decision))
                return

    def expect_results(self) -> None:
        """Tell the next result of each kind of request, even if it is the same as before."""
        self._results.clear()

    def read(self, record: dict[str, Any]) -> None:
        """Tell what a record of the audit log means, if it is news."""
        at_ms, detail = record["ts"], record.get("detail", {})
        match record["type"]:
            case "beat":
                self._beat = detail.get("envelope")
            case "decision":
                self._read_decision(record)
            case "outcome" if record["reason"] and record["decision_id"] in self.streams:
                self._read_cut(record)
            case "transition":
                self._read_transition(at_ms, detail)
            case "sync":
                self._read_round(at_ms, detail["peers"])
            case "epoch":
                self.tell(at_ms, "epoch", f"The sidecar uses epoch {detail['seq']}.")
            case "halt" if detail["action"] == "halt" and detail["scope"]["kind"] == "global":
                self._read_halt(detail["issued_at"])
            case _:
                pass

    def _read_decision(self, record: dict[str, Any]) -> None:
        request, reason = f"{record['method']} {record['path']}", record["reason"]
        if request not in (CHAT, MODELS) or self._results.get(request, "") == reason:
            return
        if request == MODELS and reason not in (None, Reason.POLICY_DENY.code):
            return  # a closed gate denies the chat as well, which is told
        self._results[request] = reason
        if record["decision"] == "permit":
            self.tell(record["ts"], "yes", f"{request} was permitted.", record["decision_id"])
        else:
            text = f"{request} was denied: {explain(reason)}."
            self.tell(record["ts"], "no", text, record["decision_id"])

    def _read_transition(self, at_ms: int, detail: dict[str, Any]) -> None:
        if detail["to"] == "running":
            self._halt_ms = None
            self.tell(at_ms, "running", "The gate opened.")
        else:
            self.tell(at_ms, detail["to"], f"The gate is closed: {explain(detail['reason'])}.")

    def _read_round(self, at_ms: int, results: dict[str, str]) -> None:
        changed: dict[str, list[str]] = {}
        for peer, result in results.items():
            result = result if result in BY_CODE or result == "ok" else "no answer"  # noqa: PLW2901
            if result != self.peers.get(peer, "ok"):
                changed.setdefault(result, []).append(peer)
            self.peers[peer] = result
        for result, peers in changed.items():
            names = ", ".join(peers)
            if result == "ok":
                self.tell(at_ms, "yes", f"The sidecar accepts the replies of {names} again.")
            elif result in BY_CODE:
                self.tell(at_ms, "no", f"The sidecar ignores a beat on {names}: {explain(result)}.")
            else:
                self.tell(at_ms, "no", f"The sidecar gets no beat from {names}.")

    def _read_halt(self, signed_ms: int) -> None:
        self._halt_ms = signed_ms
        if self._cut_by_halt is not None:
            self._read_cut(self._cut_by_halt)
            self._cut_by_halt = None

    def _read_cut(self, outcome: dict[str, Any]) -> None:
        at_ms, reason = outcome["ts"], outcome["reason"]
        how = f": {explain(reason)}"
        if reason == Reason.LEASE_EXPIRED.code and self._beat is not None:
            age_ms = at_ms - beat.parse_unverified(self._beat.encode()).issued_at
            how = f" {age_ms:,} ms after the last beat it used; the limit is {self._ttl_ms:,} ms"
        elif reason == Reason.HALT_GLOBAL.code:
            if self._halt_ms is None:  # the sidecar cuts streams before it records the halt
                self._cut_by_halt = outcome
                return
            how = f" {at_ms - self._halt_ms:,} ms after the halt was signed"
        self.tell(at_ms, "no", f"The sidecar cut the stream{how}.", outcome["decision_id"])
