"""Call the CEL library, cel-expr-python. It comes with the extra `policy`.

No other module imports the library.
"""

import re
from collections.abc import Mapping
from datetime import datetime
from functools import cache, lru_cache

from cel_expr_python import cel  # type: ignore[import-untyped]
from cel_expr_python.ext.ext_strings import ExtStrings  # type: ignore[import-untyped]

from sidecar.core.rules.expression.value_types import INT_MAX, INT_MIN, NS_PER_S, Type

_SIMPLE = {
    "bool": cel.Type.BOOL,
    "int": cel.Type.INT,
    "string": cel.Type.STRING,
    "duration": cel.Type.DURATION,
    "timestamp": cel.Type.TIMESTAMP,
}
_CONVERSIONS = ("string({0}(text))", "{0}(text) == {0}(string({0}(text)))")
_DURATION = re.compile(r"(-?)(\d+)(?:\.(\d+))?s")
_TIMESTAMP = re.compile(r"(.{19})(?:\.(\d+))?Z")


class ComplaintError(Exception):
    """The library refuses an expression; the text is its message."""


def compile_text(text: str, names: Mapping[str, Type]) -> bytes:
    """Return the serialized syntax tree of a checked expression.

    Raises:
        ComplaintError: The text is not CEL, or its types do not match.
    """
    try:
        return bytes(_env(tuple(names.items())).compile(text).serialize())
    except RuntimeError as error:
        raise ComplaintError(str(error)) from None


def to_nanoseconds(kind: str, text: str) -> int | None:
    """Return a duration or timestamp in nanoseconds.

    Returns:
        None if the text is not valid, has digits below a nanosecond, or exceeds 64 bits.
    """
    shown, exact = (program.eval(data={"text": text}) for program in _conversions(kind))
    if shown.type() == cel.Type.ERROR or exact.value() is not True:
        return None
    count = (_duration if kind == "duration" else _timestamp)(str(shown.value()))
    return count if kind == "timestamp" or INT_MIN <= count <= INT_MAX else None


@lru_cache(maxsize=8)  # most expressions of a policy can use the same names
def _env(names: tuple[tuple[str, Type], ...]) -> cel.Env:
    return cel.NewEnv(
        variables={name: _type(kind) for name, kind in names}, extensions=[ExtStrings()]
    )


@cache
def _conversions(kind: str) -> tuple[cel.Expression, cel.Expression]:
    """Return expressions that normalize a text, and that tell whether no digit was lost."""
    env = cel.NewEnv(variables={"text": cel.Type.STRING})
    shown, exact = (env.compile(text.format(kind)) for text in _CONVERSIONS)
    return shown, exact


def _duration(text: str) -> int:
    sign, seconds, fraction = _parts(_DURATION, text)
    count = int(seconds) * NS_PER_S + _fraction(fraction)
    return -count if sign else count


def _timestamp(text: str) -> int:
    when, fraction = _parts(_TIMESTAMP, text)
    since = datetime.fromisoformat(f"{when}+00:00") - datetime.fromisoformat("1970-01-01T00:00Z")
    return (since.days * 86_400 + since.seconds) * NS_PER_S + _fraction(fraction)


def _parts(pattern: re.Pattern[str], text: str) -> tuple[str, ...]:
    match = pattern.fullmatch(text)
    assert match is not None, text  # the library returned this text
    return tuple(part or "" for part in match.groups())


def _fraction(digits: str) -> int:
    return int(digits.ljust(9, "0")) if digits else 0


def _type(kind: Type) -> cel.Type:
    if kind.kind == "list":
        return cel.Type.List(_type(kind.of[0]))
    if kind.kind == "map":
        return cel.Type.Map(_type(kind.of[0]), _type(kind.of[1]))
    return _SIMPLE[kind.kind]
