"""The compiled expressions of the policies in `policies/`, for use without the CEL library.

They are found by their text, so a copy of such a policy can have other rules, paths and names.
`make policies` writes `precompiled.json`.
"""

from collections.abc import Mapping
from functools import cache
from pathlib import Path

import msgspec

from sidecar.core.rules.expression.checking import CodeError, check_code
from sidecar.core.rules.expression.value_types import Type
from sidecar.core.rules.policy_body import ExpressionBody

FILE = Path(__file__).with_suffix(".json")


def find(text: str, names: Mapping[str, Type]) -> tuple[ExpressionBody, Type] | None:
    """Return an expression and its type, or None if it has to be compiled.

    Args:
        text: The expression as written in a policy.
        names: The names that it can use, with their types.
    """
    body = _expressions().get(text)
    try:
        return None if body is None else (body, check_code(body.code, names).type)
    except CodeError:  # the policy lacks one of its variables, or has it with another type
        return None


@cache
def _expressions() -> dict[str, ExpressionBody]:
    bodies = msgspec.json.decode(FILE.read_bytes(), type=list[ExpressionBody])
    return {body.text: body for body in bodies}
