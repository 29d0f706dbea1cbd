"""Print which requests of a trial would be denied. The report is the same for each kind of log."""

from collections import Counter
from collections.abc import Sequence

from sidecar import terminal
from sidecar.core.reason import BY_CODE
from sidecar.policy.replay.denials import Denials, Finding, Group, Result, Tally

ROWS_MAX = 30  # of each table

_TITLES = {
    Result.WOULD_DENY: "Would be denied:",
    Result.DENIED: "Denied, so that the client got an error:",
    Result.UNDETERMINED: "Undetermined, because the policy needs a value that the log lacks:",
}


def show(denials: Denials) -> None:
    """Print the number of requests for each result and reason, and a table for each result."""
    total = denials.results.total()
    terminal.print_text("", f"{total:,} request{'' if total == 1 else 's'}")
    lines: list[tuple[str, int]] = []
    for result in Result:
        if denials.results[result] or result in (Result.PERMITTED, Result.WOULD_DENY):
            lines.append((result.value, denials.results[result]))
            lines += [(f"  {cause}", count) for cause, count in _causes(denials, result)]
    width = max(len(label) for label, _ in lines)
    for label, count in lines:
        terminal.print_text(f"  {label:{width}}{count:>12,}{_share(count, total):>8}")
    for result, title in _TITLES.items():
        groups = [(group, tally) for group, tally in denials if group.finding.result is result]
        if groups:
            terminal.print_text("", title)
            _table(result, groups)
    if denials.results[Result.UNDETERMINED]:
        terminal.print_text("", "A sidecar with listen.mirror can decide these requests.")


def _share(count: int, total: int) -> str:
    """Return a percentage that is 0 or 100 only if it is exactly so."""
    share = count / max(total, 1)
    return f"{min(max(share, 0.001), 0.999) if 0 < share < 1 else share:.1%}"


def _causes(denials: Denials, result: Result) -> list[tuple[str, int]]:
    causes = Counter[str]()
    for group, tally in denials:
        if group.finding.result is result:
            causes[group.finding.missing or reason_text(group.finding.reason)] += tally.count
    return causes.most_common()


def _table(result: Result, groups: Sequence[tuple[Group, Tally]]) -> None:
    has_status = any(tally.succeeded is not None for _, tally in groups)
    cause = ("needs",) if result is Result.UNDETERMINED else ("reason", "rule")
    headers = (
        "count",
        *(["succeeded"] if has_status else []),
        *cause,
        "method",
        "path",
        "for example",
    )
    rows = [
        (
            f"{tally.count:,}",
            *([_number(tally.succeeded)] if has_status else []),
            *_cause(group.finding),
            group.method or None,
            group.path or None,
            tally.examples[0],
        )
        for group, tally in groups[:ROWS_MAX]
    ]
    terminal.table(headers, rows)
    if rest := groups[ROWS_MAX:]:
        count = sum(tally.count for _, tally in rest)
        terminal.print_text(f"... and {count:,} requests in further rows; -o json lists all")


def _number(value: int | None) -> str | None:
    return None if value is None else f"{value:,}"


def _cause(finding: Finding) -> tuple[str | None, ...]:
    if finding.result is Result.UNDETERMINED:
        return (finding.missing,)
    rule = f"{finding.rule}/{finding.clause}" if finding.clause else finding.rule
    return finding.reason, rule


def reason_text(code: str | None) -> str:
    """Return a reason code with its slug, or `permit` for none."""
    if code is None:
        return "permit"
    known = BY_CODE.get(code)
    return code if known is None else f"{code} {known.slug}"


def as_json(denials: Denials) -> dict[str, object]:
    """Return the whole report as values for JSON."""
    return {
        "requests": denials.results.total(),
        "results": {result.name.lower(): denials.results[result] for result in Result},
        "groups": [
            {
                **group.finding._asdict(),
                "result": group.finding.result.name.lower(),
                "method": group.method,
                "path": group.path,
                "count": tally.count,
                "succeeded": tally.succeeded,
                "examples": tally.examples,
            }
            for group, tally in denials
        ],
    }
