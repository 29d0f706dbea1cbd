"""Says where a stored file of a report differs from the one that the records give."""

import json
from collections.abc import Iterator
from itertools import zip_longest

from sidecar.core import escape

QUOTED_MAX = 80  # characters of one value

_ABSENT = object()


def of_json(name: str, stored: bytes, rebuilt: bytes) -> Iterator[str]:
    """Yield a sentence for each value that differs in two JSON files, which are not equal."""
    try:
        found = list(_values("", json.loads(stored), json.loads(rebuilt)))
    except (ValueError, RecursionError):
        yield f"{name} is not valid JSON"
        return
    for path, old, new in found:
        place = f"{name}: {path or 'the content'}"
        yield f"{place} is {_quoted(old)}, but the records give {_quoted(new)}"
    if not found:
        yield f"{name} has the right values, but was written in another form"


def of_text(name: str, stored: bytes, rebuilt: bytes) -> Iterator[str]:
    """Yield a sentence about the first place at which two files, which are not equal, differ."""
    lines = zip_longest(stored.splitlines(keepends=True), rebuilt.splitlines(keepends=True))
    number, (old, new) = next((n, pair) for n, pair in enumerate(lines, 1) if pair[0] != pair[1])
    pairs = enumerate(zip_longest(old or b"", new or b""))
    start = max(next(at for at, (one, other) in pairs if one != other) - QUOTED_MAX // 2, 0)
    old_text, new_text = (
        _ABSENT if line is None else line[start:].decode(errors="replace") for line in (old, new)
    )
    yield f"{name}: line {number} has {_quoted(old_text)}, but should have {_quoted(new_text)}"


def _values(path: str, old: object, new: object) -> Iterator[tuple[str, object, object]]:
    if isinstance(old, dict) and isinstance(new, dict):
        for key in new | old:
            inner = f"{path}.{key}" if path else key
            yield from _values(inner, old.get(key, _ABSENT), new.get(key, _ABSENT))
    elif isinstance(old, list) and isinstance(new, list):
        if len(old) != len(new):  # The entries would all differ after an added or removed one.
            yield f"the length of {path or 'the list'}", len(old), len(new)
            first = next(
                (n for n, pair in enumerate(zip_longest(old, new)) if pair[0] != pair[1]), 0
            )
            old, new = old[: first + 1], new[: first + 1]
        for index, pair in enumerate(zip_longest(old, new, fillvalue=_ABSENT)):
            yield from _values(f"{path}[{index}]", *pair)
    elif old != new or type(old) is not type(new):
        yield path, old, new


def _quoted(value: object) -> str:
    text = "nothing" if value is _ABSENT else escape.json_text(value)
    return text if len(text) <= QUOTED_MAX else f"{text[:QUOTED_MAX]}..."
