"""Compares the readers of forms and of compressed bodies with the parsers that servers use.

Ours may call a body unreadable, but it must never find other values than they do. An input of the
check of forms is a Content-Type, a line feed and a body.
"""

import gzip
import logging
import sys
from contextlib import suppress

from starlette.datastructures import UploadFile
from starlette.exceptions import HTTPException
from starlette.formparsers import MultiPartException
from starlette.requests import Request

from sidecar.core.request.body.decompression import PIECE_MAX_BYTES, Decompressor
from sidecar.core.request.body.form_fields import FormScanner
from sidecar.core.request.body.problem import UnreadableError
from tests.system.fuzz.exchanges import pieces_of
from tests.system.fuzz.mutate import blindly

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

logging.getLogger("python_multipart").setLevel(logging.ERROR)

NAMES = {"model": b"model", "fallbacks": b"fallbacks", "a.b": b"a[b]"}
_TYPE = b"multipart/form-data; boundary=B7\n"
_PART = b"--B7\r\nContent-Disposition: form-data; name="
FORMS = (
    _TYPE + _PART + b'"model"\r\n\r\ntiny\r\n' + _PART + b'"file"; filename="a \\"b\\";.wav"\r\n'
    b"Content-Type: audio/wav\r\nContent-Length: 6\r\n\r\nR\r\n--B\r\n--B7--\r\n",
    b'multipart/form-data; charset=utf-8; boundary="B7"\n' + _PART + b"file; filename=a; "
    b"filename*=utf-8''a\r\n\r\n\r\n" + _PART + b"model\r\nContent-Type: text/plain; charset=utf-8"
    b"\r\nContent-Transfer-Encoding: 8bit\r\n\r\nb=69g\r\n--B7--",
    _TYPE + _PART + b'"a[b]"\r\n\r\n\xc3\xa4\r\n' + _PART + b'"fallbacks"\r\n\r\n\r\n--B7--\r\n',
)  # fmt: skip
_HEADERS = (
    b"Content-Type: text/plain; charset=utf-16", b"Content-Type: multipart/mixed; boundary=C",
    b"Content-Transfer-Encoding: quoted-printable", b"Content-Length: 4", b' ; name="model"',
    b'Content-Disposition: form-data; name="model"', b"Content-Type: text/plain", b"X:",
)  # fmt: skip
_PARAMETERS = (
    b'; name="model"', b"; name*=utf-8''model", b"; name*0=mo; name*1=del", b'; filename=""',
    b'; filename="a\\"', b"; filename*=utf-8''a", b"; filename=a,b", b"; boundary=C", b";",
)  # fmt: skip
FORM_WORDS = (
    b"\r\n", b"\n", b"\r", b"\r\n\r\n", b"--", b"B7", b"--B7", b"\r\n--B7\r\n", b"\r\n--B7--", b'"',
    b"\\", b" ", b"\t", b"=", b"%", b"*", b"\0", b"\xff", b"\xc2\x85", b"\xc2\xa0", b"model",
    b"_charset_", _PART + b'"model"\r\n\r\nbig\r\n', *_PARAMETERS,
    *(b"\r\n" + header for header in _HEADERS),
)  # fmt: skip

_TEXT = b'{"model": "tiny", "prompt": "' + b"hello " * 20 + b'"}'
_STREAM = zstd.ZstdCompressor()
COMPRESSED = (
    gzip.compress(_TEXT, mtime=0),
    gzip.compress(b"stored", 0, mtime=0),
    b"\x1f\x8b\x08\x1c" + bytes(6) + b"\2\0abname\0comment\0" + gzip.compress(_TEXT)[10:],
    zstd.compress(_TEXT),
    zstd.compress(_TEXT * 999, options={zstd.CompressionParameter.checksum_flag: 1}),
    _STREAM.compress(_TEXT, _STREAM.FLUSH_BLOCK) + _STREAM.compress(b"a" * 99, _STREAM.FLUSH_FRAME),
)
COMPRESSED_WORDS = (*COMPRESSED[1::2], b"\x50\x2a\x4d\x18\0\0\0\0", b"\0\0\0", b"\0\0\0\xff\xff")


