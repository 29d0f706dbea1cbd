"""The running counts of one group of requests, and the sum of several groups."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from sidecar.audit_report.decisions.section import Counts, ReasonCount
from sidecar.audit_report.record_ref import RecordRef
from sidecar.core.reason import BY_CODE


@dataclass(slots=True)
class ReasonTally:
    """How often a reason code occurred, and where and when it occurred first."""

    first_ms: int
    first: RecordRef
    count: int = 0


@dataclass(slots=True, eq=False)
class Tally:
    """The requests with the same epoch, policy and model. See `Counts` for the fields."""

    first: RecordRef
    first_ms: int
    last_ms: int
    requests: int = 0
    permitted: int = 0
    only_counted: int = 0
    sent: int = 0
    delegated: int = 0
    test_requests: int = 0
    without_subject: int = 0
    not_verified: int = 0
    outcomes: dict[str, int] = field(
        default_factory=lambda: {"permit": 0, "abort": 0, "error": 0, "late": 0}
    )
    denied: dict[str, ReasonTally] = field(default_factory=dict)
    observed: dict[str, ReasonTally] = field(default_factory=dict)


def add_up(tallies: Sequence[Tally]) -> Counts:
    """Return the counts of all these requests."""
    requests = sum(tally.requests for tally in tallies)
    permitted = sum(tally.permitted for tally in tallies)
    completed, cut, failed, late = (
        sum(tally.outcomes[kind] for tally in tallies)
        for kind in ("permit", "abort", "error", "late")
    )
    observed = _by_reason(tally.observed for tally in tallies)
    return Counts(
        requests=requests, permitted=permitted, denied=requests - permitted,
        observed=sum(reason.count for reason in observed),
        only_counted=sum(tally.only_counted for tally in tallies),
        completed=completed, cut=cut, failed=failed, late=late,
        without_outcome=permitted - completed - cut - failed - late,
        sent=sum(tally.sent for tally in tallies),
        delegated=sum(tally.delegated for tally in tallies),
        test_requests=sum(tally.test_requests for tally in tallies),
        without_subject=sum(tally.without_subject for tally in tallies),
        not_verified=sum(tally.not_verified for tally in tallies),
        denied_by_reason=_by_reason(tally.denied for tally in tallies),
        observed_by_reason=observed,
    )  # fmt: skip


def _by_reason(groups: Iterable[dict[str, ReasonTally]]) -> tuple[ReasonCount, ...]:
    """Return one count for each reason code, the most frequent first."""
    by_code: dict[str, list[ReasonTally]] = {}
    for group in groups:
        for code, tally in group.items():
            by_code.setdefault(code, []).append(tally)
    counts = []
    for code, tallies in by_code.items():
        reason = BY_CODE.get(code)
        counts.append(
            ReasonCount(
                code=code,
                name="unknown" if reason is None else reason.slug,
                meaning="This version does not know the code" if reason is None else reason.title,
                count=sum(tally.count for tally in tallies),
                first=min(tallies, key=lambda tally: tally.first_ms).first,
            )
        )
    return tuple(sorted(counts, key=lambda reason: (-reason.count, reason.code)))
