"""Which compressed bodies are read, and the limits that stop a bomb."""

import gzip
import random
import subprocess
import sys

import pytest

from sidecar.core.request.body import decompression
from sidecar.core.request.body.decompression import (
    ALLOWANCE_BYTES,
    PIECE_MAX_BYTES,
    RATIO_MAX,
    Decompressor,
)
from sidecar.core.request.body.problem import UnreadableError

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

MIB = 1024 * 1024
TEXT = b'{"model": "tiny", "prompt": "%b"}' % (b"hello " * 50)
COMPRESS = {b"gzip": lambda data: gzip.compress(data, 1), b"zstd": zstd.compress}
each_coding = pytest.mark.parametrize("coding", COMPRESS)


def read(coding, body, size=65536):
    decompressor = Decompressor(coding)
    pieces = [
        piece for at in range(0, len(body), size) for piece in decompressor.feed(body[at:][:size])
    ]
    decompressor.end()
    assert all(0 < len(piece) <= PIECE_MAX_BYTES for piece in pieces)
    return b"".join(pieces)


def streamed(data, window_log):
    """Return a frame that does not state its size, so that it keeps the window it was given."""
    compressor = zstd.ZstdCompressor(options={zstd.CompressionParameter.window_log: window_log})
    return compressor.compress(data) + compressor.flush()


@each_coding
@pytest.mark.parametrize("size", [1, 7, 65536])
@pytest.mark.parametrize("text", [b"", TEXT, b"a" * 65536, b"ab" * 100_000], ids=len)
def test_a_body_is_read_however_it_is_split(coding, size, text):
    assert read(coding.upper(), COMPRESS[coding](text), size) == text


def test_other_names_of_codings_are_understood():
    assert read(b"x-gzip", gzip.compress(TEXT)) == TEXT
    assert read(b"Identity", TEXT * 1000, MIB) == TEXT * 1000


@pytest.mark.parametrize("coding", [b"br", b"deflate", b"gzip, gzip", b"identity,gzip", b"gzip;q"])
def test_other_codings_are_refused(coding):
    with pytest.raises(UnreadableError, match="other than gzip or zstd"):
        Decompressor(coding)


@each_coding
@pytest.mark.parametrize("size", [1, 65536])
def test_anything_after_the_stream_is_refused(coding, size):
    body = COMPRESS[coding](TEXT)
    for more in (b"\0", body, COMPRESS[coding](b"")):
        with pytest.raises(UnreadableError, match="data after the end"):
            read(coding, body + more, size)


@each_coding
def test_a_body_that_is_cut_short_or_not_compressed_is_refused(coding):
    body = COMPRESS[coding](TEXT)
    for length in range(len(body)):
        with pytest.raises(UnreadableError, match="ends before"):
            read(coding, body[:length])
    with pytest.raises(UnreadableError, match=coding.decode()):
        read(coding, TEXT)


def test_a_wrong_checksum_is_refused():
    with pytest.raises(UnreadableError, match="not valid gzip"):
        read(b"gzip", gzip.compress(TEXT)[:-8] + bytes(8))


@pytest.mark.parametrize("rest", [b"", zstd.compress(TEXT)], ids=len)
def test_a_skippable_frame_is_refused(rest):
    with pytest.raises(UnreadableError, match="does not begin with a zstd frame"):
        read(b"zstd", b"\x50\x2a\x4d\x18\x01\0\0\0x" + rest, 1)


def test_a_window_of_8_mib_is_the_largest():
    assert read(b"zstd", streamed(TEXT, 23)) == TEXT
    with pytest.raises(UnreadableError, match="window of more than 8 MiB"):
        read(b"zstd", streamed(TEXT, 24))


def test_a_frame_that_needs_a_dictionary_is_refused():
    body = zstd.compress(TEXT, zstd_dict=zstd.ZstdDict(TEXT, is_raw=True).as_prefix)
    with pytest.raises(UnreadableError, match="dictionary"):
        read(b"zstd", body)


@each_coding
def test_a_bomb_is_stopped_early_even_after_input_that_did_not_grow(coding):
    start = random.Random(1).randbytes(MIB // 2)
    body = COMPRESS[coding](start + bytes(16 * MIB))
    decompressor, total = Decompressor(coding), 0
    with pytest.raises(UnreadableError, match="grows more than"):
        for at in range(0, len(body), 4096):
            for piece in decompressor.feed(body[at : at + 4096]):
                total += len(piece)
    assert total < len(start) + ALLOWANCE_BYTES + RATIO_MAX * 32768


@each_coding
def test_a_large_prompt_that_compresses_well_passes_up_to_the_total(coding, monkeypatch):
    draw = random.Random(1)
    text = b"".join(draw.randbytes(16).hex().encode() * 32 for _ in range(8192))
    body = COMPRESS[coding](text)
    assert len(text) > max(ALLOWANCE_BYTES, 20 * len(body))
    monkeypatch.setattr(decompression, "TOTAL_MAX_BYTES", 8 * MIB)
    assert read(coding, body) == text
    monkeypatch.setattr(decompression, "TOTAL_MAX_BYTES", 7 * MIB)
    with pytest.raises(UnreadableError, match="more than 7 MiB"):
        read(coding, body)


def test_clients_that_stall_share_one_limit_for_their_windows():
    body = streamed(bytes(4 * MIB), 23)

    def stalled():
        decompressor = Decompressor(b"zstd")
        sum(map(len, decompressor.feed(body[:-1])))
        return decompressor

    waiting = [stalled() for _ in range(16)]
    with pytest.raises(UnreadableError, match="too many large zstd bodies"):
        stalled()
    assert read(b"zstd", zstd.compress(TEXT)) == TEXT  # it is only one piece, so it holds nothing
    waiting.pop()
    stalled()


def test_the_zstd_library_is_not_loaded_before_it_is_needed():
    program = (
        f"import sys, {decompression.__name__} as module; module.Decompressor(b'gzip');"
        "sys.exit(any('zstd' in name for name in sys.modules))"
    )
    subprocess.run([sys.executable, "-c", program], check=True, timeout=60)
