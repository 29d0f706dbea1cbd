"""What a session does with the frames of its peer."""

import pytest

from sidecar.gate.proxy.http2 import frames
from sidecar.gate.proxy.http2.frames import GOAWAY, PROTOCOL_ERROR, REFUSED_STREAM, RST_STREAM
from sidecar.gate.proxy.http2.hpack import encode
from sidecar.gate.proxy.http2.session import EARLY_STREAMS_MAX
from tests.gate.proxy.http2.raw_frames import (
    GET,
    HELLO,
    OK,
    PING,
    POST,
    START,
    Side,
    codes,
    data,
    frame,
    headers,
    literals,
    request_fields,
    reset,
    settings,
    window_update,
)

pytestmark = pytest.mark.compiled
TRAILERS = literals([(b"a", b"b")])


def with_length(size):
    return literals(request_fields((b"content-length", b"%d" % size)))


def test_a_request_arrives_whole_however_its_bytes_are_split():
    padded = frame(frames.DATA, frames.PADDED, 1, b"\2cd\0\0")
    sent = START + headers(1) + data(1, b"ab") + padded + headers(1, TRAILERS, end=True)
    for size in range(1, len(sent) + 1):
        side = Side(start=False)
        for at in range(0, len(sent), size):
            side.send(sent[at : at + size])
        assert side.kinds[0] == "head"
        assert b"".join(event[2] for event in side.events[1:-1]) == b"abcd"
        assert side.events[-1] == ("trailers", 1, [(b"a", b"b")])


def test_the_frames_of_a_stream_in_one_read_are_one_event():
    side = Side()
    side.send(headers(1), headers(3), (data(1, b"a") + data(3, b"b")) * 500, data(1, end=True))
    assert side.events[2:] == [("data", 1, b"a" * 500), ("data", 3, b"b" * 500)]


def test_an_incomplete_frame_is_passed_on_and_does_not_end_the_stream():
    side, sent = Side(), data(1, b"abcd", end=True)
    side.send(headers(1), sent[:-1])
    assert (side.events[-1], side.streams[1].has_received_all) == (("data", 1, b"abc"), False)
    side.send(sent[-1:])
    assert (side.events[-1], side.streams[1].has_received_all) == (("data", 1, b"d"), True)


CONNECTION_ERRORS = {
    "even stream": (headers(2), PROTOCOL_ERROR),
    "lower stream": (headers(5) + headers(3), PROTOCOL_ERROR),
    "DATA before HEADERS": (data(1, b"a"), PROTOCOL_ERROR),
    "reset before HEADERS": (reset(1), PROTOCOL_ERROR),
    "interrupted block": (frame(frames.HEADERS, 0, 1, POST) + PING, PROTOCOL_ERROR),
    "lone CONTINUATION": (frame(frames.CONTINUATION, 4, 1, POST), PROTOCOL_ERROR),
    "push": (frame(frames.PUSH_PROMISE, 4, 1, bytes(4)), PROTOCOL_ERROR),
    "long padding": (headers(1) + frame(frames.DATA, frames.PADDED, 1, b"\1"), PROTOCOL_ERROR),
    "large frame": (data(1, bytes(16385))[:9], frames.FRAME_SIZE_ERROR),
    "short PING": (frame(frames.PING, 0, 0, b"a"), frames.FRAME_SIZE_ERROR),
    "small frame size": (settings(frames.MAX_FRAME_SIZE, 1), PROTOCOL_ERROR),
    "large window": (window_update(0, frames.INT31_MAX), frames.FLOW_CONTROL_ERROR),
    "ignored window": (headers(1) + data(1, bytes(16384)) * 4, frames.FLOW_CONTROL_ERROR),
    "unknown index": (headers(1, b"\xc0"), frames.COMPRESSION_ERROR),
}


