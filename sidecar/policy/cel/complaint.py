"""Explain the error messages of the CEL library, and suggest a correction.

The library reports `<input>:1:8: undeclared reference to 'request.methd' (in container '')`, then a
copy of the line with an arrow. Only the first error is used, because others mostly follow from it.
"""

import difflib
import re
from collections.abc import Callable, Collection

from sidecar.policy.cel.error import CelError
from sidecar.policy.cel.hint import TABLE, function_text

_FIRST = re.compile(r"ERROR: <input>:(\d+):(\d+): (.*?)(?:\n \| |\Z)", re.DOTALL)

# Functions for "did you mean"; operators are not listed.
FUNCTIONS = (
    "all",
    "bool",
    "contains",
    "duration",
    "endsWith",
    "exists",
    "exists_one",
    "filter",
    "getDate",
    "getDayOfMonth",
    "getDayOfWeek",
    "getDayOfYear",
    "getFullYear",
    "getHours",
    "getMilliseconds",
    "getMinutes",
    "getMonth",
    "getSeconds",
    "has",
    "indexOf",
    "int",
    "lowerAscii",
    "map",
    "size",
    "split",
    "startsWith",
    "string",
    "substring",
    "timestamp",
    "upperAscii",
)
_PLAIN = {"google.protobuf.Timestamp": "timestamp", "google.protobuf.Duration": "duration"}


def explain_complaint(complaint: str, text: str, names: Collection[str]) -> CelError:
    """Return the error to raise for a message of the library."""
    first = _FIRST.search(complaint)
    if "recursion" in complaint:  # this message has no place
        return CelError(1, 1, "the expression is nested too deeply", "move parts into variables")
    if first is None:
        return CelError(1, 1, complaint.removeprefix("INVALID_ARGUMENT: "))
    line, column, message = int(first[1]), int(first[2]), first[3].strip()
    for pattern, explain in _EXPLANATIONS:
        match = pattern.match(message)
        if match:
            problem, hint = explain(match, names)
            return CelError(line, _start(text, line, column, match), problem, hint)
    return CelError(line, column, message.removeprefix("Syntax error: "))


def _start(text: str, line: int, column: int, match: re.Match[str]) -> int:
    """Return the column where a name begins; the library reports its last dot or its bracket."""
    name = match.groupdict().get("name")
    if name is None or line > len(text.splitlines()):
        return column
    source = text.splitlines()[line - 1]
    for start in (column - 1 - len(name.rpartition(".")[0]), column - 1 - len(name)):
        if start >= 0 and source[start:].startswith(name):
            return start + 1
    return column


def _undeclared(match: re.Match[str], names: Collection[str]) -> tuple[str, str]:
    name = match["name"]
    root, _, rest = name.partition(".")
    siblings = {
        known.partition(".")[2]: known for known in sorted(names) if known.startswith(f"{root}.")
    }
    if siblings and rest:
        near = [siblings[tail] for tail in difflib.get_close_matches(rest, siblings, n=1)]
    else:
        near = [] if siblings else difflib.get_close_matches(name, [*names, *FUNCTIONS], n=1)
    if near:
        return f"{name} is not known", f"did you mean {near[0]}?"
    if siblings:
        return f"{name} is not known", f"there are {', '.join(siblings.values())}"
    return f"{name} is not known", TABLE


def _overload(match: re.Match[str], _names: Collection[str]) -> tuple[str, str]:
    kinds = match["kinds"]
    for foreign, ours in _PLAIN.items():
        kinds = kinds.replace(foreign, ours)
    return f"{function_text(match['function'])} does not take ({kinds})", _advice(
        match["function"], kinds
    )


def _advice(function: str, kinds: str) -> str:
    first, _, second = kinds.partition(", ")
    if function == "_?_:_":
        return "both results must be of one type, and the condition a bool"
    if "string" in (first, second) and "int" in (first, second):
        return "string(...) converts a number to text, int(...) text to a number"
    if "duration" in (first, second) and {"int", "string"} & {first, second}:
        return "write a duration as duration('1s')"
    if "timestamp" in (first, second) and {"int", "string"} & {first, second}:
        return "write a time as timestamp('2026-01-31T12:00:00Z'), a duration as duration('1s')"
    return ""


def _ends(_match: re.Match[str], _names: Collection[str]) -> tuple[str, str]:
    return "the expression ends too early", "an operand is missing, or a bracket is not closed"


def _unexpected(match: re.Match[str], _names: Collection[str]) -> tuple[str, str]:
    return f"{match['what']} is not expected here", ""


def _unreadable(match: re.Match[str], _names: Collection[str]) -> tuple[str, str]:
    what = match["what"]
    if what[:1] in ("'", '"'):
        problem = "a string is not closed or has an invalid escape"
        return problem, r"write 'text', and \\ for a backslash"
    return f"{what.strip()!r} is not allowed in an expression", ""


def _no_fields(match: re.Match[str], _names: Collection[str]) -> tuple[str, str]:
    return f"a {match['kind']} has no fields", "only maps do, such as request.headers.host"


_Explain = Callable[[re.Match[str], Collection[str]], tuple[str, str]]

_EXPLANATIONS: tuple[tuple[re.Pattern[str], _Explain], ...] = tuple(
    (re.compile(pattern, re.DOTALL), explain)
    for pattern, explain in (
        (r"undeclared reference to '(?P<name>[^']*)'", _undeclared),
        (
            r"found no matching overload for '(?P<function>[^']*)' applied to '\((?P<kinds>.*)\)'",
            _overload,
        ),
        (r"Syntax error: mismatched input '<EOF>'", _ends),
        (r"Syntax error: (?:mismatched|extraneous) input (?P<what>'.*') expecting", _unexpected),
        (r"Syntax error: token recognition error at: '(?P<what>.*)'", _unreadable),
        (r"expression of type '(?P<kind>\w+)[^']*' cannot be the operand", _no_fields),
    )
)
