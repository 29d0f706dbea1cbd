"""Windows in both directions, and payload that has to wait."""

import pytest

from sidecar.gate.proxy.http2 import frames
from sidecar.gate.proxy.http2.frames import DATA, END_STREAM, HEADERS, RST_STREAM, WINDOW_UPDATE
from sidecar.gate.proxy.http2.memory_budget import STREAM_WINDOW_MAX as STREAM_WINDOW
from sidecar.gate.proxy.http2.session import ROUND_BYTES
from tests.gate.proxy.http2.raw_frames import (
    MIB,
    OK,
    Side,
    codes,
    data,
    headers,
    payload_of,
    reset,
    settings,
    window_update,
)

pytestmark = pytest.mark.compiled


def stalled(payload=b"abcdef"):
    """Return a server whose client has a window of two bytes, and the stream of its response."""
    side = Side()
    side.send(settings(frames.INITIAL_WINDOW_SIZE, 2), headers(1, end=True))
    stream = side.streams[1]
    assert stream.send_data(payload, end=False) == 2
    assert (payload_of(side.output()), stream.waiting_bytes) == (payload[:2], len(payload) - 2)
    return side, stream


def test_trailers_follow_the_payload_that_waits():
    side, stream = stalled()
    stream.send_trailers(OK)
    assert side.send(window_update(1, 3)) == [(DATA, 0, 1, b"cde")]
    assert [one[0] for one in side.send(window_update(1, 3))] == [DATA, HEADERS]
    assert (stream.waiting_bytes, side.session.streams) == (0, {})


def test_a_window_can_become_negative():
    side, stream = stalled()
    stream.send_data(b"", end=True)
    assert (
        payload_of(side.send(settings(frames.INITIAL_WINDOW_SIZE, 0), window_update(1, 2))) == b""
    )
    assert side.send(window_update(1, 4)) == [(DATA, END_STREAM, 1, b"cdef")]


def test_payload_that_has_waited_is_not_sent_without_the_consent_of_the_listener():
    side, _ = stalled()
    side.may_send = lambda stream: False
    assert side.send(window_update(1, 9)) == []


def test_a_cut_discards_the_payload_that_waits():
    side, stream = stalled()
    stream.discard_waiting()
    stream.send_trailers(OK)
    assert [one[0] for one in side.send(window_update(1, 9))] == [HEADERS]


def test_nothing_is_sent_on_a_stream_that_the_peer_has_reset():
    side, stream = stalled()
    side.send(window_update(1, 9), reset(1))
    stream.send_head(OK, end=False)
    stream.send_data(b"a", end=True)
    stream.close(frames.CANCEL)
    assert (side.output(), side.budget.used_bytes < 4096) == ([], True)


def test_payload_waits_while_the_socket_is_full():
    side = Side()
    side.send(headers(1))
    side.session.is_paused = True
    assert side.streams[1].send_data(b"abc", end=True) == 0
    assert not side.session.has_output
    side.session.on_writable()
    assert side.output() == [(DATA, END_STREAM, 1, b"abc")]


def test_streams_take_turns_at_a_small_window_of_the_connection():
    side = Side()
    side.send(settings(frames.INITIAL_WINDOW_SIZE, MIB), headers(1), headers(3))
    for stream in side.streams.values():
        stream.send_data(bytes(MIB), end=True)
    side.output()
    assert [side.send(window_update(0, 100))[0][2] for _ in range(4)] == [1, 3, 1, 3]


def test_the_window_of_a_stream_opens_only_for_consumed_payload():
    side = Side()
    side.send(headers(1), headers(3))
    assert side.upload(1, STREAM_WINDOW) == side.upload(3, STREAM_WINDOW) == STREAM_WINDOW
    side.streams[1].consume(STREAM_WINDOW)
    assert (WINDOW_UPDATE, 0, 1, frames.uint32(STREAM_WINDOW)) in side.output()
    sent = side.send(data(1, b"a"), data(3, b"a"))
    assert [one[2] for one in sent if one[0] == RST_STREAM] == [3]
    assert codes(sent, RST_STREAM) == [frames.FLOW_CONTROL_ERROR]


def test_a_closed_stream_gives_back_what_it_held_once():
    side = Side()
    side.send(headers(1), headers(3))
    assert side.upload(1, STREAM_WINDOW) + side.upload(3, 100) == side.session.flow.held_bytes
    side.streams[1].close(frames.CANCEL)
    side.streams[1].consume(STREAM_WINDOW)  # a late call must not count twice
    assert side.session.flow.held_bytes == 100


def test_payload_that_waited_for_the_socket_becomes_frames_in_rounds():
    side = Side()
    side.send(settings(frames.INITIAL_WINDOW_SIZE, MIB), window_update(0, 99 * MIB))
    side.send(*(headers(2 * n + 1) for n in range(64)))
    side.session.is_paused = True
    for stream in side.streams.values():
        stream.send_data(bytes(MIB // 8), end=True)
    side.session.on_writable()
    rounds = [side.output()]
    while side.session.has_next_round:
        side.session.resume()
        rounds.append(side.output())
    assert max(sum(len(one[3]) for one in sent) for sent in rounds) == ROUND_BYTES
    assert {one[2] for one in rounds[0] + rounds[1]} == set(side.streams)
    assert side.session.stalled == {}


def test_heads_that_the_client_has_read_do_not_count_as_unread():
    side = Side()
    for number in range(1, 2000, 2):  # the socket is full whenever a request arrives
        side.session.is_paused = True
        side.send(headers(number, end=True))
        side.streams[number].send_head(OK + bytes(3000), end=True)
        side.session.on_writable()
    assert side.is_alive
