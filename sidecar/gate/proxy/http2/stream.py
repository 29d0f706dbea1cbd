"""The streams of an HTTP/2 connection, their windows, and the frames that they send.

* Payload that cannot be sent yet waits in its stream, where a reset discards it. Only complete
  frames wait in the connection, and only until its user takes them.
* A stream's window opens when the listener calls `consume`. `flow_control.py` has the rules.
* Streams whose payload waits take turns.
* Calls for a stream that has ended do nothing.

Source: RFC 9113 sections 5 and 6.9.
"""

from typing import Final, final

from sidecar.gate.proxy.http2.compiler_options import mypyc_attr
from sidecar.gate.proxy.http2.fields import Head
from sidecar.gate.proxy.http2.flood_limits import FloodLimits
from sidecar.gate.proxy.http2.flow_control import FlowControl
from sidecar.gate.proxy.http2.frames import (
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    FIRST_WINDOW,
    FRAME_BYTES,
    FRAME_HEADER_BYTES,
    HEADERS,
    INITIAL_WINDOW_SIZE,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    frame_header,
    setting,
    uint32,
)
from sidecar.gate.proxy.http2.hpack import EMPTY_TABLE, encode
from sidecar.gate.proxy.http2.memory_budget import Holder, MemoryBudget

HEAD_METHOD: Final = encode(b":method", b"HEAD")

_SMALL_PIECE_BYTES: Final = 1024  # such pieces are joined, because each one costs an object
_RESET_ENTRY_BYTES: Final = 80


@mypyc_attr(allow_interpreted_subclasses=True)
class Listener:
    """Gets the events of a stream. This one ignores them."""

    __slots__ = ()

    def on_head(self, stream: "Stream", head: Head) -> None:
        """Take a request head or a final response head."""

    def on_interim(self, stream: "Stream", head: Head) -> None:
        """Take a response head with a status below 200."""

    def on_data(self, stream: "Stream", data: bytes) -> None:
        """Take payload, and call `consume` when it has been passed on."""

    def on_trailers(self, stream: "Stream", trailers: Head) -> None:
        """Take the trailers."""

    def on_reset(self, stream: "Stream", code: int) -> None:
        """Note that the peer, an error or the end of the connection has ended the stream."""

    def may_send(self, stream: "Stream") -> bool:  # noqa: ARG002
        """Return whether payload that had to wait may still be sent."""
        return True

    def on_sent(self, stream: "Stream", size: int) -> None:
        """Note that payload that had to wait was sent."""


NOBODY: Final = Listener()