def drawn_form(rng):
    """Return a form that is put together from usual and unusual pieces, and is then mutated."""

    def usually(usual, *others):
        return rng.choice(others) if rng.random() < 0.06 else usual

    def line_end():
        return usually(b"\r\n", b"\n", b"\r", b" \r\n", b"")

    boundary = usually(b"B7", b"-", b"--", b"a=b", b"B7--", b"name", b"B 7")
    quote = rng.choice((b"", b'"'))
    data = b"multipart/form-data; boundary=" + quote + boundary + quote + usually(b"", *_PARAMETERS)
    data += b"\n" + usually(b"", b"\r\n", b"{}\r\n")
    for name in rng.sample([*NAMES.values(), b"file", b"x"], rng.randint(1, 3)):
        quote = rng.choice((b"", b'"', b'"', b'"'))
        data += b"--" + boundary + line_end() + b"Content-Disposition: form-data; name=" + quote
        data += usually(name, b"model", b"Model", b"mo\\del", b"model ", b"%6dodel") + quote
        data += usually(b'; filename="a"' if name == b"file" else b"", *_PARAMETERS) + line_end()
        data += usually(b"", *(header + b"\r\n" for header in _HEADERS)) + line_end()
        data += b"".join(usually(b"v=41", *FORM_WORDS) for _ in range(rng.randrange(4)))
        data += line_end()
    data += b"--" + boundary + b"--" + line_end() + usually(b"", *FORM_WORDS)
    return blindly(rng, data, FORM_WORDS) if rng.random() < 0.4 else data


def our_fields(data):
    """Return the wanted fields as sorted pairs, or None. Any split must give the same result."""
    content_type, _, body = data.partition(b"\n")
    (result,) = {_scan(content_type, pieces) for pieces in pieces_of(body)}
    return result


def _scan(content_type, pieces):
    with suppress(UnreadableError):
        scanner = FormScanner(NAMES, content_type)
        for piece in pieces:
            scanner.feed(piece)
        return tuple(sorted((NAMES[name], value) for name, value in scanner.end()[0]))
    return None


def wanted(fields):
    """Return another parser's fields in the form of `our_fields`. A file has the value None."""
    pairs = [pair for pair in fields if pair[0] in NAMES.values()]
    return tuple(sorted(pairs, key=lambda pair: pair[0]))


def starlette_fields(data):
    """Return the wanted fields that a handler of Starlette gets, or None for a refusal."""
    content_type, _, body = data.partition(b"\n")

    async def receive():
        return {"type": "http.request", "body": body}

    async def read():
        scope = {"type": "http", "headers": [(b"content-type", content_type)]}
        async with Request(scope, receive).form() as form:
            return wanted(
                (name.encode(), None if isinstance(value, UploadFile) else value.encode())
                for name, value in form.multi_items()
            )

    try:
        read().send(None)  # small forms never wait, so no event loop is needed
    except StopIteration as result:
        return result.value
    except (HTTPException, MultiPartException):
        return None
    raise AssertionError("Starlette has waited for something")


def check_form(data: bytes) -> None:
    """Check that Starlette finds the same fields in each form that we read."""
    if (ours := our_fields(data)) is not None:
        assert starlette_fields(data) == ours


def our_content(data):
    """Return the decompressed bytes of each split that is readable."""
    contents = set()
    for pieces in pieces_of(data):
        with suppress(UnreadableError):
            decompressor = Decompressor(b"gzip" if data.startswith(b"\x1f") else b"zstd")
            results = [result for piece in pieces for result in decompressor.feed(piece)]
            decompressor.end()
            assert all(len(result) <= PIECE_MAX_BYTES for result in results)
            contents.add(b"".join(results))
    return contents


def check_compressed(data: bytes) -> None:
    """Check that Python's own functions, which read all members and frames, give the same."""
    for content in our_content(data):
        assert content == (gzip if data.startswith(b"\x1f") else zstd).decompress(data)
