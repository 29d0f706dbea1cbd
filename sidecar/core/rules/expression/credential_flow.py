"""Find out whether the value of an expression can contain a credential from a header.

A test of a credential, such as a comparison, and its length do not count. Every other operation
passes it on. A header whose name is computed counts as a credential, because a client might be able
to choose the name. The code must have passed `checking.py`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from sidecar.core.request.credential_headers import is_credential
from sidecar.core.rules.expression.checking import NUMBERS, Nodes
from sidecar.core.rules.expression.overload import OVERLOADS
from sidecar.core.rules.expression.value_types import BOOL

COMPUTED_NAME = "a header whose name is computed"

_TESTS = frozenset(
    {"all", "exists", "exists_one", "logical_and", "logical_or"}
    | {op for op, overload in OVERLOADS.items() if overload.gives == BOOL or op.startswith("size_")}
)


@dataclass(frozen=True, slots=True)
class Content:
    """What a value can contain.

    Attributes:
        credential: The header whose credential it can contain; empty for none.
        has_headers: Whether it can be `request.headers`, or contain it.
        is_headers: Whether it certainly is `request.headers`.
        is_plain_name: Whether it is made of constants only, and none of them names a credential.
        credential_name: A constant that it can be and that names a credential; empty for none.
    """

    credential: str = ""
    has_headers: bool = False
    is_plain_name: bool = False
    credential_name: str = ""
    is_headers: bool = False


_NOTHING = Content()
NAMES: Mapping[str, Content] = {"request.headers": Content(has_headers=True, is_headers=True)}


def content(code: Nodes, names: Mapping[str, Content]) -> Content:
    """Return what the value of an expression can contain, given that of the names it reads."""
    contents: list[Content] = []
    for op, *operands in code:
        if op == "name":
            contents.append(names.get(str(operands[0]), _NOTHING))
        elif op == "string":
            text = str(operands[0])
            is_plain = not is_credential(text)
            contents.append(
                Content(is_plain_name=is_plain, credential_name="" if is_plain else text)
            )
        elif op == "bool" or op in NUMBERS or op in _TESTS:
            contents.append(_NOTHING)
        else:
            parts = [contents[index] for index in operands if isinstance(index, int)]
            contents.append(_combine(str(op), parts))
    return contents[-1]


def _combine(op: str, parts: Sequence[Content]) -> Content:
    credential = next((part.credential for part in parts if part.credential), "")
    has_headers = any(part.has_headers for part in parts)
    if op == "index_map" and parts[0].has_headers and not parts[1].is_plain_name:
        return Content(credential or parts[1].credential_name or COMPUTED_NAME, has_headers)
    if op == "index_map" and parts[0].is_headers:
        return Content(credential)
    if op not in ("conditional", "list", "each", "item"):
        return Content(credential, has_headers)
    choices = parts[1:] if op == "conditional" else parts
    return Content(
        credential,
        has_headers,
        all(choice.is_plain_name for choice in choices),
        next((choice.credential_name for choice in choices if choice.credential_name), ""),
    )