@final
class Stream:
    """One stream.

    Attributes:
        has_received_all: Whether the peer has ended its side. Events see the new value.
        has_sent_all: Whether our side has ended, and nothing of it waits.
        held: Payload that was received, but not consumed.
        consumed: Payload that was consumed, of which the peer does not know yet.
        length_left: Payload that the peer has announced and not sent yet, or -1.
        waiting_bytes: Payload that waits for a window or for the socket.
        ends: Whether our side ends after the payload that waits.
        trailers: The trailers that follow the payload that waits.
        asks_for_head: Whether we have sent a HEAD request, whose response has no payload.
        memory_bytes: An estimate of the memory that the stream needs besides its payload.
    """

    __slots__ = (
        "_offset",
        "asks_for_head",
        "consumed",
        "ends",
        "has_head",
        "has_received_all",
        "has_sent_all",
        "held",
        "id",
        "length_left",
        "listener",
        "memory_bytes",
        "send_window",
        "session",
        "trailers",
        "waiting",
        "waiting_bytes",
    )

    def __init__(
        self, session: "Multiplexer", stream_id: int, listener: Listener, memory_bytes: int
    ) -> None:
        self.session = session
        self.id = stream_id
        self.listener = listener
        self.memory_bytes = memory_bytes
        self.send_window = session.first_send_window
        self.held = 0
        self.consumed = 0
        self.length_left = -1
        self.has_head = False
        self.has_received_all = False
        self.has_sent_all = False
        self.asks_for_head = False
        self.waiting: list[bytes] | None = None
        self.waiting_bytes = 0
        self._offset = 0  # what was sent of the first piece that waits
        self.ends = False
        self.trailers: bytes | None = None

    def send_head(self, block: bytes, *, end: bool) -> None:
        """Send a head. Nothing of this stream may be waiting."""
        if self.has_sent_all:
            return
        if not self.has_head and block.startswith(HEAD_METHOD):
            self.asks_for_head = True
        self.session.put_head(self.id, block, end=end)
        if end:
            self._on_sent_all()

    def send_data(self, data: bytes, *, end: bool) -> int:
        """Send payload, and return how much was sent at once. The rest waits."""
        if self.has_sent_all:
            return 0
        waiting, session = self.waiting, self.session
        sent = 0
        if waiting is None:
            sent = self._put_data(data, 0, len(data), end=end)
            if sent == len(data):
                if end:
                    self._on_sent_all()
                return sent
            self.waiting = [data[sent:]]
            session.stalled[self.id] = self
        elif len(waiting[-1]) < _SMALL_PIECE_BYTES:
            waiting[-1] += data
        elif data:
            waiting.append(data)
        self.ends = end
        self._add_waiting(len(data) - sent)
        return sent

    def send_trailers(self, block: bytes) -> None:
        """End our side with trailers, after the payload that waits."""
        if self.waiting is None:
            self.send_head(block, end=True)
        else:
            self.trailers = block
            self.memory_bytes += len(block)
            self.session.flow.add_other(len(block))

    def add_memory(self, size: int) -> None:
        """Count more memory for this stream, or less if `size` is negative, until it ends."""
        if self.id in self.session.streams:
            self.memory_bytes += size
            self.session.flow.add_other(size)
            self.session.update_budget()

    def discard_waiting(self) -> None:
        """Forget all that was not sent yet."""
        if self.waiting is not None:
            self.waiting = self.trailers = None
            self.ends = False
            self._offset = 0
            del self.session.stalled[self.id]
            self._add_waiting(-self.waiting_bytes)

    def consume(self, size: int) -> None:
        """Let the peer send this much more."""
        size = min(size, self.held)  # the end of the stream has given back all that it held
        if size <= 0:
            return
        self.held -= size
        self.consumed += size
        self.open_window()
        self.session.flow.add_held(-size)
        if size >= _SMALL_PIECE_BYTES:
            self.session.update_budget()

    def open_window(self) -> None:
        """Tell the peer what was consumed, if that is half of its window."""
        if 2 * self.consumed >= self.session.flow.stream_window and not self.has_received_all:
            self.session.put(WINDOW_UPDATE, 0, self.id, uint32(self.consumed))
            self.consumed = 0

    def close(self, code: int) -> None:
        """Stop listening, and reset the stream unless both sides have ended."""
        self.listener = NOBODY
        if not (self.has_sent_all and self.has_received_all):
            self.session.put_reset(self.id, code)
            self.session.remove(self)
        self.consume(self.held)

    def resume(self, max_bytes: int) -> int:
        """Send up to `max_bytes` of what waits, as the windows permit, and return how much."""
        if self.waiting is None or self.send_window <= 0 or not self.listener.may_send(self):
            return 0
        total = self._put_waiting(max_bytes)
        if total:
            self.listener.on_sent(self, total)
        return total

    def _put_waiting(self, max_bytes: int) -> int:
        waiting, stalled = self.waiting, self.session.stalled
        if waiting is None:  # the listener has discarded it
            return 0
        total = 0
        while waiting:
            is_last = self.ends and len(waiting) == 1
            sent = self._put_data(waiting[0], self._offset, max_bytes - total, end=is_last)
            total += sent
            self._offset += sent
            if self._offset < len(waiting[0]):
                break
            del waiting[0]
            self._offset = 0
        self._add_waiting(-total)
        del stalled[self.id]
        if waiting:
            stalled[self.id] = self  # behind the others, so that they get their turn
            if 2 * self._offset > len(waiting[0]):  # the budget counts only what was not sent
                waiting[0], self._offset = waiting[0][self._offset :], 0
            return total
        self.waiting = None
        if self.trailers is not None:
            self.send_head(self.trailers, end=True)
        elif self.ends:
            self._on_sent_all()
        return total

    def _put_data(self, data: bytes, start: int, max_bytes: int, *, end: bool) -> int:
        session = self.session
        window = 0 if session.is_paused else min(self.send_window, session.send_window)
        window = min(window, max_bytes)
        size = min(len(data) - start, max(window, 0))
        stop = start + size
        flags = END_STREAM if end and stop == len(data) else 0
        if size == len(data) and size <= session.frame_bytes:
            if size or flags:
                session.put(DATA, flags, self.id, data)
        elif size or flags:
            view = memoryview(data)  # so that the payload is copied only once, into the output
            while stop - start > session.frame_bytes:
                session.put(DATA, 0, self.id, view[start : start + session.frame_bytes])
                start += session.frame_bytes
            session.put(DATA, flags, self.id, view[start:stop])
        self.send_window -= size
        session.send_window -= size
        return size

    def _add_waiting(self, size: int) -> None:
        self.waiting_bytes += size
        self.session.flow.add_other(size)
        self.session.update_budget()

    def _on_sent_all(self) -> None:
        self.has_sent_all = True
        self.session.floods.on_stream_completed()
        if self.has_received_all:
            self.session.remove(self)


