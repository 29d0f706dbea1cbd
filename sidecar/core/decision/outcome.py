"""The ways in which an exchange can end, and what the audit log and the metrics call each."""

from typing import Final, Literal, NamedTuple

from sidecar.core.log.record import OutcomeKind

Outcome = Literal["permit", "exempt", "deny", "cut", "late", "abort", "failed", "gone", "mirrored"]


class End(NamedTuple):
    """What stands for one way to end.

    Attributes:
        recorded: The outcome in the record of a permit; None if no permit can end in this way.
        label: The result in `epochgate_requests_total`.
    """

    recorded: OutcomeKind | None
    label: str


ENDS: Final[dict[Outcome, End]] = {
    "permit": End("permit", "ok"),  # the response was relayed completely
    "exempt": End(None, "exempt"),  # the same for an exempt request
    "deny": End("abort", "denied"),  # after a permit, only if the body turns out to be malformed
    "abort": End("abort", "denied"),  # the gate closed between the permit and the first write
    "cut": End("abort", "cut"),  # the gate ended a running request
    "late": End("late", "late"),  # a write may have happened after the lease had expired
    "failed": End("error", "upstream_error"),
    "gone": End("abort", "client_gone"),
    "mirrored": End(None, "mirrored"),  # a mirror has answered a copy
}
RECORDED_OUTCOMES: Final = {name: end.recorded for name, end in ENDS.items() if end.recorded}
RESULT_OF: Final[dict[str, str]] = {name: end.label for name, end in ENDS.items()}
