"""What was asked for when a report was made. It is stored as `request.json`."""

from collections.abc import Callable

import msgspec

from sidecar.audit_report.period import Period

Progress = Callable[[str], None]  # gets a line that says what is being done, many times a second


class ReportError(Exception):
    """A report cannot be made or read. The message says what is wrong, where, and what to do."""


class Request(msgspec.Struct, frozen=True, kw_only=True):
    """Everything in a report that does not come from records.

    Attributes:
        made_by: Who says that they make the report.
        version: Version of Epochgate that makes it.
        subject: For a report about one person, the digests as `epochgate audit digest` prints them.
    """

    period: Period
    made_by: str
    made_at_ms: int
    version: str
    subject: tuple[str, ...] = ()


def no_progress(_: str) -> None:
    """Show nothing."""


def of_log(progress: Progress, doing: str) -> Callable[[int, int], None]:
    """Announce a step, and return the callback that the readers of logs take."""
    progress(doing)
    return lambda records, size: progress(
        f"{doing}: {f'{records:,} records, ' if records else ''}{size / 1e6:,.0f} MB"
    )
