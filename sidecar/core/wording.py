"""Write lists of names and times in the same way in all commands and pages."""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

NAMES_MAX = 20  # instances in one line
FEW_NAMES = 5  # within a sentence


def list_names(names: Sequence[str], limit: int = NAMES_MAX) -> str:
    """Return names for one line of text; of a long list only the first ones."""
    more = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + more


def list_few_names(names: Iterable[str]) -> str:
    """Return the first few names in sorted order, and how many more there are."""
    return list_names(sorted(names), FEW_NAMES)


def format_time(wall_ms: int) -> str:
    """Return a time in UTC, to the second."""
    return datetime.fromtimestamp(wall_ms / 1000, tz=UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def format_time_ms(wall_ms: int) -> str:
    """Return a time in UTC, to the millisecond, such as that of a record."""
    try:
        when = datetime.fromtimestamp(wall_ms / 1000, UTC)
    except (ValueError, OverflowError):  # a time after the year 9999
        return f"{wall_ms}ms"
    return when.isoformat(timespec="milliseconds").replace("+00:00", "Z")
