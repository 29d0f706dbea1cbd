"""Describes the records of state changes in words, for one line of `audit query` or `audit tail`.

The records are not verified, so any field may be missing or have another type. Fields that this
module does not know are printed as `name=value`. `-o json` prints everything that is left out here.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping

from sidecar.core import canonical, envelope
from sidecar.core.log.record import MAX_BYTES, StateChangeRecord
from sidecar.core.reason import BY_CODE, ProtocolError

Detail = dict[str, object]

SHORT_DIGITS = 16
_WORD = re.compile(r"[\w./:@+-]+", re.ASCII)
_DIGEST = re.compile(r"[0-9a-f]{64}")
_TIMES = frozenset({"before", "first_ms", "issued_at", "last_ms"})
_LEFT_OUT = frozenset({"envelope", "services", "settings", "prev", "root"})
_STEPS = (
    "initialization",
    "synchronization",
    "governance coordination",
    "runtime integrity",
    "cryptographic inspection",
    "telemetry",
    "fail-closed evaluation",
    "approval",
    "persistence",
    "audit continuity",
)


def describe(record: StateChangeRecord, format_time: Callable[[int], str]) -> Iterator[str]:
    """Yield the parts of the line about a record, without its time."""
    detail = dict(record.detail)
    # A sidecar gives the record of a clear the type `halt`.
    is_clear = record.type == "halt" and detail.get("action") == "clear"
    yield "clear" if is_clear else record.type
    if record.type in _LEADS:
        yield from _LEADS[record.type](detail)
    for name, value in detail.items():
        if name not in _LEFT_OUT and value not in (None, "", [], {}):
            shown = format_time(value) if name in _TIMES and type(value) is int else _short(value)
            yield f"{quote(name)}={shown}"


def quote(value: object) -> str:
    """Return a value as one word, with quotation marks if it could be taken for several fields."""
    if isinstance(value, str) and _WORD.fullmatch(value):
        return value
    return json.dumps(value, ensure_ascii=False)


def reason_name(code: object) -> str:
    """Return a reason code with its slug."""
    reason = BY_CODE.get(code) if isinstance(code, str) else None
    return quote(code) if reason is None else f"{code} {reason.slug}"


def _short(value: object) -> str:
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{quote(key)}={_short(one)}" for key, one in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(_short, value)) + "]"
    is_digest = isinstance(value, str) and _DIGEST.fullmatch(value)
    return str(value)[:SHORT_DIGITS] if is_digest else quote(value)


def _table(value: object) -> Detail:
    return value if isinstance(value, dict) else {}


# Each of these functions removes the fields that it describes.


def _order(detail: Detail) -> Iterator[str]:
    detail.pop("action", None)
    scope = _table(detail.pop("scope", None))
    if cleared := detail.pop("clears", None):
        yield f"of {quote(cleared)}"
    elif scope:
        value = scope.get("value")
        yield quote(scope.get("kind")) + (f" {quote(value)}" if value else "")
    if reason := detail.pop("reason", None):
        yield f"reason: {json.dumps(reason, ensure_ascii=False)}"
    if name := detail.pop("requested_by", None):
        yield f"says it is: {json.dumps(name, ensure_ascii=False)}"


def _transition(detail: Detail) -> Iterator[str]:
    yield f"from {quote(detail.pop('from', None))} to {quote(detail.pop('to', None))}"
    if reason := detail.pop("reason", None):
        yield f"because of {reason_name(reason)}"
    if cause := detail.pop("cause", None):
        yield f"caused by {reason_name(cause)}"
    if detail.get("causes") == [reason]:
        del detail["causes"]


def _epoch(detail: Detail) -> Iterator[str]:
    yield quote(detail.pop("seq", detail.pop("number", None)))
    predicate = _table(_payload(detail.get("envelope")).get("predicate"))
    if reason := detail.pop("reason", predicate.get("reason")):
        yield f"reason: {json.dumps(reason, ensure_ascii=False)}"
    # An enforced epoch can name a policy that only observes, so only `observe` is certain here.
    if predicate.get("enforcement") == "observe":
        yield "enforcement=observe"
    if policy := _table(predicate.get("policy")).get("sha256"):
        name = "default_policy" if "services" in predicate else "policy"
        yield f"{name}=sha256:{quote(policy)}"


def _payload(sealed: object) -> Detail:
    try:
        raw = envelope.parse(str(sealed).encode(), MAX_BYTES).unverified_payload
        return _table(canonical.parse(raw, MAX_BYTES))
    except (ProtocolError, UnicodeError):
        return {}


def _trust(detail: Detail) -> Iterator[str]:
    yield f"version {quote(detail.pop('version', detail.pop('number', None)))}"


def _gap(detail: Detail) -> Iterator[str]:
    if denied := _table(detail.pop("denied", None)):
        counts = ", ".join(f"{quote(count)} {reason_name(code)}" for code, count in denied.items())
        yield f"of denials that were only counted: {counts}"


def _prune(detail: Detail) -> Iterator[str]:
    yield f"of the first {quote(detail.pop('size', None))} records"


def _lifecycle(detail: Detail) -> Iterator[str]:
    if "decision_id" in detail:  # see `core/decision/problem_records.py`
        yield f"of a request: {reason_name(detail.pop('reason', None))}"
        yield f"id={quote(detail.pop('decision_id'))}"
        return
    step = detail.pop("step", None)
    name = f" ({_STEPS[step - 1]})" if type(step) is int and 0 < step <= len(_STEPS) else ""
    yield f"step {quote(step)}{name} {'passed' if detail.pop('ok', None) is True else 'failed'}"


def _conflict(detail: Detail) -> Iterator[str]:
    if reason := detail.pop("reason", None):
        yield reason_name(reason)


_LEADS: Mapping[str, Callable[[Detail], Iterator[str]]] = {
    "halt": _order,
    "clear": _order,
    "transition": _transition,
    "epoch": _epoch,
    "trust": _trust,
    "gap": _gap,
    "prune": _prune,
    "lifecycle": _lifecycle,
    "conflict": _conflict,
}
