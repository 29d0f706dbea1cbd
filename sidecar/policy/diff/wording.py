"""Write parts of a signed policy as short text, with expressions in their original form."""

import msgspec
from msgspec import UNSET

from sidecar.core.request.source_body import SOURCE_KINDS, SourceBody
from sidecar.core.rules.policy_body import (
    AnnotationBody,
    ConditionBody,
    DrainBody,
    ExpressionBody,
    HeaderEquals,
    RuleBody,
    ValidationBody,
    VariableBody,
)
from sidecar.core.rules.served_models import ServedModelBody

_IN_GRPC = ("field", "json")


def to_text(part: object) -> str:
    """Return one part as text; empty if it is absent."""
    match part:
        case _ if part is UNSET:
            return ""
        case str():
            return part
        case tuple() | list():
            return ", ".join(to_text(item) for item in part)
        case HeaderEquals():
            return f"{part.name}: {part.value}"
        case ExpressionBody():
            return " ".join(part.text.split())
        case ConditionBody() | ValidationBody() | VariableBody():
            return f"{part.name}: {to_text(part.expression)}"
        case AnnotationBody():
            return f"{part.key}: {to_text(part.value_expression)}"
        case DrainBody():
            return f"drain {part.drain_ms} ms"
        case RuleBody():
            return " ".join(word for word in _words(part) if word)
        case _:
            return _of_models(part) or _to_json(part)


def difference_to_text(before: object, after: object) -> tuple[str, str]:
    """Return two parts as text, and of two lists only the items that the other one lacks."""
    if isinstance(before, tuple) and isinstance(after, tuple):
        removed, added = _missing(before, after), _missing(after, before)
        if removed or added:
            before, after = removed, added
    texts = to_text(before), to_text(after)
    if texts[0] == texts[1] and UNSET not in (before, after):  # the short text hides the difference
        return _to_json(before), _to_json(after)
    return texts


def _to_json(part: object) -> str:
    return msgspec.json.encode(part, order="sorted").decode()


def _missing(items: tuple[object, ...], other: tuple[object, ...]) -> tuple[object, ...]:
    # Items with expressions contain lists, so they cannot be members of a set themselves.
    present = {*map(msgspec.json.encode, other)}
    return tuple(item for item in items if msgspec.json.encode(item) not in present)


def _of_models(part: object) -> str:
    """Return a source of the model, or a model of a route, as text; empty for other parts."""
    if isinstance(part, SourceBody):
        places = [f"{one} {getattr(part, one)}" for one in SOURCE_KINDS if getattr(part, one)]
        inner = "".join(f" {key} {getattr(part, key)}" for key in _IN_GRPC if getattr(part, key))
        return to_text(places) + inner + (f" ({part.means})" if part.means else "")
    if isinstance(part, ServedModelBody):
        more = (("aliases", part.aliases), ("uses", part.uses))
        return part.name + "".join(f" ({key} {to_text(one)})" for key, one in more if one)
    return ""


def _words(rule: RuleBody) -> tuple[str, ...]:
    headers, clauses = to_text(rule.headers), to_text(rule.conditions)
    return (
        rule.action,
        to_text(rule.methods),
        to_text(rule.paths),
        headers and f"with {headers}",
        f"from {to_text(rule.callers)}" if rule.callers else "",
        clauses and f"when {clauses}",
        f"runs {rule.runs}" if rule.runs else "",
        f"stream timeout {rule.stream_timeout_ms} ms" if rule.stream_timeout_ms else "",
    )
