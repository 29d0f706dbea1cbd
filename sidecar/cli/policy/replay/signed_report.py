"""Print how recorded decisions compare with the policies that were signed for them."""

from collections.abc import Callable

from sidecar import terminal
from sidecar.cli.policy.replay.denial_report import ROWS_MAX
from sidecar.core.rules.enforcement import LET_THROUGH
from sidecar.policy.replay.signed_replay import ASSUMPTIONS, Finding, SignedReplay


def show(found: SignedReplay) -> None:
    """Print the number of decisions for each result, and tables of all that does not agree."""
    terminal.print_text(f"assumptions: {ASSUMPTIONS}")
    for label, count in (
        ("agree with the signed policy", found.count("agree")),
        ("differ", found.count("differ")),
        ("not replayable", found.count("not replayable")),
        (f"of all: {LET_THROUGH}", found.count_observed()),
    ):
        terminal.print_text(f"  {label:36}{count:>12,}")
    _table(found, "Different from the signed policy:", lambda one: one.result == "differ")
    _table(found, "Let through only because of observe mode:", lambda one: one.is_observed)
    _table(found, "Not replayable:", lambda one: one.result == "not replayable")


def _table(found: SignedReplay, title: str, is_listed: Callable[[Finding], bool]) -> None:
    groups = [(finding, tally) for finding, tally in found if is_listed(finding)]
    if not groups:
        return
    terminal.print_text("", title)
    rows = [
        (finding.epoch, f"{tally.count:,}", finding.recorded, finding.why or "the same",
         tally.examples[0])
        for finding, tally in groups[:ROWS_MAX]
    ]  # fmt: skip
    terminal.table(("epoch", "count", "recorded", "replay", "for example"), rows)
    if rest := groups[ROWS_MAX:]:
        count = sum(tally.count for _, tally in rest)
        terminal.print_text(f"... and {count:,} decisions in further rows; -o json lists all")


def as_json(found: SignedReplay) -> dict[str, object]:
    """Return the whole report as values for JSON."""
    return {
        "agree": found.count("agree"),
        "differ": found.count("differ"),
        "not_replayable": found.count("not replayable"),
        "observed": found.count_observed(),
        "groups": [
            {
                "result": finding.result, "epoch": finding.epoch, "recorded": finding.recorded,
                "observed": finding.is_observed, "why": finding.why or None,
                "count": tally.count, "examples": tally.examples,
            }
            for finding, tally in found
        ],
    }  # fmt: skip