@pytest.mark.parametrize("name", CONNECTION_ERRORS)
def test_a_fault_in_the_framing_ends_the_connection_and_its_streams(name):
    sent, code = CONNECTION_ERRORS[name]
    side = Side()
    assert codes(side.send(sent), GOAWAY) == [code]
    assert side.malformed == 1
    assert side.kinds.count("head") == side.kinds.count("reset")
    assert (side.send(headers(99)), side.abuses, side.budget.used_bytes) == ([], [], 0)


@pytest.mark.parametrize("sent", [b"GET / HTTP/1.1\r\n", frames.PREFACE + PING])
def test_another_beginning_than_preface_and_settings_is_refused(sent):
    assert codes(Side(start=False).send(sent), GOAWAY) == [PROTOCOL_ERROR]


MALFORMED = {
    "upper case": request_fields((b"X-A", b"b")),
    "colon in a name": request_fields((b"a:b", b"c")),
    "line break in a name": request_fields((b"a\r\nb", b"c")),
    "empty name": request_fields((b"", b"c")),
    "CR": request_fields((b"a", b"b\rc")),
    "LF": request_fields((b"a", b"b\nc: d")),
    "NUL": request_fields((b"a", b"b\0")),
    "white space after the path": request_fields(path=b"/ "),
    "line break in the path": request_fields(path=b"/ HTTP/1.1\r\n\r\nGET /"),
    "transfer-encoding": request_fields((b"transfer-encoding", b"chunked")),
    "connection": request_fields((b"connection", b"close")),
    "te": request_fields((b"te", b"gzip")),
    "other host": request_fields((b"host", b"b")),
    "host beside an empty authority": request_fields((b"host", b"b"), authority=b""),
    "two paths": request_fields((b":path", b"/b")),
    "no path": request_fields(path=None),
    "empty path": request_fields(path=b""),
    "late pseudo-header": request_fields((b"a", b"b"), (b":path", b"/"), path=None),
    "status": request_fields((b":status", b"200")),
    "CONNECT with a path": request_fields(method=b"CONNECT"),
    "extended CONNECT": request_fields((b":protocol", b"websocket"), method=b"CONNECT"),
    "length without a body": request_fields((b"content-length", b"1")),
}


@pytest.mark.parametrize("name", MALFORMED)
def test_a_malformed_request_is_reset_and_counted_and_the_next_is_served(name):
    side = Side()
    sent = side.send(headers(1, literals(MALFORMED[name]), end=True), headers(3))
    assert (codes(sent, RST_STREAM), side.malformed) == ([PROTOCOL_ERROR], 1)
    assert [event[:2] for event in side.events] == [("head", 3)]


BROKEN_BODIES = {
    "longer than announced": headers(1, with_length(1)) + data(1, b"a") + data(1, b"b"),
    "shorter than announced": headers(1, with_length(2)) + data(1, b"a", end=True),
    "trailers too early": headers(1, with_length(2)) + headers(1, TRAILERS, end=True),
    "body of GET": headers(1, GET) + data(1, b"GET /b HTTP/1.1\r\n\r\n", end=True),
    "trailers without the end": headers(1) + headers(1, TRAILERS),
    "second head": headers(1) + headers(1, end=True),
}


@pytest.mark.parametrize("name", BROKEN_BODIES)
def test_a_body_that_contradicts_its_head_resets_the_stream(name):
    side = Side()
    assert codes(side.send(BROKEN_BODIES[name]), RST_STREAM) == [PROTOCOL_ERROR]
    assert side.kinds == ["head", "reset"]


def test_a_get_can_end_with_an_empty_data_frame():
    side = Side()
    assert side.send(headers(1, GET), data(1, end=True)) == []
    assert side.events[-1] == ("data", 1, b"")


def test_a_stream_above_the_limit_is_refused_until_another_has_ended():
    side = Side(streams=2)
    assert codes(side.send(headers(1), headers(3), headers(5)), RST_STREAM) == [REFUSED_STREAM]
    side.send(data(5, b"on its way"), reset(1), headers(7))
    assert list(side.streams) == [1, 3, 7]


