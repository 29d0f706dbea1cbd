"""Print the fleet while `--watch` waits for it.

A terminal gets a live table. Elsewhere, a line is printed on standard error when the count changes,
and the table once at the end. With `-o json`, each change is one line of JSON.
"""

import sys
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Protocol

from sidecar import terminal
from sidecar.authority.fleet import Row
from sidecar.authority.fleet_view.denials import Comparison, Result
from sidecar.cli.fleet_status.overview import DIGEST_DIGITS, format_share

if TYPE_CHECKING:
    from rich.live import Live

HEADERS = ("instance", "epoch", "policy", "state", "age", "why", "adopted")
DENIAL_HEADERS = ("service", "denied before", "denied now", "result")
LIVE_ROWS_MAX, SHOWN_ROWS = 200, 20  # drawing thousands of rows takes longer than reading them
_COMPARED = ("instance", "epoch", "policy", "state", "reasons", "holds")  # a change is printed


@dataclass(frozen=True, slots=True)
class FleetView:
    """The state of the fleet at one moment.

    Attributes:
        number: The number of the epoch.
        rows: One for each instance; `holds` says whether it serves under the epoch.
        missing: The instances that are behind, each with its state.
        there: How many instances serve under the epoch.
        elapsed_ms: The time since the command began to wait, until the last instance arrived.
        denials: The denials of each service before and after the epoch.
    """

    number: int
    rows: Sequence[Row]
    missing: Sequence[str]
    there: int
    elapsed_ms: int
    denials: Sequence[Comparison] = ()

    @property
    def line(self) -> str:
        """Return the count as text."""
        return f"epoch {self.number}: {self.there} of {self.there + len(self.missing)}"

    @property
    def risen(self) -> list[Comparison]:
        """Return the services whose denials have risen by more than the limit."""
        return [one for one in self.denials if one.result is Result.RISEN]


class Display(Protocol):
    """One way to show the fleet."""

    def update(self, view: FleetView) -> None:
        """Show the current state."""
        ...

    def end(self, view: FleetView) -> None:
        """Show the last state."""
        ...


def make_display(output: str) -> tuple[AbstractContextManager[object], Display]:
    """Return the display for `table` or `json`, and the context in which it is updated."""
    if output == "json":
        return nullcontext(), _JsonDisplay()
    if not sys.stdout.isatty():
        return nullcontext(), _TextDisplay()
    # Imported here: a pipe needs no rich.
    from rich.live import Live  # noqa: PLC0415

    live = Live(console=terminal.terminal(), refresh_per_second=10)
    return live, _LiveDisplay(live)


def rows_for_terminal(rows: Sequence[Row]) -> Sequence[Row]:
    """Return the rows of the live table. Of a large fleet, it shows first who is behind."""
    if len(rows) <= LIVE_ROWS_MAX:
        return rows
    return sorted(rows, key=lambda row: row["holds"] is not False)[:SHOWN_ROWS]


def _cells(row: Row) -> list[object]:
    policy, age_ms, reasons, parts = row["policy"], row["age_ms"], row["reasons"], row["faults"]
    assert isinstance(reasons, list)
    assert isinstance(parts, list)
    holds = {True: "yes", False: "not yet", None: "not for it"}[row["holds"]]  # type: ignore[index]
    why = " ".join(reasons) + (f" ({', '.join(parts)})" if parts else "")
    return [
        row["instance"],
        row["epoch"],
        str(policy)[:DIGEST_DIGITS] if policy else None,
        row["state"],
        None if age_ms is None else f"{age_ms} ms",
        why.strip() or None,
        "gone" if row["gone"] else holds,
    ]


def _print_denials(view: FleetView) -> None:
    used = [one for one in view.denials if one.before.traffic.requests or one.after.requests]
    if any(one.after.requests for one in used):
        terminal.print_text()
        terminal.table(
            DENIAL_HEADERS,
            [
                [
                    one.service,
                    format_share(one.before.traffic),
                    format_share(one.after),
                    one.result.value,
                ]
                for one in used
            ],
        )
    elif view.denials:
        terminal.print_text("note: no requests arrived, so denials were not compared", err=True)


class _JsonDisplay:
    """Print one line of JSON whenever something changes."""

    def __init__(self) -> None:
        self._told: object = None

    def update(self, view: FleetView) -> None:
        state = [[row[key] for key in _COMPARED] for row in view.rows], list(view.missing)
        if state != self._told:
            self._told = state
            self._print("fleet", view)

    def end(self, view: FleetView) -> None:
        self._print("denials" if view.risen else "timeout" if view.missing else "converged", view)

    def _print(self, event: str, view: FleetView) -> None:
        denials = [
            {
                "service": one.service,
                "before": asdict(one.before.traffic),
                "after": asdict(one.after),
                "result": one.result.value,
            }
            for one in view.denials
        ]
        terminal.print_json_line(
            {
                "event": event,
                "epoch": view.number,
                "elapsed_ms": view.elapsed_ms,
                "there": view.there,
                "missing": list(view.missing),
                "instances": list(view.rows),
                "denials": denials,
            }
        )


class _TextDisplay:
    """Print a line on standard error when the count changes, and the tables at the end."""

    def __init__(self) -> None:
        self._told = ""

    def update(self, view: FleetView) -> None:
        if view.line != self._told:
            self._told = view.line
            terminal.print_text(view.line, err=True)

    def end(self, view: FleetView) -> None:
        terminal.print_text()
        terminal.table(HEADERS, map(_cells, view.rows))
        _print_denials(view)
        if not view.missing:
            terminal.print_text("", f"{view.line} after {view.elapsed_ms} ms")


class _LiveDisplay:
    """Update a table in place."""

    def __init__(self, live: "Live") -> None:
        self._live = live

    def update(self, view: FleetView) -> None:
        caption = f"{view.line} after {view.elapsed_ms / 1000:.1f} s"
        if requests := sum(one.after.requests for one in view.denials):
            caption += f"; {sum(one.after.denied for one in view.denials)} of {requests} denied"
        if len(rows := rows_for_terminal(view.rows)) < len(view.rows):
            caption += f"; {len(view.rows) - len(rows):,} more rows in: epochgate status --fleet"
        self._live.update(terminal.make_table(HEADERS, map(_cells, rows), caption))

    def end(self, view: FleetView) -> None:
        """Leave the last table on the terminal, and add the denials."""
        _print_denials(view)
