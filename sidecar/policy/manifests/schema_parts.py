"""Parts of JSON Schemas that several kinds of manifests use.

The patterns come from the field types of core, so that schemas and signed objects agree.
"""

import re
from collections.abc import Mapping
from typing import Any, get_args

from sidecar.core import canonical
from sidecar.core.rules import policy_body
from sidecar.policy.manifests.manifest import NAME_RULE
from sidecar.runtime.config.as_written import spellings

Schema = dict[str, Any]
FIELD_RULE = "a header name in lower case"

# A character of a path: printable ASCII except * / ? # and those that `unmatchable_rules` refuses.
LETTER = r"[!$-)+-.0-;=@-\[\]-z|~]"
_PATTERN = rf"^(/(\*|{LETTER}*))*/(\*|\*\*|{LETTER}*)$"


def mapping(properties: Mapping[str, Any], *required: str, about: str = "") -> Schema:
    """Return the schema of a mapping with these keys and no others."""
    return {
        "type": "object",
        **({"description": about} if about else {}),
        "additionalProperties": False,
        "required": list(required),
        "properties": dict(properties),
    }


def listed(item: Schema, about: str, *, unique: bool = False) -> Schema:
    """Return the schema of a list with at least one item."""
    schema = {"type": "array", "description": about, "minItems": 1, "items": item}
    return {**schema, "uniqueItems": True} if unique else schema


def words(about: str, *known: str) -> Schema:
    """Return the schema of one of a few words."""
    return {**spellings.word_schema(known), "description": about}


def flag(about: str) -> Schema:
    """Return the schema of true or false."""
    return {**spellings.flag_schema(), "description": about}


def text(about: str) -> Schema:
    """Return the schema of a text that is not empty."""
    return {"type": "string", "minLength": 1, "description": about}


def name(about: str) -> Schema:
    """Return the schema of a name that signed objects accept."""
    return {**typed(canonical.Name), "description": f"{about} {NAME_RULE.capitalize()}.".strip()}


def field(about: str) -> Schema:
    """Return the schema of a header name."""
    return {**typed(canonical.FieldName), "description": about or "Header name in lower case."}


def path() -> Schema:
    """Return the schema of a path pattern."""
    about = "Path; * matches one segment, and ** at the end matches any rest."
    return {"type": "string", "pattern": _PATTERN, "description": about}


def expression(about: str) -> Schema:
    """Return the schema of a CEL expression."""
    most = policy_body.TEXT_MAX
    return {
        "type": "string",
        "minLength": 1,
        "maxLength": most,
        "description": f"CEL expression. {about}",
    }


def duration(about: str) -> Schema:
    """Return the schema of a duration of at least 1 ms."""
    return {**spellings.DURATION.schema(zero=False), "description": about}


def span(about: str) -> Schema:
    """Return the schema of a duration that can be 0."""
    return {**spellings.DURATION.schema(zero=True), "description": about}


def typed(kind: Any) -> Schema:  # noqa: ANN401 - one of core's annotated types
    """Return the schema of one of core's field types."""
    return {"type": "string", "pattern": ecma(kind)}


def ecma(kind: Any) -> str:  # noqa: ANN401 - likewise
    """Return the pattern of one of core's field types in the syntax of JSON Schema."""
    pattern = next(meta.pattern for meta in get_args(kind)[1:] if meta.pattern)
    return "^" + re.sub(r"\\A|\\Z", "", pattern) + "$"
