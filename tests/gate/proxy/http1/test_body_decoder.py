"""Decoders of message bodies."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.reason import ProtocolError, Reason
from sidecar.gate.proxy.http1.body_decoder import (
    NOTHING,
    BodyLimits,
    ChunkedDecoder,
    CloseDelimitedDecoder,
    ContentLengthDecoder,
    FailedBodyDecoder,
    choose_decoder,
)

BOUNDS = BodyLimits(64, 4096)


def read(body: ChunkedDecoder, pieces: list[bytes]) -> tuple[bytes, bytes, bool]:
    """Return the payload, the bytes that were left, and whether the body was complete."""
    payload, left, done = b"", b"", False
    for piece in pieces:
        if done:
            left += piece
            continue
        got, taken, done = body.feed(piece, 0)
        payload += got
        left += piece[taken:]
    return payload, left, done


def cut(data: bytes, at: list[int]) -> list[bytes]:
    edges = [0, *sorted({index % (len(data) + 1) for index in at}), len(data)]
    return [data[a:b] for a, b in pairwise(edges)]


def outcome(pieces: list[bytes]) -> tuple[bytes, bytes, bool] | Reason:
    try:
        return read(ChunkedDecoder(BOUNDS), pieces)
    except ProtocolError as error:
        return error.reason


@given(st.lists(st.binary(min_size=1, max_size=50)), st.lists(st.integers(0, 10_000)))
def test_a_chunked_body_is_decoded_to_its_payload(chunks: list[bytes], at: list[int]) -> None:
    data = b"".join(b"%x;e\r\n%b\r\n" % (len(chunk), chunk) for chunk in chunks)
    pieces = cut(data + b"0\r\nT: x\r\n\r\nnext", at)
    payload, left, done = read(ChunkedDecoder(BOUNDS), pieces)
    assert (payload, left, done) == (b"".join(chunks), b"next", True) or len(chunks) * 2 > 1024


@given(st.text("0123af;x\r\n :T", max_size=60), st.lists(st.integers(0, 100)))
def test_the_result_does_not_depend_on_how_a_body_was_split(text: str, at: list[int]) -> None:
    data = text.encode() + b"0\r\n\r\n"
    one, many = outcome([data]), outcome(cut(data, at))
    assert one == many or (isinstance(one, tuple) and isinstance(many, tuple) and not one[2])


PLAIN = [
    b"1\r\na\r\n",
    b"a\r\n0123456789\r\n",
    b"2\r\n\r\n\r\n",
    b"01\r\na\r\n",
    b"2\r\na\r\n",
    b"0\r\n",
    b"1\r\naXX",
]


@given(st.lists(st.sampled_from(PLAIN), max_size=8), st.integers(0, 12))
def test_the_shortcut_for_single_chunks_gives_the_same_result(
    chunks: list[bytes], most: int
) -> None:
    def ended(pieces: list[bytes]) -> tuple[bytes, bytes, bool] | Reason:
        try:
            return read(ChunkedDecoder(BodyLimits(64, 4096, most)), pieces)
        except ProtocolError as error:
            return error.reason

    whole = b"".join(chunks)
    assert ended(chunks) == ended([whole[i : i + 1] for i in range(len(whole))])


@given(st.binary(max_size=200))
def test_any_bytes_give_a_body_or_a_protocol_error(data: bytes) -> None:
    outcome([data])


def test_a_body_over_the_limit_is_refused_at_its_chunk_size() -> None:
    with pytest.raises(ProtocolError) as caught:
        ChunkedDecoder(BodyLimits(64, 4096, 10)).feed(b"b\r\n", 0)
    assert caught.value.reason is Reason.REQUEST_BODY_TOO_LARGE


def test_a_body_with_a_length_ends_at_that_length() -> None:
    body = ContentLengthDecoder(3)
    assert body.feed(b"..ab", 2) == (b"ab", 4, False)
    assert body.feed(b"cd", 0) == (b"c", 1, True)


def test_other_bodies() -> None:
    assert NOTHING.feed(b"abc", 1) == (b"", 1, True)
    assert CloseDelimitedDecoder().feed(b"abc", 1) == (b"bc", 3, False)
    with pytest.raises(ProtocolError):
        FailedBodyDecoder().feed(b"\r\n", 0)


def test_the_decoder_follows_from_the_framing_headers() -> None:
    assert isinstance(choose_decoder(0, BOUNDS, chunked=False), ContentLengthDecoder)
    assert isinstance(choose_decoder(None, BOUNDS, chunked=True), ChunkedDecoder)
    assert choose_decoder(None, BOUNDS, chunked=False) is NOTHING


def test_tiny_chunks_are_decoded_completely_in_several_turns() -> None:
    data = b"1\r\na\r\n" * 1000 + b"0\r\n\r\nnext"
    body = ChunkedDecoder(BodyLimits(64, 4096, turn_lines=10))
    payload, start, turns, done = b"", 0, 0, False
    while not done:
        piece, start, done = body.feed(data, start)
        assert len(piece) <= 5
        payload += piece
        turns += 1
    assert (payload, data[start:]) == (b"a" * 1000, b"next")
    assert turns == 201  # 2,002 lines, ten in each turn
