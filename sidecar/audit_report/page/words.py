"""Numbers, times and lists as the report writes them. All times are in UTC."""

from collections.abc import Iterable

from sidecar.audit_report import wording
from sidecar.audit_report.period import Period

# From which duration on a unit is used, its length, and its name.
_UNITS = ((172_800_000, 86_400_000, "days"), (7_200_000, 3_600_000, "h"), (120_000, 60_000, "min"))


def number(value: int) -> str:
    """Return `1,024`."""
    return f"{value:,}"


def plural(count: int, one: str, many: str = "") -> str:
    """Return `1 log` or `3 logs`; `many` replaces the form with an s."""
    return f"{count:,} {many}" if many and count != 1 else wording.counted(count, one)


def time(at_ms: int) -> str:
    """Return `2026-12-01 10:42:07`."""
    return wording.time_text(at_ms).removesuffix(" UTC")


def duration(length_ms: int) -> str:
    """Return `340 ms`, `3.4 s`, `12 min`, `5 h` or `30 days`."""
    for least_ms, unit_ms, unit in _UNITS:
        if abs(length_ms) >= least_ms:
            return f"{round(length_ms / unit_ms):,} {unit}"
    seconds = length_ms / 1000
    return f"{length_ms} ms" if abs(seconds) < 1 else f"{round(seconds, 1):g} s"


def period(covered: Period) -> str:
    """Return both ends of a period."""
    since, until = covered.since_ms, covered.until_ms
    start = "the first record" if since is None else f"{time(since)} UTC"
    return f"from {start} to {'the last record' if until is None else f'{time(until)} UTC'}"


def listed(names: Iterable[str], most: int = 3) -> str:
    """Return `a, b and c`, or `a, b, c and 4 more`. A name that is repeated counts once."""
    shown = [shortened(name, 60) for name in dict.fromkeys(names)]
    if len(shown) > most:
        shown[most:] = [f"{len(shown) - most:,} more"]
    return " and ".join(filter(None, (", ".join(shown[:-1]), *shown[-1:])))


def shortened(text: str, most: int) -> str:
    """Return at most this many characters, with an ellipsis if the text is longer."""
    if len(text) <= most:
        return text
    start = text[: most - 2]
    whole_words = start.rpartition(" ")[0]
    return f"{whole_words if len(whole_words) > most // 2 else start}\xa0…"
