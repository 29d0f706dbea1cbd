"""The operators and functions of expressions, by their overload names in the CEL specification.

`T`, `K` and `V` stand for any type. Within one overload, each stands for the same type everywhere.

Source: cel-spec, langdef.md, "List of Standard Definitions".
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from types import MappingProxyType

from sidecar.core.rules.expression import operation, strings, timestamps
from sidecar.core.rules.expression.arithmetic import check_int64, divide, modulo
from sidecar.core.rules.expression.operation import Make, of_number, of_numbers, of_text
from sidecar.core.rules.expression.value_types import (
    BOOL,
    DURATION,
    INT,
    NS_PER_S,
    STRING,
    TIMESTAMP,
    Type,
    list_of,
    map_of,
)

_T, _K, _V = Type("T"), Type("K"), Type("V")
_TEXT = 16  # steps for one pass over a text, which may be long
_SEARCH = 32  # steps for a search, which may take several passes


@dataclass(frozen=True, slots=True)
class Overload:
    """One overload of an operator or function.

    Attributes:
        takes: Types of the operands.
        gives: Type of the result.
        make: Makes the function that computes the result.
        steps: Maximum cost.
    """

    takes: tuple[Type, ...]
    gives: Type
    make: Make
    steps: int = 1

    def result(self, operands: tuple[Type, ...]) -> Type | None:
        """Return the type of the result for operands of these types, or None if they do not fit."""
        bound: dict[Type, Type] = {}
        if len(operands) != len(self.takes):
            return None
        if not all(_fits(*pair, bound) for pair in zip(self.takes, operands, strict=True)):
            return None
        return _filled(self.gives, bound)


def _fits(pattern: Type, actual: Type, bound: dict[Type, Type]) -> bool:
    if pattern in (_T, _K, _V):
        return bound.setdefault(pattern, actual) == actual
    return (
        pattern.kind == actual.kind
        and len(pattern.of) == len(actual.of)
        and all(_fits(*pair, bound) for pair in zip(pattern.of, actual.of, strict=True))
    )


def _filled(pattern: Type, bound: dict[Type, Type]) -> Type:
    if pattern in bound:
        return bound[pattern]
    return Type(pattern.kind, tuple(_filled(part, bound) for part in pattern.of))


_COMPARISONS: Mapping[str, Make] = {
    "less": operation.less,
    "less_equals": operation.less_equals,
    "greater": operation.greater,
    "greater_equals": operation.greater_equals,
}
_ORDERED = {
    "bool": BOOL,
    "int64": INT,
    "string": STRING,
    "duration": DURATION,
    "timestamp": TIMESTAMP,
}


def _comparisons() -> Iterator[tuple[str, Overload]]:
    for comparison, make in _COMPARISONS.items():
        for suffix, kind in _ORDERED.items():
            yield f"{comparison}_{suffix}", Overload((kind, kind), BOOL, make)


def _accessors() -> Iterator[tuple[str, Overload]]:
    """Yield the functions that return a part of a timestamp (in UTC) or of a duration."""
    for name, accessor in timestamps.ACCESSORS.items():
        if name.startswith("timestamp"):
            yield name, Overload((TIMESTAMP,), INT, of_number(accessor), _TEXT)
        else:
            yield name, Overload((DURATION,), INT, of_number(accessor))


def _bool_text(value: int) -> str:
    return "true" if value else "false"


def _negate(number: int) -> int:
    return check_int64(-number)


def _from_seconds(seconds: int) -> int:
    return timestamps.check_timestamp(seconds * NS_PER_S)


_ADD, _SUBTRACT = operation.add(check_int64), operation.subtract(check_int64)
_ADD_TO_TIME = operation.add(timestamps.check_timestamp)
_SUBTRACT_FROM_TIME = operation.subtract(timestamps.check_timestamp)

OVERLOADS: Mapping[str, Overload] = MappingProxyType(
    {
        "logical_not": Overload((BOOL,), BOOL, operation.not_),
        "conditional": Overload((BOOL, _T, _T), _T, operation.conditional),
        "equals": Overload((_T, _T), BOOL, operation.equals),
        "not_equals": Overload((_T, _T), BOOL, operation.not_equals),
        **dict(_comparisons()),
        "add_int64": Overload((INT, INT), INT, _ADD),
        "subtract_int64": Overload((INT, INT), INT, _SUBTRACT),
        "multiply_int64": Overload((INT, INT), INT, operation.multiply),
        "divide_int64": Overload((INT, INT), INT, of_numbers(divide)),
        "modulo_int64": Overload((INT, INT), INT, of_numbers(modulo)),
        "negate_int64": Overload((INT,), INT, of_number(_negate)),
        "add_string": Overload((STRING, STRING), STRING, operation.join, _TEXT),
        "add_list": Overload((list_of(_T), list_of(_T)), list_of(_T), operation.add_list),
        "add_duration_duration": Overload((DURATION, DURATION), DURATION, _ADD),
        "add_timestamp_duration": Overload((TIMESTAMP, DURATION), TIMESTAMP, _ADD_TO_TIME),
        "add_duration_timestamp": Overload((DURATION, TIMESTAMP), TIMESTAMP, _ADD_TO_TIME),
        "subtract_duration_duration": Overload((DURATION, DURATION), DURATION, _SUBTRACT),
        "subtract_timestamp_duration": Overload(
            (TIMESTAMP, DURATION), TIMESTAMP, _SUBTRACT_FROM_TIME
        ),
        "subtract_timestamp_timestamp": Overload(
            (TIMESTAMP, TIMESTAMP), DURATION, of_numbers(timestamps.difference)
        ),
        "in_list": Overload((_T, list_of(_T)), BOOL, operation.in_list),
        "in_map": Overload((_K, map_of(_K, _V)), BOOL, operation.in_map),
        "index_list": Overload((list_of(_T), INT), _T, operation.index_list),
        "index_map": Overload((map_of(_K, _V), _K), _V, operation.index_map),
        "size_string": Overload((STRING,), INT, operation.size),
        "size_list": Overload((list_of(_T),), INT, operation.size),
        "size_map": Overload((map_of(_K, _V),), INT, operation.size),
        "contains_string": Overload((STRING, STRING), BOOL, operation.contains, _SEARCH),
        "starts_with_string": Overload((STRING, STRING), BOOL, operation.starts_with),
        "ends_with_string": Overload((STRING, STRING), BOOL, operation.ends_with),
        "string_lower_ascii": Overload((STRING,), STRING, of_text(strings.lower), _TEXT),
        "string_upper_ascii": Overload((STRING,), STRING, of_text(strings.upper), _TEXT),
        "string_index_of_string": Overload((STRING, STRING), INT, operation.index_of, _SEARCH),
        "string_split_string": Overload(
            (STRING, STRING), list_of(STRING), operation.split, _SEARCH
        ),
        "string_substring_int": Overload((STRING, INT), STRING, operation.substring, _TEXT),
        "string_to_int64": Overload((STRING,), INT, of_text(strings.parse_int), _TEXT),
        "timestamp_to_int64": Overload((TIMESTAMP,), INT, of_number(timestamps.to_seconds)),
        "int64_to_timestamp": Overload((INT,), TIMESTAMP, of_number(_from_seconds)),
        "string_to_bool": Overload((STRING,), BOOL, of_text(strings.parse_bool)),
        "bool_to_string": Overload((BOOL,), STRING, of_number(_bool_text)),
        "int64_to_string": Overload((INT,), STRING, of_number(str), _TEXT),
        "duration_to_string": Overload(
            (DURATION,), STRING, of_number(timestamps.duration_text), _TEXT
        ),
        "timestamp_to_string": Overload(
            (TIMESTAMP,), STRING, of_number(timestamps.timestamp_text), _TEXT
        ),
        **dict(_accessors()),
    }
)