class Multiplexer(Holder):
    """What the streams of a connection share. `Session` adds the frames of the peer.

    Attributes:
        streams: The streams that have not ended in both directions.
        stalled: The streams whose payload waits.
        is_paused: Whether the socket is full, so that payload has to wait in its stream.
        has_failed: Whether the connection has ended, or must be closed after its output.
        flow: Counts the memory, and chooses the windows of the peer.
    """

    __slots__ = (
        "_output",
        "_resets_max",
        "_table_update",
        "first_send_window",
        "floods",
        "flow",
        "frame_bytes",
        "has_failed",
        "is_paused",
        "resets",
        "send_window",
        "stalled",
        "streams",
    )

    def __init__(self, max_streams: int, budget: MemoryBudget, first_output: bytes) -> None:
        super().__init__()
        self.flow = FlowControl(self, budget)
        self._output: list[bytes | memoryview] = [first_output]
        self._table_update = EMPTY_TABLE  # then no setting of the peer affects our blocks
        self._resets_max = 256 + 2 * max_streams
        self.floods = FloodLimits(max_streams)
        self.streams: dict[int, Stream] = {}
        self.stalled: dict[int, Stream] = {}
        self.resets: dict[int, None] = {}  # streams that we have reset; the peer may not know yet
        self.send_window = self.first_send_window = FIRST_WINDOW
        self.frame_bytes = FRAME_BYTES
        self.is_paused = self.has_failed = False

    @property
    def has_output(self) -> bool:
        """Whether `take_output` would return something."""
        return len(self._output) > 0

    def take_output(self) -> bytes:
        """Return the frames that were made since the last call."""
        if not self._output:
            return b""
        output = b"".join(self._output)
        self._output = []
        if not self.is_paused:
            self.flow.on_write(len(output))
            if len(output) > FIRST_WINDOW:
                self.update_budget()
        return output

    def put(self, kind: int, flags: int, stream_id: int, payload: bytes | memoryview) -> None:
        """Add a frame to the output."""
        if self.has_failed:
            return
        size = len(payload)
        self._output.append(frame_header(size << 8 | kind, flags, stream_id))
        self._output.append(payload)
        if self.is_paused:
            self.flow.on_unread_frame(FRAME_HEADER_BYTES + size)
        if kind <= RST_STREAM:
            self.floods.on_frame_sent(size)

    def put_head(self, stream_id: int, block: bytes, *, end: bool) -> None:
        """Add a header block to the output."""
        if self._table_update:
            block, self._table_update = self._table_update + block, b""
        kind, flags = HEADERS, END_STREAM if end else 0
        while len(block) > self.frame_bytes:
            self.put(kind, flags, stream_id, block[: self.frame_bytes])
            kind, flags, block = CONTINUATION, 0, block[self.frame_bytes :]
        self.put(kind, flags | END_HEADERS, stream_id, block)

    def put_reset(self, stream_id: int, code: int) -> None:
        """Add RST_STREAM to the output, and ignore what still arrives for the stream."""
        self.put(RST_STREAM, 0, stream_id, uint32(code))
        count = len(self.resets)
        self.resets[stream_id] = None
        if len(self.resets) > self._resets_max:
            del self.resets[next(iter(self.resets))]
        self.flow.add_other(_RESET_ENTRY_BYTES * (len(self.resets) - count))

    def add(self, stream_id: int, listener: Listener, memory_bytes: int) -> Stream:
        """Return a new stream."""
        stream = self.streams[stream_id] = Stream(self, stream_id, listener, memory_bytes)
        self.flow.add_other(memory_bytes)
        return stream

    def remove(self, stream: Stream) -> None:
        """Forget a stream that has ended in both directions."""
        stream.has_sent_all = stream.has_received_all = True
        stream.discard_waiting()
        if self.streams.pop(stream.id, None) is not None:
            self.flow.add_other(-stream.memory_bytes)

    def update_budget(self) -> None:
        """Tell the budget what the connection holds."""
        self.flow.charge(len(self.streams))

    def _settle(self, *, may_grow: bool) -> None:
        """Bring the budget and the windows up to date after an event."""
        flow = self.flow
        if not self.is_paused:
            flow.on_all_written()
        self.update_budget()
        if flow.resize_streams(may_grow=may_grow):
            self.put(SETTINGS, 0, 0, setting(INITIAL_WINDOW_SIZE, flow.stream_window))
            for stream in self.streams.values():
                stream.open_window()
        increment = flow.open_connection()
        if increment:
            self.put(WINDOW_UPDATE, 0, 0, uint32(increment))
        flow.enforce_budget()
