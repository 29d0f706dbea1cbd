"""The reader of JSON fields against Python's `json`, with parts of a few bytes.

The reader may call a body unreadable only if one of its rules says so. Otherwise it must find the
values that `json` finds, however the body is cut.
"""

import json
import re
from contextlib import contextmanager

from sidecar.core.request.body import json_fields, json_parts
from sidecar.core.request.body.json_fields import JsonFields
from sidecar.core.request.body.problem import UnreadableError
from tests.system.fuzz.exchanges import pieces_of

NAMES = ("model", "kinds", "params.name", "params.task.id", "tools.*.model")
FIELDS = JsonFields(NAMES, has_batches=True)
VALUE_MAX_BYTES = 60  # small, so that short inputs reach the limit
BATCH_MAX = 3

BODIES = (
    b'{"model": "small", "messages": [{"model": "x", "content": "a \\" , ]"}], "n": 1.5e3}',
    b'{"a": [[], {}], "mod\\u0065l": "b", "kinds": ["c", {"d": 1, "e": [2, 3]}]}',
    b'[{"params": {"a": [1, 2], "task": {"b": 0, "id": 7}, "name": "t"}}, {"params": [1, 2]}]',
    b'{"tools": [{"a": [1, 2], "model": "x"}, 1, {}, {"model": [2, 3]}], "a": [4, 5]}',
    b'{"a": "' + '\\ud83d\\ude00ä\\\\😀\\", '.encode() * 8 + b'", "b": 0.' + b"1" * 90 + b"}",
)
WORDS = (
    b'"model":', b'"MODEL":', b'"kinds":', b'"params":{', b'"name":', b'"task":{"id":', b"\\\\",
    b"\\u006d", b"\\ud83d\\ude00", b" " * 70, b"1" * 70, *(one.encode() for one in "\u212a\u017f"),
)  # fmt: skip

_KEYS = ["model", "kinds", "params", "params", "name", "task", "id", "tools", "a", "*", "", "."]
_ODD_KEYS = [
    "mod\\u0065l", "n\\u0061me", "Model", "\\u004dODEL", "model\\u0000x", "\u212ainds", "models",
    "kind\\u017f", "k\u0131nds", "K\u0130NDS", "param\u017f", "NAME", "Id", "ta\u017f\u212a",
    "params.name", 'say \\"model', "model\\u0000" + "x" * 150, "k" * 150,
]  # fmt: skip
_LEAVES = ['"m"', '"big"', '""', "1", "-0.5e+3", "true", "null", "1" * 120, "0." + "5" * 120]
_TEXTS = [
    "a", "word ", "ä", "漢", "😀", "\\\\", '\\"', "\\n", "\\u0000", "\\u006d", "\\ud83d\\ude00",
    ",", "]", "}", "{", "[", '\\"model\\":', ",{", "u", "d83d",
]  # fmt: skip
_BLANKS = [""] * 30 + [" "] * 8 + ["\n\t", " " * 100]
_CHANGES = [*(bytes([byte]) for byte in b'"\\,{}[]:1. \xff\x80\x00\x0c'), b"", b"\\ud800"]


def drawn_body(rng):
    """Return a body that is likely to have wanted keys. One in four has a changed byte."""
    is_batch = rng.random() < 0.2
    items = [_object(rng, 3) for _ in range(rng.randrange(5) if is_batch else 1)]
    text = f"[{','.join(items)}]" if is_batch else items[0]
    body = (rng.choice(_BLANKS) + text + rng.choice(_BLANKS)).encode()
    if rng.random() < 0.25:
        at = rng.randrange(len(body) + 1)
        body = body[:at] + rng.choice(_CHANGES) + body[at + rng.randrange(2) :]
    return body


def _object(rng, depth, keys=_KEYS):
    members = []
    for usual in rng.sample(keys, rng.randrange(5)):
        key = usual if rng.random() < 0.9 else rng.choice(_ODD_KEYS + _KEYS)
        if depth and key in ("params", "task") and rng.random() < 0.8:
            value = _object(rng, depth - 1, ["name", "task", "id", "a", "model"])
        elif depth > 1 and key == "tools" and rng.random() < 0.8:
            value = f"[{','.join(rng.choice((_object, _value))(rng, 1) for _ in range(3))}]"
        else:
            value = _value(rng, depth - 1 if key not in NAMES else rng.randrange(2))
        first, second, third, last = rng.choices(_BLANKS, k=4)
        members.append(f'{first}"{key}"{second}:{third}{value}{last}')
    return "{" + ",".join(members) + "}"


