"""The text functions of CEL. Positions and lengths count code points.

Source: cel-spec, langdef.md; cel-go, ext/strings.go (split, substring, lowerAscii and upperAscii).
"""

import re

from sidecar.core.rules.expression.value_types import (
    CHARACTERS_MAX,
    INT_MAX,
    INT_MIN,
    ITEMS_MAX,
    EvaluationError,
)

_WHOLE = re.compile(r"[ \t\n\v\f\r]*([+-]?[0-9]+)[ \t\n\v\f\r]*\Z", re.ASCII)
_DIGITS_MAX = 4096  # including leading zeros; Python refuses more than 4300
_TRUTHS = {
    "1": True,
    "t": True,
    "true": True,
    "TRUE": True,
    "True": True,
    "0": False,
    "f": False,
    "false": False,
    "FALSE": False,
    "False": False,
}
_LOWER = {code: code + 32 for code in range(ord("A"), ord("Z") + 1)}
_UPPER = {code + 32: code for code in _LOWER}


def parse_int(text: str) -> int:
    """Parse a decimal number; a sign and white space around it are permitted."""
    match = _WHOLE.match(text) if len(text) <= _DIGITS_MAX else None
    if match is None:
        raise EvaluationError("text is no number")
    whole = int(match[1])
    if INT_MIN <= whole <= INT_MAX:
        return whole
    raise EvaluationError("text is no number of 64 bits")


def parse_bool(text: str) -> bool:
    """Parse one of the spellings of true and false that CEL accepts."""
    value = _TRUTHS.get(text)
    if value is None:
        raise EvaluationError("text is neither true nor false")
    return value


def concatenate(left: str, right: str) -> str:
    """Return both texts as one."""
    if len(left) + len(right) > CHARACTERS_MAX:
        raise EvaluationError("text is too long")
    return left + right


def lower(text: str) -> str:
    """Return the text with its ASCII letters in lower case."""
    return text.lower() if text.isascii() else text.translate(_LOWER)


def upper(text: str) -> str:
    """Return the text with its ASCII letters in upper case."""
    return text.upper() if text.isascii() else text.translate(_UPPER)


def split(text: str, separator: str) -> list[str]:
    """Return the parts between the separators, or each character if the separator is empty."""
    parts = text.split(separator, ITEMS_MAX) if separator else list(text[: ITEMS_MAX + 1]) or [""]
    if len(parts) > ITEMS_MAX:
        raise EvaluationError("too many items")
    return parts


def substring(text: str, start: int) -> str:
    """Return the text from position `start` to its end."""
    if 0 <= start <= len(text):
        return text[start:]
    raise EvaluationError("index out of range")
