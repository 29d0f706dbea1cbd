"""Large JSON bodies need little memory. `make time-limits` checks their time."""

import tracemalloc

import pytest

from benchmarks.body_reading import large_bodies
from sidecar.core.request.body import json_parts
from sidecar.core.request.body.json_fields import JsonFields
from sidecar.core.request.body.json_parts import PART_BYTES
from sidecar.core.request.body.problem import UnreadableError

MIB = 1024 * 1024
FIELDS = JsonFields(["model", "params.name"])
FOUND = ((("model", b'"m"'),),)
LATE = b'1],"n":{"model":1,"a":{"model":2},"model":4,"b":{"model":3}},"model":"m"}'


def scanned(body, size=PART_BYTES):
    scanner = FIELDS.scanner()
    try:
        for begin in range(0, len(body), size):
            scanner.feed(body[begin : begin + size])
        return scanner.end()
    except UnreadableError:
        return None


slow_to_parse = pytest.mark.parametrize(
    ("before", "unit", "after", "fields"),
    [
        (b'{"model":"m","a":', b"[", b"}", None),
        (b"", b'{"model":', b"", None),
        (b'{"model":"m","a":', b'{"a":', b"", None),
        (b'{"model":"m"', b',"model":"m"', b"}", None),
        (b'{"a":"', b'"model" ', b"}", None),
        (b'{"a":', b"1 ", b"}", None),
        (b'{"model":"m"}', b",", b"", None),
        (b'{"a":[', b'{"model":1},', LATE, FOUND),
        (b'{"a":[', b"[[[[[]]]]],", LATE, FOUND),
        (b'{"a":[', b"{},", LATE, FOUND),
        (b'{"a":[', b'"",', LATE, FOUND),
        (b'{"a":[', b"1", b"," + LATE, FOUND),
        (b'{"a":[-0.', b"1", b"e9," + LATE, FOUND),
        (b'{"a":["', b"\\u006d", b'",' + LATE, FOUND),
        (b'{"a":["', b"\\ud83d\\ude00a", b'",' + LATE, FOUND),
        (b'{"a":["', b"\\\\", b'",' + LATE, FOUND),
        (b'{"a":["', b'\\"model', b'",' + LATE, FOUND),
        (b"{", b'"a":1,', LATE[3:], None),
        (b'{"model"', b" ", b':"m"}', FOUND),
        (b'{"model":"m"}', b" ", b"", FOUND),
    ],
    ids=lambda value: value[:16].decode() if isinstance(value, bytes) else "",
)


@slow_to_parse
def test_a_mebibyte_that_is_slow_to_parse_gives_the_right_fields(before, unit, after, fields):
    body = before + unit * (MIB // len(unit)) + after
    assert scanned(body) == fields


@pytest.mark.parametrize(
    ("before", "unit", "after"),
    [
        (b'{"a":[{"url":"', b"iVBORw0K", b'"}]'),
        (b'{"a":[', b'{"role":"user","content":"Is it \\"true\\"?"},', b"{}]"),
        (b'{"params":{"arguments":[', b'{"a":1},', b"{}]}"),
        (b'{"a":"', "漢字\\n".encode(), b'"'),
        (b'{"a":', b"1", b""),
        (b'{"a":1', b" ", b""),
        (b'{"', b"a", b'":1'),
    ],
    ids=["image", "chat", "arguments", "text", "number", "blanks", "key"],
)
@pytest.mark.parametrize("size", [PART_BYTES - 7, 8 * MIB])
def test_a_large_body_needs_little_memory(before, unit, after, size):
    body = before + unit * (3 * MIB // len(unit)) + after + b',"model":"m"}'
    tracemalloc.start()
    try:
        assert scanned(body, size) == FOUND
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 2 * MIB


def test_most_parts_of_usual_bodies_end_where_they_are_guessed_to(monkeypatch):
    searches, search = [], json_parts._last_comma
    monkeypatch.setattr(json_parts, "_last_comma", lambda text: searches.append(1) or search(text))
    for name, body in large_bodies(2 * MIB).items():
        searches.clear()
        assert scanned(body) == FOUND
        assert 0 < len(searches) < len(body) / PART_BYTES / 4, name


@pytest.mark.parametrize("rest", [b",1]}", b"]},1", b"]}{},1"])
def test_a_part_does_not_end_at_a_comma_that_follows_no_item(rest):
    assert scanned((b'{"a":[' + rest).ljust(PART_BYTES)) is None


def test_later_parts_do_not_read_the_items_of_a_list_again(monkeypatch):
    sizes, text = [], json_parts.JsonParts.text
    monkeypatch.setattr(
        json_parts.JsonParts, "text", lambda parts: sizes.append(len(parts._start)) or text(parts)
    )
    body = b'{"tools":[%b{"model":1}],"a":[%b1]}' % (b"{}," * 1000, b"1," * PART_BYTES)
    assert JsonFields(["tools.*.model"]).read(body) == ((("tools.*.model", b"[1]"),),)
    assert sizes[0] < 100
