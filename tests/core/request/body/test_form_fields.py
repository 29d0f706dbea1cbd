"""Which forms are read, and which are refused because servers could read them differently."""

import tracemalloc

import pytest

from sidecar.core.request.body.form_fields import PARTS_MAX, VALUE_MAX_BYTES, FormScanner
from sidecar.core.request.body.problem import UnreadableError

TYPE = b"multipart/form-data; boundary=XyZ"
NAMES = ("model", "fallbacks", "api_base", "a.b")
TINY = {"model": b"tiny"}


def part(name=b'"model"', value=b"tiny", *headers):
    lines = (b"--XyZ", b"Content-Disposition: form-data; name=" + name, *headers, b"", value, b"")
    return b"\r\n".join(lines)


def form(*parts):
    return b"".join(parts) + b"--XyZ--\r\n"


def file(parameters=b'filename="a.wav"', content=b"RIFF\0\xff\r\n--Xy\r\n", *headers):
    return part(b'"file"; ' + parameters, content, *headers)


def scan(body, content_type, size):
    try:
        scanner = FormScanner(NAMES, content_type)
        for at in range(0, len(body), size):
            scanner.feed(body[at : at + size])
        (fields,) = scanner.end()
    except UnreadableError as error:
        return str(error)
    return dict(fields)


def read(body, content_type=TYPE):
    """Return the fields or the error, which must not depend on how the body is split."""
    whole, *others = (scan(body, content_type, size) for size in (1 << 20, 1, 2, 7))
    assert others == [whole] * 3
    return whole


@pytest.mark.parametrize(
    "body",
    [
        form(part()),
        form(part())[:-2],
        form(part(), file()),
        form(file(), part()),
        form(file(content=b""), part(b'"prompt"', b""), part()),
        form(part(b'"image[]"'), part(b'"image[]"'), part(b'"image%5B%5D"'), part()),
        form(part(b'"model_id"'), part(b'"extra[model]"'), part(b'"a[c]"'), part()),
        form(part('"größe"'.encode()), part('"名前"'.encode()), part()),
        form(part(b"model", b"tiny", b"Content-Type: text/plain; charset=utf-8")),
        form(part(b'"model"', b"tiny", b"Content-Length: 4")),
        form(part(b'"model"', b"tiny", b'content-type: text/plain;charset="UTF-8"')),
        form(part(b'"model"', b"tiny", b"Content-Type: text/plain; charset=ISO-8859-1")),
        form(part(b'"model"', b"tiny", b"Content-Transfer-Encoding: 8bit")),
        form(file(b"filename=a.wav; filename*=utf-8''a.wav"), part()),
        form(file(b"filename=\"=?utf-8?B?w6Q=?=\"; filename*=utf-8''%C3%A4"), part()),
        form(file(rb'filename="a \"b\"; c\\.wav"'), part()),
        form(file('filename="%22grüße%22; 音.wav"'.encode()), part()),
        form(file(b'filename="surname=x.wav"'), part()),
        form(file(b'filename=""', b"\xff", b"Content-Transfer-Encoding: binary"), part()),
    ],
)
def test_what_clients_send_is_read(body):
    assert read(body) == TINY


@pytest.mark.parametrize(
    "parameters",
    [
        b";boundary=XyZ",
        b'; boundary="XyZ"',
        b";charset=UTF-8;boundary=XyZ",
        b"; boundary=XyZ; charset=ISO-8859-1",
    ],
)
def test_the_content_types_of_clients_are_read(parameters):
    assert read(form(part()), b"multipart/form-data" + parameters) == TINY


def test_each_wanted_field_is_returned_under_its_dotted_name():
    body = form(part(b'"a[b]"', "ä\r\n".encode()), part(b"fallbacks", b""), part())
    assert read(body) == {"a.b": "ä\r\n".encode(), "fallbacks": b"", "model": b"tiny"}
    assert read(form(file())) == read(form()) == {}


@pytest.mark.parametrize(
    "content_type",
    [
        b"multipart/form-data",
        b"multipart/form-data; boundary=",
        b"multipart/mixed; boundary=XyZ",
        b"Multipart/Form-Data; boundary=XyZ",
        TYPE + b"; boundary=other",
        TYPE + b"; boundary*=utf-8''other",
        TYPE + b", application/json",
        TYPE + b"; charset=utf-16",
        TYPE + b"x" * 68,
        b'multipart/form-data; x="; boundary=other;"; boundary=XyZ',
        b'multipart/form-data; boundary="X\\yZ"',
        b'multipart/form-data; boundary="XyZ "',
        b'multipart/form-data; boundary="XyZ,a"',
        b'multipart/form-data; boundary="boundary=XyZ"',
        b"multipart/form-data; boundary =XyZ",
    ],
)
def test_a_doubtful_content_type_is_refused(content_type):
    assert "Content-Type" in read(form(part()), content_type)


