"""Turns the text of the search field into conditions. Pasted values are recognised by their form.

The names and the times are those of `epochgate audit query`.
"""

import difflib
import re
from collections.abc import Callable
from datetime import UTC, datetime

from sidecar.audit.subjects.digest import KEY_ID_DIGITS
from sidecar.console.lineage.copies import DECISION_ID
from sidecar.console.server.answers import SAFE_INTEGER_MAX, ApiError
from sidecar.core.reason import BY_CODE
from sidecar.core.request import caller_names
from sidecar.runtime.config import units

Conditions = dict[str, str | int]

# A person has one digest for each key, so `subject` may have several values, separated by spaces.
SUBJECTS_MAX = 8

_TRACE = re.compile(r"([0-9a-f]{32})|[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}(?:-.*)?")
_KEYED_DIGEST = re.compile(rf"([0-9a-f]{{{KEY_ID_DIGITS}}}):([0-9a-f]{{64}})", re.IGNORECASE)
_DIGEST = re.compile(r"[0-9a-f]{64}")
_INSTANCE = re.compile(r".+-[0-9a-f]{16}")
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_NAMED = re.compile(r"([A-Za-z_-]+)[:=](.*)")
_CODES = {word: code for code, reason in BY_CODE.items() for word in (code.lower(), reason.slug)}
_DECISIONS = {"permit": "permit", "permitted": "permit", "deny": "deny", "denied": "deny"}
# The names of headers and of the fields of a record, so that a whole line can be pasted.
_ALIASES = {
    "traceparent": "trace",
    "trace_id": "trace",
    "decision_id": "id",
    "request": "id",
    "x-epochgate-decision-id": "id",
    "x-epochgate-reason": "reason",
    "parent_id": "parent",
    "subject_h": "subject",
    "tenant_h": "tenant",
    "verified-caller": "caller",
    "x-epochgate-caller": "caller",
}


def _matching(pattern: re.Pattern[str]) -> Callable[[str], str | None]:
    def read(text: str) -> str | None:
        match = pattern.fullmatch(text.lower())
        return match and match[match.lastindex or 0]

    return read


_ID_FORM = "a decision ID, such as 7c5c667cb5e44bc4-222"
_DIGEST_FORM = "a digest of 64 hex digits, or a line that epochgate audit digest NAME prints"
# In the order in which a value without a name is tried.
_FIELDS: dict[str, tuple[Callable[[str], str | None], str]] = {
    "id": (_matching(DECISION_ID), _ID_FORM),
    "parent": (_matching(DECISION_ID), _ID_FORM),
    "trace": (_matching(_TRACE), "a trace ID of 32 hex digits, or a traceparent"),
    "subject": (_matching(_DIGEST), _DIGEST_FORM),
    "tenant": (_matching(_DIGEST), _DIGEST_FORM),
    "reason": (lambda text: _CODES.get(text.lower()), "a reason code, such as EG204"),
    "decision": (lambda text: _DECISIONS.get(text.lower()), "permit or deny"),
    "instance": (str, "the name of an instance"),
    "route": (str, "the name of a route"),
    "caller": (caller_names.checked, "a SPIFFE ID or a DNS name"),
}
NAMES = (*_FIELDS, "since", "until")


def parse(text: str, now_ms: int) -> Conditions:
    """Return the conditions in a text; `since` and `until` are ms since 1970.

    Raises:
        ApiError: a word is invalid, or a condition is given twice.
    """
    # A search field may drop the line break between two digests.
    text = re.sub(r"""["',]""", " ", _KEYED_DIGEST.sub(r"\2 ", text))
    text = re.sub(r"(?<=[A-Za-z]) ?([:=])\s+", r"\1", text)
    text = re.sub(r"(?<=-[0-9]{2}) (?=[0-9]{2}:[0-9]{2})", "T", text)
    text = re.sub(r"(?<=[0-9]) UTC\b|(?<=[0-9][smhd]) ago\b", "", text)
    conditions: Conditions = {}
    for word in text.split():
        name, value = _split(word)
        parsed = read_time(name, value, now_ms) if name not in _FIELDS else _read(name, value)
        if name == "subject":
            conditions[name] = _with_subject(str(conditions.get(name, "")), str(parsed))
        elif conditions.setdefault(name, parsed) != parsed:
            raise ApiError(400, f"The search has two different values for {name}. Give only one.")
    return conditions


def digest_keys(text: str) -> set[str]:
    """Return the IDs of the keys that a text names before its digests."""
    return {key_id.lower() for key_id, _ in _KEYED_DIGEST.findall(text)}


def _with_subject(known: str, digest: str) -> str:
    digests = dict.fromkeys((*known.split(), digest))
    if len(digests) > SUBJECTS_MAX:
        raise ApiError(400, f"The search has more than {SUBJECTS_MAX} digests. Give fewer.")
    return " ".join(digests)


def _split(word: str) -> tuple[str, str]:
    if word.lower().startswith("spiffe://"):
        return "caller", word
    if (named := _NAMED.fullmatch(word)) is None:
        return _recognise(word), word
    name = _ALIASES.get(named[1].lower(), named[1].lower())
    if name not in NAMES:
        close = difflib.get_close_matches(name, NAMES, 1)
        advice = f"Did you mean {close[0]}:?" if close else f"Use one of {', '.join(NAMES)}."
        raise ApiError(400, f'You cannot search by "{named[1]}". {advice}')
    return name, named[2]


def _recognise(word: str) -> str:
    for name, (read, _) in _FIELDS.items():
        if name not in ("instance", "route", "caller") and read(word):
            return name
    if word.startswith("/"):
        raise ApiError(400, "You cannot search by path. Search by the name of the route instead.")
    if re.fullmatch("(?i)EG[0-9]+", word):
        return "reason"
    if _DATE.match(word):
        return "since"
    return "instance" if _INSTANCE.fullmatch(word) else "route"


def _read(name: str, value: str) -> str:
    read, form = _FIELDS[name]
    if parsed := read(value):
        return parsed
    raise ApiError(400, f'The value of {name} must be {form}, but it is "{value}".')


def read_time(name: str, value: str, now_ms: int) -> int:
    """Return a date in UTC, a time, or a duration before now as ms since 1970.

    Raises:
        ApiError: The value has none of these forms; the message calls it `name`.
    """
    try:
        if not _DATE.match(value):
            return max(-SAFE_INTEGER_MAX, now_ms - units.duration(value))
        when = datetime.fromisoformat(value.upper())
        return round((when if when.tzinfo else when.replace(tzinfo=UTC)).timestamp() * 1000)
    except (ValueError, OverflowError):
        form = "like 15m, 2h, 1d or 2026-11-26T05:00:00Z"
        raise ApiError(400, f'The value of {name} must be {form}, but it is "{value}".') from None
