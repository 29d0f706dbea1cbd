"""One compiled rule of a policy."""

from collections.abc import Container

from sidecar.core.request import caller_names
from sidecar.core.request.head import WEBSOCKET_LINE, RequestHead
from sidecar.core.rules import clauses
from sidecar.core.rules.clauses import Clause, Getters
from sidecar.core.rules.header_condition import HeaderCondition, ReceivedLines
from sidecar.core.rules.policy_body import DrainBody, RuleBody, Runs


class Rule:
    """A compiled rule. A decision refers to the rule that it was made by.

    Attributes:
        drain_ms: How long a running exchange may continue after the lease has ended; 0 to cut it at
            once.
        callers: Verified names, of which the caller must have one; empty for any request.
        conditions: Expressions that must be true for the rule to match.
        validations: Expressions that must be true for a request that the rule permits; those of the
            policy come first.
        skips_websocket: Whether the rule permits, but not WebSocket handshakes.
        runs: What its requests do instead of running a model or a tool; None if they may run one.
        stream_ms: Its own limit for a pause within a response; 0 if the configuration sets it.
    """

    __slots__ = (
        "callers",
        "conditions",
        "drain_ms",
        "headers",
        "methods",
        "name",
        "permits",
        "runs",
        "skips_websocket",
        "stream_ms",
        "validations",
    )

    def __init__(
        self, body: RuleBody, policy_validations: tuple[Clause, ...], getters: Getters
    ) -> None:
        self.name = body.name
        self.permits = body.action == "permit"
        self.skips_websocket = self.permits and not names_websocket(body)
        self.drain_ms = body.in_flight.drain_ms if isinstance(body.in_flight, DrainBody) else 0
        self.runs: Runs | None = body.runs or None
        self.stream_ms = body.stream_timeout_ms or 0
        self.methods = frozenset(method.encode() for method in body.methods)
        self.callers = frozenset(body.callers or ())
        self.headers = tuple(
            HeaderCondition(header.name, header.value, permits=self.permits)
            for header in body.headers
        )
        self.conditions = clauses.compile_conditions(body.conditions, getters)
        self.validations = policy_validations + clauses.compile_validations(
            body.validations, getters
        )


def names_websocket(body: RuleBody) -> bool:
    """Return whether a rule has the header condition with which it can permit a WebSocket."""
    return any((one.name.encode(), one.value.encode()) == WEBSOCKET_LINE for one in body.headers)


def has_caller(head: RequestHead, names: Container[str], *, permits: bool) -> bool:
    """Return whether a request meets the list of callers of a rule.

    A request without a verified name could come from anybody, so no deny rule may miss it.
    """
    name = caller_names.of_request(head)
    return name in names if name else not permits


def headers_hold(rule: Rule, lines: ReceivedLines) -> bool:
    """Return whether a request meets every header condition of a rule."""
    for condition in rule.headers:  # noqa: SIM110 (`all` takes twice the time)
        if not condition.holds(lines):
            return False
    return True
