"""The decoder and the encoder, compared with the `hpack` package and with libnghttp2."""

import random

import hpack
import pytest

from sidecar.gate.proxy.http2 import frames
from sidecar.gate.proxy.http2.frames import SessionError
from sidecar.gate.proxy.http2.hpack import Decoder, encode
from sidecar.runtime.config.sections import Limits
from tests.gate.proxy.http2.floods import LARGE_ENTRY, NEWEST_ENTRY
from tests.system.fuzz import http2, nghttp2
from tests.system.fuzz.mutate import blindly

pytestmark = pytest.mark.compiled


def decoder():
    return Decoder(Limits(), reads_requests=True)


def random_lines(draw):
    names = [b"accept", b"user-agent", b"www-authenticate", b"x-a", b"x-" + b"b" * 200]
    sizes = [0, 1, 20, 126, 127, 128, 255, 300]
    return [
        (draw.choice(names), draw.randbytes(draw.choice(sizes)).strip(b" \t")) for _ in range(40)
    ]


@pytest.mark.parametrize("seed", range(3))
def test_blocks_of_another_encoder_are_decoded_while_its_table_changes(seed):
    draw, encoder, ours = random.Random(seed), hpack.Encoder(), decoder()
    pool = random_lines(draw)
    for _ in range(400):
        if draw.random() < 0.02:
            encoder.header_table_size = draw.choice([0, 300, 4096])
        lines = draw.sample(pool[: draw.choice([3, 40])], draw.randint(1, 3))
        assert ours.decode(encoder.encode(lines, huffman=draw.random() < 0.5)).plain == lines


def test_another_decoder_reads_our_fields_as_never_indexed():
    lines = [*random_lines(random.Random(1)), (b"a", bytes(20_000))]
    decoded = hpack.Decoder().decode(b"".join(encode(*line) for line in lines), raw=True)
    assert decoded == lines
    assert not any(field.indexable for field in decoded)


def test_a_repeated_block_is_decoded_once_until_the_table_changes():
    ours = decoder()
    ours.decode(b"\x40\1a\1b")
    assert ours.decode(NEWEST_ENTRY) is ours.decode(NEWEST_ENTRY)
    ours.decode(b"\x40\1a\1c")
    assert ours.decode(NEWEST_ENTRY).plain == [(b"a", b"c")]


@pytest.mark.parametrize(
    ("name", "value", "is_kept"),
    [
        (b"authorization", b"a", False), (b"x-any", b"a", False), (b":path", b"/a?key=b", False),
        (b":authority", b"me:secret@a", False), (b":authority", b"a", True),
        (b":path", b"/a", True), (b"content-type", b"a", True), (b"content-length", b"1", True),
    ],
)  # fmt: skip
def test_a_block_that_can_spell_out_a_credential_is_not_kept(name, value, is_kept):
    ours, block = decoder(), encode(name, value) + encode(b"accept", b"a")
    assert (ours.decode(block) is ours.decode(block)) == is_kept


def test_blocks_that_always_differ_displace_no_kept_one():
    ours = decoder()
    head = ours.decode(encode(b"accept", b"a"))
    for number in range(30):
        ours.decode(encode(b"traceparent", b"%d" % number))
    assert ours.decode(encode(b"accept", b"a")) is head


def test_a_connection_cannot_read_the_table_of_another():
    first, second = decoder(), decoder()
    first.decode(b"\x40\1a\6secret")
    first.decode(NEWEST_ENTRY)
    with pytest.raises(SessionError, match="not in the table"):
        second.decode(NEWEST_ENTRY)


def test_the_rest_of_a_head_that_is_too_large_still_changes_the_table():
    ours = decoder()
    head = ours.decode(LARGE_ENTRY + NEWEST_ENTRY * 20 + b"\x40\1c\1d")
    assert head.is_too_large
    assert head.size <= ours.list_bytes
    assert ours.decode(NEWEST_ENTRY).plain == [(b"c", b"d")]


INVALID = {
    "index 0": b"\x80",
    "table too large": b"\x3f\xe2\x1f",
    "table size after a field": b"\x82\x20",
    "endless number": b"\xff" * 20,
    "short string": b"\0\5a",
    "padding with a zero": b"\0\1a\x81\0",
    "long padding": b"\0\1a\x81\xff",
    "EOS": b"\0\1a\x84\xff\xff\xff\xff",
}


@pytest.mark.parametrize("name", INVALID)
def test_an_invalid_block_is_a_compression_error(name):
    with pytest.raises(SessionError) as caught:
        decoder().decode(INVALID[name])
    assert caught.value.code == frames.COMPRESSION_ERROR


@pytest.mark.skipif(nghttp2.LIBRARY is None, reason="libnghttp2 is not installed")
def test_libnghttp2_reads_mutated_blocks_in_the_same_way():
    draw, seeds = random.Random(1), http2.table_seeds()
    inputs = [blindly(draw, draw.choice(seeds), http2.HPACK_WORDS) for _ in range(2000)]
    assert sum(http2.compare_decoders(one, nghttp2.Decoder()) for one in inputs) > 500
