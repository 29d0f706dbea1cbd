"""Checks for the decoders of HTTP/2: header blocks, request heads, and both sides of a session."""

from contextlib import suppress
from dataclasses import replace

import hpack

from sidecar.core.reason import ProtocolError
from sidecar.core.rules.routes import UpstreamAddress
from sidecar.gate.proxy.http1 import serializer
from sidecar.gate.proxy.http1.request_parser import RequestParser, find_head
from sidecar.gate.proxy.http1.response_parser import ResponseParser
from sidecar.gate.proxy.http2 import frames, heads
from sidecar.gate.proxy.http2.fields import REQUEST, Field, Head
from sidecar.gate.proxy.http2.frames import SessionError
from sidecar.gate.proxy.http2.hpack import Decoder
from sidecar.gate.proxy.http2.memory_budget import MemoryBudget
from sidecar.gate.proxy.http2.session import Listener, Owner, Session
from sidecar.runtime.config.sections import Limits
from tests.gate.proxy.http2 import raw_frames as raw
from tests.system.fuzz import nghttp2

LIMITS = Limits()
PARSER = RequestParser(LIMITS)
ADDRESS = UpstreamAddress("service", "127.0.0.1", 1)
NEXT_BLOCK = b"\xfe\xfd"  # separates the blocks of a connection in an input
NEXT_TEXT = b"|"  # separates names and values in an input

HPACK_WORDS = (
    NEXT_BLOCK, b"\xbe", b"\xbf", b"\x20", b"\x3f\x21", b"\x3f\xe1\x1f", b"\x40\1a\1b", b"\x7e\0",
    b"\x10", b"\xff\xff\xff", b"\x7f\x80\0", b"\x81\x1f",
)  # fmt: skip
HEAD_WORDS = (
    NEXT_TEXT, b"|host|a", b"|cookie|a=b", b"|content-length|", b"|te|trailers", b"|:authority|",
    b"|transfer-encoding|chunked", b"|expect|100-continue", b"|:protocol|", b"CONNECT", b"GET",
)  # fmt: skip
FRAME_WORDS = (
    raw.PING, raw.reset(1), raw.data(1, end=True), raw.data(3, b"abc"), raw.window_update(0, 1),
    raw.window_update(1, 3), raw.settings(frames.INITIAL_WINDOW_SIZE, 1), raw.headers(5),
    raw.headers(3, raw.OK), raw.headers(1, b"", end=True), raw.frame(frames.GOAWAY, 0, 0, bytes(8)),
    b"\x7f\xff\xff\xff",
)  # fmt: skip
HEAD_SEEDS = (
    b":method|POST|:scheme|http|:path|/a?b|:authority|a:1|content-length|5|cookie|a|cookie|b",
    b":method|GET|:scheme|https|:path|/|host|a|x_y|z|proxy-a|b|x-epochgate-test|bench",
    b":method|POST|:scheme|http|:path|/a.B/C|:authority|a|content-type|application/grpc",
)


def table_seeds():
    lines = [(b"accept", b"text/plain"), (b"x-a", b"b\xff"), (b"x-a", b"c" * 70)]
    seeds = []
    for is_coded in (True, False):
        encoder = hpack.Encoder()
        made = [encoder.encode(raw.request_fields(*lines), huffman=is_coded) for _ in range(3)]
        encoder.header_table_size = 150
        seeds.append(NEXT_BLOCK.join([*made, encoder.encode(lines), encoder.encode(lines)]))
    return seeds


class PythonDecoder:
    def __init__(self):
        self._decoder = hpack.Decoder(max_header_list_size=1 << 30)

    def decode(self, encoded):
        with suppress(hpack.HPACKError):
            return self._decoder.decode(encoded, raw=True)
        return None


def _content(head):
    return [
        getattr(head, name) for name in ("shape", "method", "target", "plain", "removed", "size")
    ]


def compare_decoders(data, theirs):
    """Check that both decoders accept the same blocks with the same fields; return how many."""
    ours, count = Decoder(replace(LIMITS, head_bytes=1 << 24), reads_requests=True), 0
    names = PARSER._names
    for encoded in data.split(NEXT_BLOCK):
        expected = theirs.decode(encoded)
        try:
            head = ours.decode(encoded)
        except SessionError as error:
            # Decoders may choose how many bytes a number can have.
            assert expected is None or "too long" in error.detail
            break
        if expected is None:
            # libnghttp2 permits only two changes of the table size in a row.
            assert isinstance(theirs, nghttp2.Decoder)
            assert PythonDecoder().decode(encoded[:3]) == []
            break
        assert _content(head) == _content(Head([Field(*line, names) for line in expected]))
        count += 1
    return count


def check_tables(data):
    compare_decoders(data, PythonDecoder())
    if nghttp2.LIBRARY is not None:
        compare_decoders(data, nghttp2.Decoder())


