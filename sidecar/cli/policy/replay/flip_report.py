"""Print which recorded decisions a candidate policy would change."""

from collections import Counter
from collections.abc import Sequence

from sidecar import terminal
from sidecar.cli.policy.replay.denial_report import reason_text
from sidecar.cli.policy.replay.record_source import Source
from sidecar.core.rules.policy import Policy
from sidecar.policy.replay.flips import Flips, Group, Kind, Tally

ASSUMPTIONS = (
    "a valid lease, no halt, each recorded header sent once and in one spelling, parent decisions "
    "that are recent enough, no body that names another model than the header, and no other models "
    "or tools than the records name"
)
LISTED = (Kind.LOOSER, Kind.TIGHTER, Kind.OBSERVED, Kind.MOVED)


def show_logs(sources: Sequence[Source], flips: Flips) -> None:
    """Print which logs were read, and how many records they have."""
    for source in sources:
        terminal.print_text(f"{source.result}: {source.kind} {source.path}")
        for why in source.why:
            terminal.print_text(f"  not checked  {why}")
    left_out = (
        (flips.outside, "outside the given time"),
        (flips.other_services, "of other services"),
        (flips.unreadable, "unreadable lines"),
    )
    rest = "".join(f", {count:,} {what}" for count, what in left_out if count)
    terminal.print_text(f"{flips.records:,} records, {flips.decisions:,} decisions{rest}")


def show(trial: Policy, sources: Sequence[Source], flips: Flips) -> None:
    """Print the logs, and the decisions that the candidate changes."""
    show_logs(sources, flips)
    terminal.print_text(f"candidate {trial.name} {trial.sha256}")
    terminal.print_text(f"assumptions: {ASSUMPTIONS}")
    for kind in Kind:
        share = flips.count(kind) / max(flips.decisions, 1)
        terminal.print_text(f"  {kind.value:21}{flips.count(kind):>12,}{share:>8.1%}")
    _table(flips)
    _unknown(flips)


def _table(flips: Flips) -> None:
    rows = [
        (
            group.kind.value,
            f"{tally.count:,}",
            reason_text(group.was),
            group.was_rule,
            group.route,
            reason_text(group.now),
            group.now_rule,
            " ".join(tally.examples),
        )
        for group, tally in flips
        if group.kind in LISTED
    ]
    if rows:
        terminal.print_text()
        headers = ("change", "count", "was", "rule", "route", "now", "rule", "for example")
        terminal.table(headers, rows)


def _unknown(flips: Flips) -> None:
    merged: dict[tuple[str, str, str | None], Tally] = {}
    for group, tally in flips:
        if group.kind is Kind.UNKNOWN:
            into = merged.setdefault((group.why, group.decision, group.route), Tally())
            into.count += tally.count
            into.examples = into.examples or tally.examples
    if not merged:
        return
    terminal.print_text()
    rows = [
        (why, decision, route, f"{tally.count:,}", " ".join(tally.examples))
        for (why, decision, route), tally in sorted(merged.items(), key=lambda item: -item[1].count)
    ]
    terminal.table(("not replayable", "was", "route", "count", "for example"), rows)


def logs_as_json(sources: Sequence[Source], flips: Flips) -> dict[str, object]:
    """Return what `show_logs` prints, as values for JSON."""
    return {
        "logs": [
            {"path": str(one.path), "kind": one.kind, "result": one.result, "unchecked": one.why}
            for one in sources
        ],
        "records": flips.records,
        "decisions": flips.decisions,
        "outside": flips.outside,
        "other_services": flips.other_services,
        "unreadable": flips.unreadable,
    }


def as_json(trial: Policy, sources: Sequence[Source], flips: Flips) -> dict[str, object]:
    """Return what `show` prints, as values for JSON."""
    by_reason = Counter[str]()
    for group, tally in flips:
        if group.kind is Kind.UNKNOWN:
            by_reason[group.why] += tally.count
    return {
        "candidate": {"name": trial.name, "sha256": trial.sha256},
        **logs_as_json(sources, flips),
        "kinds": {kind.value: flips.count(kind) for kind in Kind},
        "not_replayable": dict(by_reason.most_common()),
        "groups": [_group(group, tally) for group, tally in flips if group.kind is not Kind.SAME],
    }


def _group(group: Group, tally: Tally) -> dict[str, object]:
    return {
        "kind": group.kind.value,
        "count": tally.count,
        "was": {"decision": group.decision, "reason": group.was, "rule": group.was_rule},
        "route": group.route,
        "now": {"reason": group.now, "rule": group.now_rule},
        "why": group.why or None,
        "examples": tally.examples,
    }