def _value(rng, depth):
    kind = rng.randrange(6 if depth > 0 else 3)
    if kind < 2:
        return rng.choice(_LEAVES[: rng.choice((3, 7, 9))])
    if kind == 2:
        return '"' + "".join(rng.choices(_TEXTS, k=rng.choice((1, 4, 80)))) + '"'
    if kind == 3:
        return _object(rng, depth)
    items = [_value(rng, depth - 1) for _ in range(rng.randrange(4))]
    return "[" + ",".join(items * rng.choice((1, 1, 3))) + rng.choice(_BLANKS) + "]"


@contextmanager
def _limits(part_bytes):
    before = json_parts.PART_BYTES, json_fields.VALUE_MAX_BYTES, json_fields.BATCH_MAX
    json_parts.PART_BYTES = part_bytes
    json_fields.VALUE_MAX_BYTES, json_fields.BATCH_MAX = VALUE_MAX_BYTES, BATCH_MAX
    try:
        yield
    finally:
        json_parts.PART_BYTES, json_fields.VALUE_MAX_BYTES, json_fields.BATCH_MAX = before


def _scanned(pieces, part_bytes):
    with _limits(part_bytes):
        scanner = FIELDS.scanner()
        try:
            for piece in pieces:
                scanner.feed(piece)
            return scanner.end()
        except UnreadableError:
            return None


def our_fields(body):
    """Return the fields or None, after checking that they do not depend on the cuts."""
    with _limits(json_parts.PART_BYTES):
        try:
            whole = FIELDS.read(body)
        except UnreadableError:
            whole = None
    assert _scanned([body], 1 + len(body) % 13) == whole
    assert _scanned(pieces_of(body)[-1], 14 + len(body) % 50) == whole
    assert _scanned([body], 100 + len(body) % 100) == whole
    return whole


def check_body(body):
    """Check any bytes as a body, and return their fields or None."""
    ours = our_fields(body)
    try:
        expected = _by_the_rules(body)
    except (ValueError, RecursionError):
        assert ours is None
        return None
    if ours is None:
        # The rules below do not see how long a value was written, nor its escapes.
        assert _has_long_value(body) or _has_lone_surrogate(body)
        return None
    assert [{name: _parsed(raw) for name, raw in fields} for fields in ours] == expected
    usual = json.loads(body, parse_int=str)
    for fields, item in zip(ours, usual if isinstance(usual, list) else [usual], strict=True):
        for name, raw in fields:
            assert _looked_up(item, name) == json.loads(raw, parse_int=str)
    return ours


def _looked_up(value, name):
    name, _, in_each = name.partition(".*.")
    for key in name.split("."):
        value = value[key]
    if in_each:
        return [item[in_each] for item in value if isinstance(item, dict) and in_each in item]
    return value


def _parsed(text):
    """Return a value in which objects are tuples of pairs, and numbers are their texts."""

    def refuse(constant):
        raise ValueError(constant)

    return json.loads(
        text.decode(), object_pairs_hook=tuple, parse_constant=refuse, parse_int=str.encode,
        parse_float=str.encode,
    )  # fmt: skip


def _by_the_rules(body):
    top = _parsed(body)
    items = top if isinstance(top, list) else [top]
    if not 0 < len(items) <= BATCH_MAX or not all(isinstance(item, tuple) for item in items):
        raise ValueError("no objects")
    return [{name: value for name in NAMES for value in _at(item, name)} for item in items]


def _at(value, name):
    """Return a list with the value at a dotted path, or an empty list."""
    for step in name.split("."):
        if isinstance(value, str):
            raise ValueError("a string as a parent")  # noqa: TRY004 (the body is wrong, not a type)
        if step == "*":
            items = value if isinstance(value, list) else []
            key = name.partition(".*.")[2]
            found = [one for item in items if isinstance(item, tuple) for one in _at(item, key)]
            return [found] if found else []
        pairs = value if isinstance(value, tuple) else ()
        alike = [pair for pair in pairs if re.match(rf"(?i){step}(\0|\Z)", pair[0])]
        if not alike:
            return []
        if [key for key, _ in alike] != [step]:
            raise ValueError("an unclear key")
        value = alike[0][1]
    return [value]


def _has_long_value(body):
    try:
        items = FIELDS.read(body)
    except UnreadableError as error:
        return "longer than" in str(error) or "too deeply" in str(error)
    return any(len(raw) > VALUE_MAX_BYTES for fields in items for _, raw in fields)


def _has_lone_surrogate(body):
    text = json.dumps(_parsed(body), ensure_ascii=False, default=repr)
    return re.search("[\ud800-\udfff]", text) is not None
