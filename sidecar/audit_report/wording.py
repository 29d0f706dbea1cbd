"""Numbers, times and reason codes as the sentences of a report write them."""

from datetime import UTC, datetime

from sidecar.core.reason import BY_CODE

_MS_PER_S = 1000


def counted(count: int, noun: str) -> str:
    """Return a number with its noun, such as `1 log` or `1,200 logs`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def time_text(wall_ms: int) -> str:
    """Return a time in UTC, to the second."""
    try:
        return datetime.fromtimestamp(wall_ms // _MS_PER_S, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    except (ValueError, OverflowError, OSError):  # a time after the year 9999
        return f"{wall_ms} ms after 1970"


def reason_text(code: str) -> str:
    """Return a reason code with its title, or alone if this version does not know it."""
    reason = BY_CODE.get(code)
    return code if reason is None else f"{code} ({reason.title})"


def sentence(text: str) -> str:
    """Return a phrase with a capital letter at its start and a full stop at its end."""
    return text[:1].upper() + text[1:].removesuffix(".") + "."
