"""Show the progress of a long job: a bar on a terminal, otherwise a line every few seconds."""

import sys

from sidecar import terminal
from sidecar.runtime.host import clock

WIDTH = 30  # characters of the bar
PAUSE_NS = 5_000_000_000  # between plain lines
REDRAW_NS = 100_000_000


class Progress:
    """Shows on standard error how much of a log has been read.

    Args:
        name: The name of the log.
        total: The size of the log, in the unit of `done`; 0: unknown.
    """

    def __init__(self, name: str, total: int) -> None:
        self._name = name
        self._total = total
        self._bar = sys.stderr.isatty()
        self._pause_ns = REDRAW_NS if self._bar else PAUSE_NS
        self._due = clock.now().boot + self._pause_ns

    def show(self, records: int, done: int) -> None:
        """Show the progress, unless it was shown shortly before."""
        now = clock.now().boot
        if now < self._due:
            return
        self._due = now + self._pause_ns
        share = min(done / self._total, 1.0) if self._total else 0.0
        text = f"{share:4.0%}  {records:,} records  {self._name}"
        if self._bar:
            full = round(share * WIDTH)
            terminal.show_progress(f"[{'#' * full}{'.' * (WIDTH - full)}] {text}")
        else:
            terminal.print_text(text, err=True)

    def end(self) -> None:
        """Clear the bar."""
        if self._bar:
            terminal.show_progress("")