def check_forwarded(head, *, ends):
    """Check that a service of either protocol reads an accepted head as the gate does."""
    try:
        request = heads.RequestReader(LIMITS).read(head, ends=ends)
    except ProtocolError:
        return None
    text = serializer.request_head(request, b"", ADDRESS)
    assert find_head(text, 0, LIMITS) == (0, len(text))
    encoded = heads.request_block(request, b"", ADDRESS, b"http")
    again = Decoder(LIMITS, reads_requests=True).decode(encoded)
    assert again.shape == REQUEST
    for other in (PARSER.parse(text), heads.RequestReader(LIMITS).read(again, ends=ends)):
        assert (other.head.method, other.head.target) == (head.method, head.target)
        assert sorted(other.head.headers) == sorted(request.head.headers)
        assert (other.length, other.chunked) == (request.length, request.chunked)
    for name, _ in request.head.headers:
        assert not name.replace(b"_", b"-").startswith(b"x-epochgate-")
    return request


def check_head(data):
    texts = data.split(NEXT_TEXT)
    encoded = raw.literals(zip(texts[::2], texts[1::2], strict=False))
    head = Decoder(LIMITS, reads_requests=True).decode(encoded)
    return check_forwarded(head, ends=len(data) % 2 == 0) if head.shape == REQUEST else None


class Echo(Listener):
    """Sends payload back, and checks the order of the events and the length of the body."""

    def __init__(self, *, is_client):
        self.is_client, self.has_head, self.has_ended, self.left = is_client, False, False, None

    def on_head(self, stream, head):
        assert not self.has_head
        assert not self.has_ended
        self.has_head, self.has_ended = True, stream.has_received_all
        if self.is_client:
            with suppress(ProtocolError):
                response = heads.read_response(head, b"POST", LIMITS)
                text = serializer.response_head(response, b"", b"")
                assert ResponseParser(LIMITS).parse(text, b"POST").headers == response.headers
                self.left = 0 if response.bodiless else response.length
        elif request := check_forwarded(head, ends=self.has_ended):
            self.left = None if request.chunked else request.length or 0
            stream.send_head(raw.OK, end=self.has_ended)
        else:
            stream.close(frames.NO_ERROR)
        assert not (self.has_ended and self.left)

    def on_data(self, stream, data):
        assert self.has_head
        assert not self.has_ended
        self.has_ended = stream.has_received_all
        if self.left is not None:
            self.left -= len(data)
            assert self.left == 0 if self.has_ended else self.left >= 0
        stream.consume(stream.send_data(data, end=self.has_ended))

    def on_trailers(self, stream, trailers):
        assert self.has_head
        assert not self.has_ended
        assert not self.left
        self.has_ended = True
        stream.send_trailers(heads.trailer_block(heads.trailer_lines(trailers)))

    def on_reset(self, stream, code):
        self.has_ended = True

    def on_sent(self, stream, size):
        stream.consume(size)


class EchoOwner(Owner):
    def accept(self):
        return Echo(is_client=False)


def check_session(data):
    """The first byte chooses the side, the size of the reads, and when a drain begins."""
    choice, data = data[0] if data else 0, data[1:]
    is_client, budget = bool(choice & 1), MemoryBudget(64 * raw.KIB)
    session = Session(None if is_client else EchoOwner(), replace(LIMITS, streams=3), budget)
    session.receive(raw.frame(frames.SETTINGS) if is_client else raw.START)
    for _ in range(3 * is_client):
        session.open(Echo(is_client=True)).send_head(raw.POST, end=False)
    size = (4096, 1, 7, 31)[choice >> 1 & 3]
    for number, at in enumerate(range(0, len(data), size), start=1):
        session.receive(data[at : at + size])
        if number == choice >> 4:
            session.go_away()
        session.is_paused = bool(choice & 8 and number % 3)
        session.resume()
        streams = session.streams.values()
        of_streams = sum(one.waiting_bytes + one.memory_bytes for one in streams)
        of_session = session._input_bytes + 80 * len(session.resets)
        assert session.flow.other_bytes == of_streams + of_session
        assert session.flow.held_bytes >= sum(one.held for one in streams) >= 0
        assert len(streams) <= 3
        assert budget.used_bytes <= budget.max_bytes
    sent, rest = raw.split_frames(session.take_output())
    assert not rest
    ended = set()
    for kind, flags, stream_id, _ in sent:
        assert kind > frames.HEADERS or stream_id not in ended
        if kind == frames.RST_STREAM or (kind <= frames.HEADERS and flags & frames.END_STREAM):
            ended.add(stream_id)
    session.close()
    assert (budget.used_bytes, budget.promised_bytes, budget.stream_count) == (0, 0, 0)
    assert session.streams == {}
    return sent


def session_seeds():
    trailers = raw.literals([(b"a", b"b")])
    length = raw.literals([(b"content-length", b"6")])
    body = raw.data(1, b"abc") + raw.frame(frames.DATA, frames.PADDED, 1, b"\1def\0")
    rest = raw.headers(1, trailers, end=True) + raw.window_update(1, 9) + raw.PING + raw.reset(3)
    small = raw.settings(frames.INITIAL_WINDOW_SIZE, 2)
    continued = raw.frame(frames.HEADERS, 0, 3) + raw.frame(frames.CONTINUATION, 4, 3, raw.GET)
    interim = raw.headers(1, raw.literals([(b":status", b"100")]))
    return [
        b"\0" + small + raw.headers(1, raw.POST + length) + continued + body + rest,
        b"\x3c" + raw.headers(1) + raw.headers(3, raw.GET, end=True) + body + rest,
        b"\5" + small + interim + raw.headers(1, raw.OK + length) + body + rest,
    ]
