"""Frames as bytes, and a session without a socket that notes its events."""

import struct
from dataclasses import replace

import hpack

from sidecar.gate.proxy.http2 import frames
from sidecar.gate.proxy.http2.frames import END_HEADERS, END_STREAM
from sidecar.gate.proxy.http2.memory_budget import MemoryBudget
from sidecar.gate.proxy.http2.session import Listener, Owner, Session
from sidecar.runtime.config.sections import Limits

KIB, MIB = 1024, 1024 * 1024
HELLO = frames.PREFACE + bytes([0, 0, 0, frames.SETTINGS, 0, 0, 0, 0, 0])
START = HELLO + bytes([0, 0, 0, frames.SETTINGS, frames.ACK, 0, 0, 0, 0])


def request_fields(*more, method=b"POST", path=b"/", authority=b"a"):
    pseudo = {b":method": method, b":scheme": b"http", b":path": path, b":authority": authority}
    return [*((name, value) for name, value in pseudo.items() if value is not None), *more]


def literals(fields):
    """Return a block that changes no table, with the fields exactly as they are given."""
    parts = []
    for field in fields:
        parts.append(b"\0")
        for text in field:
            parts += [bytes(hpack.hpack.encode_integer(len(text), 7)), text]
    return b"".join(parts)


POST = literals(request_fields())
GET = literals(request_fields(method=b"GET"))
OK = literals([(b":status", b"200")])


def frame(kind, flags=0, stream_id=0, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream_id) + payload


def headers(stream_id, encoded=POST, *, end=False):
    size = frames.FRAME_BYTES
    pieces = [encoded[at : at + size] for at in range(0, len(encoded) or 1, size)]
    made = b""
    for number, piece in enumerate(pieces):
        flags = END_HEADERS * (number == len(pieces) - 1) | END_STREAM * (end and not number)
        made += frame(frames.CONTINUATION if number else frames.HEADERS, flags, stream_id, piece)
    return made


def data(stream_id, payload=b"", *, end=False):
    return frame(frames.DATA, END_STREAM * end, stream_id, payload)


def reset(stream_id, code=frames.CANCEL):
    return frame(frames.RST_STREAM, 0, stream_id, frames.uint32(code))


def window_update(stream_id, size):
    return frame(frames.WINDOW_UPDATE, 0, stream_id, frames.uint32(size))


def settings(key, value):
    return frame(frames.SETTINGS, 0, 0, frames.setting(key, value))


PING = frame(frames.PING, 0, 0, bytes(8))


def split_frames(sent):
    """Return type, flags, stream and payload of each complete frame, and the rest."""
    found, at = [], len(frames.PREFACE) * sent.startswith(frames.PREFACE)
    while len(sent) - at >= 9:
        first, flags, stream_id = struct.unpack_from(">IBI", sent, at)
        end = at + 9 + (first >> 8)
        if end > len(sent):
            break
        found.append((first & 255, flags, stream_id, sent[at + 9 : end]))
        at = end
    return found, sent[at:]


class Notes(Listener):
    def __init__(self, side):
        self.side = side

    def on_head(self, stream, head):
        self.side.streams[stream.id] = stream
        self.side.events.append(("head", stream.id, head))
        self.side.answer(stream)

    def on_interim(self, stream, head):
        self.side.events.append(("interim", stream.id, head.status))

    def on_data(self, stream, data):
        self.side.events.append(("data", stream.id, data))
        if self.side.consumes:
            stream.consume(len(data))

    def on_trailers(self, stream, trailers):
        self.side.events.append(("trailers", stream.id, trailers.plain))

    def on_reset(self, stream, code):
        self.side.events.append(("reset", stream.id, code))

    def may_send(self, stream):
        return self.side.may_send(stream)


class Side(Owner):
    """A session after the exchange of settings. `answer` is called with each new stream."""

    def __init__(self, *, is_client=False, budget=None, consumes=False, start=True, **limits):
        self.budget = budget or MemoryBudget(64 * MIB)
        self.limits = replace(Limits(), **limits)
        self.session = Session(None if is_client else self, self.limits, self.budget)
        self.consumes, self.refused = consumes, 0
        self.events, self.streams, self.abuses, self.malformed = [], {}, [], 0
        self.answer = lambda stream: None
        self.may_send = lambda stream: True
        if start:
            self.send(frame(frames.SETTINGS) if is_client else START)

    def accept(self):
        return Notes(self)

    def on_malformed_request(self):
        self.malformed += 1

    def on_too_many_streams(self):
        self.refused += 1

    def on_abuse(self, detail):
        self.abuses.append(detail)

    def open(self, encoded=POST, *, end=True):
        stream = self.session.open(Notes(self))
        stream.send_head(encoded, end=end)
        self.output()
        return stream

    def send(self, *pieces):
        """Let the session receive the pieces in one read, and return the frames that it sends."""
        self.session.receive(b"".join(pieces))
        return self.output()

    def output(self):
        found, rest = split_frames(self.session.take_output())
        assert not rest
        return found

    def upload(self, stream_id, size):
        """Send as much of `size` as the window of the connection permits, and return that."""
        left = size
        while (step := min(left, self.session.flow.connection_window, 16 * KIB)) and self.is_alive:
            self.send(data(stream_id, bytes(step)))
            left -= step
        return size - left

    @property
    def is_alive(self):
        return not self.session.has_failed

    @property
    def kinds(self):
        return [event[0] for event in self.events]


def codes(sent, kind):
    """Return the error codes of all RST_STREAM or GOAWAY frames."""
    at = 4 * (kind == frames.GOAWAY)
    return [int.from_bytes(one[3][at : at + 4]) for one in sent if one[0] == kind]


def payload_of(sent, stream_id=1):
    return b"".join(one[3] for one in sent if one[0] == frames.DATA and one[2] == stream_id)
