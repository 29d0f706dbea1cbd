"""The CEL library, and the wire format of the expressions that it returns."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sidecar.core.rules.expression.value_types import INT_MAX, INT_MIN, STRING, map_of
from sidecar.policy.cel.library import ComplaintError, compile_text, to_nanoseconds
from sidecar.policy.cel.wire import Message, WireError, decode_text, decode_varints


def test_qualified_names_are_known() -> None:
    assert b"request.headers" in compile_text(
        "has(request.headers.a)", {"request.headers": map_of(STRING, STRING)}
    )


def test_a_refused_text_raises_an_error() -> None:
    with pytest.raises(ComplaintError, match="undeclared"):
        compile_text("x", {})


@pytest.mark.parametrize(
    ("kind", "text", "ns"),
    [
        ("duration", "1h1m1.5s", 3_661_500_000_000),
        ("duration", "-1ns", -1),
        ("duration", "9223372036.854775807s", INT_MAX),
        ("duration", "-9223372036.854775808s", INT_MIN),
        ("duration", "9223372036.854775808s", None),
        ("duration", "0.5ns", None),
        ("duration", "inf", None),
        ("duration", "", None),
        ("timestamp", "1970-01-01T00:00:00Z", 0),
        ("timestamp", "1969-12-31T23:59:59.999999999Z", -1),
        ("timestamp", "1970-01-01T01:00:00+01:00", 0),
        ("timestamp", "0001-01-01T00:00:00Z", -62_135_596_800_000_000_000),
        ("timestamp", "10000-01-01T00:00:00Z", None),
        ("timestamp", "2026-01-01", None),
    ],
)
def test_a_text_is_converted_to_nanoseconds_or_none(kind: str, text: str, ns: int | None) -> None:
    assert to_nanoseconds(kind, text) == ns


def test_fields_are_read_by_number() -> None:
    message = Message(bytes.fromhex("08 96 01 12 02 6869 12 00 1d 01000000 21 0200000000000000"))
    assert message.integer(1) == 150
    assert message.all_bytes(2) == [b"hi", b""]
    assert message.text(2) == ""
    assert message.bytes_of(3) == b"\1\0\0\0"
    assert message.has(4)
    assert not message.has(5)


def test_a_negative_number_has_ten_bytes() -> None:
    assert Message(b"\x08" + b"\xff" * 9 + b"\x01").signed(1) == -1


def test_absent_fields_are_empty() -> None:
    message = Message(b"")
    assert (message.integer(1), message.text(1), message.messages(1)) == (0, "", [])


@pytest.mark.parametrize(
    ("raw", "wrong"),
    [
        ("08", "too early"), ("12 05 00", "too early"), ("0b", "wire type 3"),
        ("08" + "ff" * 10 + "01", "64 bits"), ("08" + "ff" * 9 + "7f", "64 bits"),
    ],
)  # fmt: skip
def test_invalid_messages_are_refused(raw: str, wrong: str) -> None:
    with pytest.raises(WireError, match=wrong):
        Message(bytes.fromhex(raw))


def test_unexpected_fields_are_refused() -> None:
    message = Message(bytes.fromhex("08 01 12 00"))
    with pytest.raises(WireError):
        message.bytes_of(1)
    with pytest.raises(WireError):
        message.integer(2)
    with pytest.raises(WireError, match="unknown field 2"):
        message.only(1)
    with pytest.raises(WireError):
        decode_text(b"\xff")


@settings(deadline=None)
@given(st.binary(max_size=40))
def test_random_bytes_are_read_or_refused(raw: bytes) -> None:
    try:
        Message(raw)
        decode_varints(raw)
    except WireError:
        return