def test_streams_are_not_refused_before_the_client_can_know_the_limit():
    side = Side(start=False)
    sent = side.send(HELLO, *(headers(2 * n + 1) for n in range(EARLY_STREAMS_MAX + 1)))
    assert (len(side.streams), codes(sent, RST_STREAM)) == (EARLY_STREAMS_MAX, [REFUSED_STREAM])
    assert side.refused == 1


def test_one_read_starts_a_limited_number_of_requests():
    side = Side()
    side.answer = lambda stream: stream.send_head(OK, end=True)
    sent = side.send(*(headers(2 * n + 1, end=True) for n in range(300)))
    assert (len(side.streams), codes(sent, RST_STREAM)) == (200, [REFUSED_STREAM] * 100)


@pytest.mark.parametrize("answers", [True, False])
def test_a_drain_serves_the_streams_that_are_on_their_way_and_refuses_later_ones(answers):
    side = Side()
    side.session.go_away()
    notice, ping = side.output()
    assert notice == (GOAWAY, 0, 0, frames.uint32(frames.INT31_MAX) + bytes(4))
    side.send(headers(1))
    side.session.on_tick()
    assert not side.session.is_ending
    if answers:
        side.session.receive(frame(frames.PING, frames.ACK, 0, ping[3]))
    else:
        side.session.on_tick()
    assert side.output() == [(GOAWAY, 0, 0, frames.uint32(1) + bytes(4))]
    assert codes(side.send(headers(3), data(1, b"a")), RST_STREAM) == [REFUSED_STREAM]
    assert side.kinds == ["head", "data"]
    assert side.send(headers(2))[0][3][:4] == frames.uint32(1)  # the number never grows


def test_a_listener_that_fails_ends_the_connection():
    side = Side()
    side.answer = lambda stream: 1 / 0
    with pytest.raises(ZeroDivisionError):
        side.send(headers(1), headers(3))
    assert codes(side.output(), GOAWAY) == [frames.INTERNAL_ERROR]


def test_a_client_waits_for_the_settings_and_keeps_their_limit():
    side = Side(is_client=True, start=False)
    assert not side.session.can_open()
    side.send(settings(frames.MAX_CONCURRENT_STREAMS, 1))
    side.open()
    assert not side.session.can_open()
    side.send(headers(1, literals([(b":status", b"103")])), headers(1, OK, end=True))
    assert (side.kinds, side.session.can_open()) == (["interim", "head"], True)


def test_a_client_learns_which_streams_the_server_will_not_answer():
    side = Side(is_client=True)
    side.open()
    side.open()
    side.send(frame(GOAWAY, 0, 0, frames.uint32(1) + bytes(4)), headers(1, OK, end=True))
    assert (side.events[0], side.kinds[1]) == (("reset", 3, REFUSED_STREAM), "head")
    assert not side.session.can_open()


def test_a_client_ignores_late_answers_to_any_number_of_cancelled_streams():
    side = Side(is_client=True)
    for _ in range(600):
        side.open().close(frames.CANCEL)
    side.output()
    assert side.send(*(headers(2 * n + 1, OK) + data(2 * n + 1, b"a") for n in range(600))) == []


@pytest.mark.parametrize("with_data", [True, False])
@pytest.mark.parametrize(
    ("method", "status", "is_whole"),
    [(b"HEAD", b"200", True), (b"GET", b"304", True), (b"GET", b"200", False)],
)
def test_only_a_bodiless_response_may_lack_its_body(method, status, is_whole, with_data):
    side = Side(is_client=True)
    side.open(encode(b":method", method))
    head = literals([(b":status", status), (b"content-length", b"5")])
    side.send(headers(1, head, end=not with_data), data(1, end=True) * with_data)
    assert ("reset" not in side.kinds) == is_whole