OTHER = part(value=b"big")


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (b'{"model": "big"}\r\n' + form(part()), "does not begin"),
        (b"\r\n" + form(part()), "does not begin"),
        (form(part()) + form(OTHER), "after its closing"),
        (form(part()) + b"\r\n", "after its closing"),
        (form(part())[:-2] + b" \r\n", "after its closing"),
        (b"", "ends before"),
        (part(), "ends before"),
        (form(part())[:-1], "ends before"),
        (form(part())[:-3], "ends before"),
        (form(part(), file(content=b"x\n" + OTHER)), "no part ends"),
        (form(part(), file(content=b"x\r" + OTHER)), "no part ends"),
        (form(part(), file(content=b"xx" + OTHER)), "no part ends"),
        (form(part(), file(content=OTHER)), "no part ends"),
        (form(part(), file(b'filename="--XyZ"')), "no part ends"),
        (form(part(), OTHER.replace(b"XyZ", b"XyZ ")), "not followed by"),
        (form(part(), OTHER.replace(b"XyZ", b"XyZa")), "not followed by"),
        (form(part(), OTHER.replace(b"XyZ\r", b"XyZ")), "not followed by"),
        (form(part(b'"x"', b"", b"A: b\n\nc")), "different ways"),
        (form(part(b'"x"', b"", b"A: b\rc")), "different ways"),
        (form(part(b'"x"', b"", b" folded: a")), "different ways"),
        (form(part(b'"x"', b"", b"A : b")), "different ways"),
        (form(part(b'"x"', b"", b"A: b", b"a: c")), "different ways"),
        (form(part(b'"x"', b"", b"X-Content-Disposition: b")), "different ways"),
        (form(part(b'"x"', b"", b'Content-Type: text/plain; name="model"')), "different ways"),
        (form(part(b'"x"; name="model"')), "different ways"),
        (form(part(b"\"x\"; name*=utf-8''model")), "different ways"),
        (form(file(b'filename="; name=model; "')), "different ways"),
        (form(b"--XyZ\r\nA: b\r\n\r\n\r\n"), "no Content-Disposition"),
        (form(part().replace(b"form-data", b"attachment")), "no Content-Disposition"),
        (form(part().replace(b"name=", b"name*=")), "no Content-Disposition"),
        (form(part(rb'"mo\del"')), "no Content-Disposition"),
        (form(part(b"'model'")), "no Content-Disposition"),
        (form(part(b'"model')), "no Content-Disposition"),
        (form(part(b'"mo"del')), "no Content-Disposition"),
        (form(part(b'"model;x"')), "no Content-Disposition"),
        (form(part(b'"=?utf-8?Q?model?="')), "no Content-Disposition"),
        (form(part(b'"x"', b"", b"Content-Type: Multipart/mixed; boundary=b")), "itself"),
        (form(part(b'"x"', b"", b"Content-Length: 70"), part()), "wrong Content-Length"),
        (form(part(b'"_charset_"', b"utf-16"), part()), "_charset_"),
        (form(part(), part()), "twice"),
        (form(part(b'"model"; filename=""')), "is a file"),
        (form(part(b"model", b"a", b"Content-Type: application/octet-stream")), "is a file"),
        (form(part(b"model", b"a", b"Content-Type: text/plain; charset=utf-7")), "plain text"),
        (form(part(b"model", b"a", b"Content-Transfer-Encoding: base64")), "is encoded"),
        (form(part(b"x", b"=", b"Content-Transfer-Encoding: quoted-printable")), "is encoded"),
        (form(part(b"model", b"a", b"Content-Encoding: gzip")), "plain text"),
        (form(part(b"model", b"\xc3\xa4", b"Content-Transfer-Encoding: 7bit")), "plain text"),
        (form(part(b"model", b"\xc3\xa4", b"Content-Type: text/plain;charset=us-ascii")), "plain"),
        (form(part(value=b"\xe4")), "plain text"),
        (form(part(b'"x"', b"", *(b"A%d: b" % n for n in range(8)))), "more than 8 headers"),
        (form(part(b'"x"', b"", b"A: " + b"b" * 4096)), "bytes of headers"),
        (form(part(value=b"x" * (VALUE_MAX_BYTES + 1))), "more than 4096 bytes"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_form_that_servers_could_read_differently_is_refused(body, cause):
    assert cause in read(body)


def test_a_value_beyond_ascii_is_refused_if_the_form_names_another_charset():
    body = form(part(value="ä".encode()))
    assert "plain text" in read(body, TYPE + b"; charset=iso-8859-1")


@pytest.mark.parametrize(
    "name",
    [
        *("Model", " model", "model ", "[model]", "model[]", "model.x", "%6dodel", "model%00x"),
        *("fallbacks[]", "fallbacks[0]", "fallbacks[0][model]", "fallbacks%5B%5D"),
        *("fallbac\u212as", "fallback\u017f", "ap\u0131_base", "\uff4dodel"),
        *("api.base", "api base", "a", "a.b", "a[B]", "a[0][b]", "a[b][]"),
    ],
)
def test_another_spelling_of_a_wanted_name_is_refused(name):
    assert "some servers take for" in read(form(part(b'"%b"' % name.encode())))


def test_a_form_at_the_limits_is_read_and_one_more_part_is_refused():
    value = b"x" * VALUE_MAX_BYTES
    parts = [part(b"x")] * (PARTS_MAX - 1) + [part(value=value)]
    assert scan(form(*parts), TYPE, 1000) == {"model": value}
    with pytest.raises(UnreadableError, match="more than 1000 parts"):
        FormScanner(NAMES, TYPE).feed(b"".join(parts) + part(b"x"))


def test_an_upload_is_not_kept_in_memory():
    scanner = FormScanner(NAMES, TYPE)
    piece = b"\r\n--Xy.." * 8192
    scanner.feed(file()[:-2])
    tracemalloc.start()
    try:
        for _ in range(64):
            scanner.feed(piece)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    scanner.feed(b"\r\n" + form(part()))
    assert scanner.end() == ((("model", b"tiny"),),)
    assert peak < 4 * len(piece)
