"""One HTTP/2 connection, as a client or as a server. It uses no socket and no clock.

* Payload is passed on after each read, also that of an incomplete frame. The frames of a stream
  that arrive together become one event, so that tiny frames cause little work.
* A malformed message resets its stream. A fault in the framing ends the connection.
* `flood_limits.py` limits the frames that do no work, and `memory_budget.py` the memory.

Source: RFC 9113.
"""

import struct
from collections.abc import Callable  # noqa: TC003
from typing import Final, final

from sidecar.gate.proxy.http1.request_parser import BODILESS
from sidecar.gate.proxy.http1.response_parser import NO_CONTENT, NOT_MODIFIED, OK, SWITCHING
from sidecar.gate.proxy.http2 import frames
from sidecar.gate.proxy.http2.compiler_options import mypyc_attr
from sidecar.gate.proxy.http2.fields import REQUEST, RESPONSE, TRAILERS, Head
from sidecar.gate.proxy.http2.flood_limits import STREAMS_MIN
from sidecar.gate.proxy.http2.frames import (
    ACK,
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    ENHANCE_YOUR_CALM,
    FLOW_CONTROL_ERROR,
    FRAME_BYTES,
    FRAME_HEADER_BYTES,
    FRAME_SIZE_ERROR,
    GOAWAY,
    HEADERS,
    INT31_MAX,
    PADDED,
    PING,
    PREFACE,
    PROTOCOL_ERROR,
    REFUSED_STREAM,
    SETTINGS,
    STREAM_CLOSED,
    WINDOW_UPDATE,
    SessionError,
    read_uint31,
    uint32,
)
from sidecar.gate.proxy.http2.hpack import Decoder
from sidecar.gate.proxy.http2.memory_budget import STREAM_WINDOW_MAX, MemoryBudget
from sidecar.gate.proxy.http2.stream import NOBODY, Listener, Multiplexer, Stream
from sidecar.runtime.config.sections import Limits

__all__ = ["NOBODY", "Listener", "Owner", "Session", "Stream"]

UNREAD_BYTES_PER_STREAM: Final = 10 * 1024  # room for a head, for each permitted stream
ROUND_BYTES: Final = 512 * 1024
EARLY_STREAMS_MAX: Final = 1024
TINY_WINDOW_BYTES: Final = 16

_DRAIN_PING: Final = b"draining"
_DRAIN_TICKS: Final = 2  # the first tick can come at once
_STREAM_OBJECT_BYTES: Final = 2048  # with the exchange that it carries


@mypyc_attr(allow_interpreted_subclasses=True)
class Owner:
    """Accepts the streams that a client opens."""

    __slots__ = ()

    def accept(self) -> Listener:
        """Return the listener for a new stream."""
        return NOBODY

    def on_malformed_request(self) -> None:
        """Note that a malformed head has reset its stream, or a malformed frame the connection."""

    def on_too_many_streams(self) -> None:
        """Note that a stream was refused, because the client has too many."""

    def on_abuse(self, detail: str) -> None:
        """Note that the connection was ended because it has exceeded a limit."""


@final
class Session(Multiplexer):
    """One connection. Its user calls `receive`, and sends what `take_output` returns.

    The user also calls `on_tick` once a second, and `close` when the connection has ended.

    Args:
        owner: Accepts streams, which makes this the server's side. None on the client's side.
        limits: Limits for heads and streams.
        budget: The memory that all sessions of the process share.

    Attributes:
        has_next_round: Whether `resume` has left payload that the windows may permit.
        is_ending: Whether no more streams can begin.
        failure: What the peer did, if that has ended the connection.
        on_evicted: Called when the budget has ended the session, which can happen in a callback of
            another connection. It must write the output and close the connection.
    """

    __slots__ = (
        "_arrived",
        "_block",
        "_block_flags",
        "_block_id",
        "_data_ends",
        "_data_id",
        "_data_left",
        "_decoder",
        "_drain_ticks",
        "_final_id",
        "_has_acknowledged",
        "_input_bytes",
        "_last_id",
        "_max_streams",
        "_may_resume",
        "_needs_preface",
        "_new_streams",
        "_owner",
        "_peer_streams",
        "_rest",
        "_unread_bytes_max",
        "failure",
        "has_next_round",
        "has_settings",
        "is_ending",
        "on_evicted",
    )

    def __init__(self, owner: Owner | None, limits: Limits, budget: MemoryBudget) -> None:
        super().__init__(limits.streams, budget, PREFACE if owner is None else b"")
        self._owner = owner
        self._decoder = Decoder(limits, reads_requests=owner is not None)
        self._max_streams = limits.streams
        self._unread_bytes_max = UNREAD_BYTES_PER_STREAM * max(limits.streams, STREAMS_MIN)
        self._input_bytes = 0  # the memory of the decoder and of incomplete frames
        self._peer_streams = INT31_MAX
        self._needs_preface = owner is not None
        self._arrived: dict[int, list[bytes]] = {}  # payload of this read, by stream
        self._rest = b""  # the beginning of a frame
        self._block = b""  # the beginning of a header block
        self._block_id = self._block_flags = 0
        self._data_id = self._data_left = 0  # of a DATA frame that has not arrived completely
        self._data_ends = self._may_resume = self._has_acknowledged = False
        self._last_id = self._new_streams = self._drain_ticks = 0
        self._final_id = INT31_MAX  # the last stream that a GOAWAY of ours has accepted
        self.has_next_round = self.has_settings = self.is_ending = False
        self.failure = ""
        self.on_evicted: Callable[[], None] | None = None
        if owner is None:
            settings = frames.setting(frames.ENABLE_PUSH, 0)
        else:
            settings = frames.setting(frames.MAX_CONCURRENT_STREAMS, limits.streams)
        settings += frames.setting(frames.INITIAL_WINDOW_SIZE, self.flow.stream_window)
        settings += frames.setting(frames.MAX_HEADER_LIST_SIZE, self._decoder.list_bytes)
        self.put(SETTINGS, 0, 0, settings)

    def receive(self, data: bytes) -> None:
        """Process bytes of the peer."""
        if self.has_failed or not data:
            return
        self._new_streams = 0
        try:
            self._read_frames(self._rest + data if self._rest else data)
            if self._arrived:
                self._pass_payload()
            if self._may_resume:
                self._use_windows()
            if self.is_paused and self.flow.unread_bytes > self._unread_bytes_max:
                self._fail(ENHANCE_YOUR_CALM, "the peer sends frames, but reads no answers")
        except SessionError as error:
            self._fail(error.code, error.detail)
        except Exception:
            # A listener has failed, and the rest of this read is lost.
            self._fail(frames.INTERNAL_ERROR, "an internal error")
            raise
        input_bytes = len(self._rest) + len(self._block) + self._decoder.memory_bytes
        self.flow.add_other(input_bytes - self._input_bytes)
        self._input_bytes = input_bytes
        self._settle(may_grow=False)

    def can_open(self, reserved: int = 0) -> bool:
        """Return whether a request can be sent now, after `reserved` others."""
        is_ready = self.has_settings and not (self.is_ending or self.is_paused)
        return is_ready and len(self.streams) + reserved < self._peer_streams

    def open(self, listener: Listener) -> Stream:
        """Return a new stream, whose head must be sent at once."""
        self._last_id += 2 if self._last_id else 1
        if self._last_id == INT31_MAX:
            self.is_ending = True
        return self.add(self._last_id, listener, 0)

    def on_writable(self) -> None:
        """Go on, because the socket has taken all that was written."""
        self.is_paused = False
        self.flow.on_all_written()
        self.resume()

    def resume(self) -> int:
        """Send payload that has waited, and return how much that was.

        A client gets one round of it, and its user calls again after writing that. So the rest
        waits in its streams if the socket fills, where a cut can discard it.
        """
        total, is_round = 0, self._owner is not None
        turn = max(ROUND_BYTES // max(len(self.stalled), 1), FRAME_BYTES) if is_round else INT31_MAX
        for stream in list(self.stalled.values()):
            if self.is_paused or self.send_window <= 0 or (is_round and total >= ROUND_BYTES):
                break
            total += stream.resume(turn)
        self.has_next_round = is_round and total >= turn and len(self.stalled) > 0
        return total

    def go_away(self, *, at_once: bool = False) -> None:
        """Tell the peer to open no more streams. Those that are running go on.

        A server still accepts the streams that are on their way, because many clients do not repeat
        a refused request. It sets `is_ending` when the client has answered a PING, or after two
        ticks. With `at_once`, it refuses these streams and sets `is_ending` now.
        """
        if self.is_ending:
            return
        if at_once or self._owner is None:
            self._put_go_away(frames.NO_ERROR, "")
        elif not self._drain_ticks:
            self._drain_ticks = _DRAIN_TICKS
            self.put(GOAWAY, 0, 0, uint32(INT31_MAX) + uint32(frames.NO_ERROR))
            self.put(PING, 0, 0, _DRAIN_PING)

    def on_tick(self) -> None:
        """Do what is due once a second."""
        self.floods.on_tick()
        if self._drain_ticks:
            self._drain_ticks -= 1
            if not self._drain_ticks:
                self.go_away(at_once=True)
        self.flow.on_tick()
        self._settle(may_grow=True)

    def close(self, code: int = frames.CANCEL) -> None:
        """End all streams and give back the memory, because the connection has ended."""
        self.has_failed = True
        self.flow.close()
        self._rest = self._block = b""
        self._arrived = {}
        self._end_streams_after(0, code)

    def end_streams(self, after_id: int, code: int) -> None:
        """End the streams that the peer will not answer. With 0, this is `close`."""
        if after_id:
            self._end_streams_after(after_id, code)
        else:
            self.close(code)

    def end_for_memory(self) -> None:
        """End the connection, because the budget is exceeded and it is among the largest."""
        if not self.has_failed:
            self._fail(ENHANCE_YOUR_CALM, "the connection holds too much of limits.streamMemory")
            if self.on_evicted is not None:
                self.on_evicted()

    def _read_frames(self, data: bytes) -> None:
        size = len(data)
        self._rest = b""
        at = self._read_beginning(data) if self._needs_preface or self._data_left else 0
        while size - at >= FRAME_HEADER_BYTES and not self.has_failed and not self._needs_preface:
            length = data[at] << 16 | data[at + 1] << 8 | data[at + 2]
            kind, flags, stream_id = data[at + 3], data[at + 4], read_uint31(data, at + 5)
            start = at + FRAME_HEADER_BYTES
            end = start + length
            if length > FRAME_BYTES or self._block_id or not self.has_settings:
                self._check_frame(kind, flags, stream_id, length)
            if end > size:
                if kind == DATA and not flags & PADDED and start < size:
                    self._data_id, self._data_left = stream_id, end - size
                    self._data_ends = flags & END_STREAM != 0
                    self._on_payload(stream_id, data[start:], 0, end=False)
                    at = size
                break
            at = end
            if kind == DATA:
                self._on_data(flags, stream_id, data[start:end])
            elif kind == WINDOW_UPDATE:
                self._on_window_update(stream_id, data[start:end])
            else:
                self._on_other_frame(kind, flags, stream_id, data[start:end])
        if at < size and not self.has_failed:
            self._rest = data[at:]

    def _read_beginning(self, data: bytes) -> int:
        """Read the preface or the rest of a DATA frame, and return where the next frame begins."""
        if self._needs_preface:
            if not PREFACE.startswith(data[: len(PREFACE)]):
                raise SessionError(PROTOCOL_ERROR, "the connection does not begin with the preface")
            self._needs_preface = len(data) < len(PREFACE)
            return 0 if self._needs_preface else len(PREFACE)
        size = min(self._data_left, len(data))
        self._data_left -= size
        self._on_payload(self._data_id, data[:size], 0, end=self._data_ends and not self._data_left)
        return size

    def _check_frame(self, kind: int, flags: int, stream_id: int, length: int) -> None:
        if not self.has_settings and (kind != SETTINGS or flags & ACK):
            raise SessionError(PROTOCOL_ERROR, "the first frame is not the SETTINGS of HTTP/2")
        if length > FRAME_BYTES:
            raise SessionError(FRAME_SIZE_ERROR, "a frame is larger than 16,384 bytes")
        if self._block_id and (kind != CONTINUATION or stream_id != self._block_id):
            raise SessionError(PROTOCOL_ERROR, "another frame interrupts a header block")

    def _on_data(self, flags: int, stream_id: int, frame: bytes) -> None:
        payload = frames.without_padding(frame) if flags & PADDED else frame
        end = flags & END_STREAM != 0
        if not payload and not (end and stream_id in self.streams):
            self.floods.count_control_frame()
        self._on_payload(stream_id, payload, len(frame) - len(payload), end=end)

    def _on_payload(self, stream_id: int, payload: bytes, padding: int, *, end: bool) -> None:
        size = len(payload)
        if not self.flow.on_received(size + padding):
            raise SessionError(FLOW_CONTROL_ERROR, "the peer has sent more than its window")
        stream = self.streams.get(stream_id)
        if stream is None:
            self._check_not_idle(stream_id)
            if self._owner is not None and stream_id not in self.resets:
                self.floods.count_reset()
                self.put_reset(stream_id, STREAM_CLOSED)
        elif stream.has_received_all:
            self._reset(stream, STREAM_CLOSED)
        elif stream.held + stream.consumed + size + padding > STREAM_WINDOW_MAX:
            # Payload that was sent before the peer learnt of a smaller window is no fault.
            self._reset(stream, FLOW_CONTROL_ERROR)
        elif not stream.has_head or 0 <= stream.length_left < size:
            self._reset(stream, PROTOCOL_ERROR)
        else:
            stream.held += size + padding
            self.flow.add_held(size + padding)
            if padding:
                stream.consume(padding)
            if stream.length_left > 0:
                stream.length_left -= size
            self._add_payload(stream, payload, end=end)

    def _add_payload(self, stream: Stream, payload: bytes, *, end: bool) -> None:
        pieces = self._arrived.get(stream.id) if self._arrived else None
        if pieces is not None:
            pieces.append(payload)
        if end:
            if self._end_input(stream):
                stream.listener.on_data(stream, payload if pieces is None else b"".join(pieces))
        elif pieces is None and payload:
            self._arrived[stream.id] = [payload]

    def _pass_payload(self) -> None:
        arrived, self._arrived = self._arrived, {}
        for stream_id, pieces in arrived.items():
            stream = self.streams.get(stream_id)
            if stream is not None and not stream.has_received_all:  # else it went with the end
                stream.listener.on_data(stream, pieces[0] if len(pieces) == 1 else b"".join(pieces))

    def _on_other_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if self._arrived:
            self._pass_payload()
            if self.has_failed:
                return
        if kind == HEADERS:
            self._on_headers(flags, stream_id, payload)
        elif kind == frames.RST_STREAM:
            self._on_reset(stream_id, payload)
        else:
            self._on_control_frame(kind, flags, stream_id, payload)

    def _on_headers(self, flags: int, stream_id: int, block: bytes) -> None:
        if stream_id & 1 == 0:
            raise SessionError(PROTOCOL_ERROR, "HEADERS names a stream with an even number")
        if flags & PADDED:
            block = frames.without_padding(block)
        if flags & frames.HAS_PRIORITY:
            frames.check_priority(stream_id, block[: frames.PRIORITY_BYTES])
            block = block[frames.PRIORITY_BYTES :]
        if flags & END_HEADERS:
            self._on_head(stream_id, self._decoder.decode(block), end=flags & END_STREAM != 0)
        else:
            self._block, self._block_id, self._block_flags = block, stream_id, flags

    def _on_continuation(self, flags: int, stream_id: int, piece: bytes) -> None:
        if not self._block_id:
            raise SessionError(PROTOCOL_ERROR, "CONTINUATION follows no HEADERS")
        self._block += piece
        # A head that is somewhat too large is still decoded, so that its sender learns the reason.
        if len(self._block) > 2 * self._decoder.list_bytes:
            raise SessionError(ENHANCE_YOUR_CALM, "a header block is far too large")
        if flags & END_HEADERS:
            head = self._decoder.decode(self._block)
            self._block, self._block_id = b"", 0
            self._on_head(stream_id, head, end=self._block_flags & END_STREAM != 0)

    def _on_head(self, stream_id: int, head: Head, *, end: bool) -> None:
        stream, owner = self.streams.get(stream_id), self._owner
        if stream is None:
            if owner is not None and stream_id > self._last_id:
                self._on_request(owner, stream_id, head, end=end)
                return
            self._check_not_idle(stream_id)
            if owner is not None and stream_id not in self.resets:
                raise SessionError(PROTOCOL_ERROR, "HEADERS names a stream that has ended")
            self.floods.count_control_frame()
        elif stream.has_received_all:
            self._reset(stream, STREAM_CLOSED)
        elif not stream.has_head:
            self._on_response(stream, head, end=end)
        elif head.shape != TRAILERS or head.is_too_large or not end:
            self._reset(stream, PROTOCOL_ERROR)
        elif self._end_input(stream):
            stream.listener.on_trailers(stream, head)

    def _on_request(self, owner: Owner, stream_id: int, head: Head, *, end: bool) -> None:
        self._last_id = stream_id
        self._new_streams += 1
        if (head.shape != REQUEST and not head.is_too_large) or (end and head.length > 0):
            self.floods.count_reset()
            self.put_reset(stream_id, PROTOCOL_ERROR)
            owner.on_malformed_request()
            return
        # A denied request ends at once, so the limit for open streams alone would let one read
        # keep the process busy with thousands of them.
        is_flood = self._new_streams > 2 * max(self._max_streams, STREAMS_MIN)
        is_beyond = is_flood or len(self.streams) >= self._max_streams
        # Envoy opens streams before it has read the limit, and does not repeat refused ones.
        is_early = not self._has_acknowledged and stream_id < 2 * EARLY_STREAMS_MAX
        if self.is_ending or (is_beyond and not is_early):
            self.floods.count_reset()
            self.put_reset(stream_id, REFUSED_STREAM)
            if not self.is_ending:
                owner.on_too_many_streams()
            return
        if head.is_too_large:
            # A few bytes can decode to such a head. It counts twice, because its answer earns one.
            self.floods.count_reset()
            self.floods.count_reset()
        stream = self.add(stream_id, owner.accept(), _STREAM_OBJECT_BYTES + 2 * head.size)
        stream.has_head, stream.has_received_all, stream.length_left = True, end, head.length
        if head.length < 0 and head.method in BODILESS:
            stream.length_left = 0  # it is forwarded without a body, so none may follow
        stream.listener.on_head(stream, head)

    def _on_response(self, stream: Stream, head: Head, *, end: bool) -> None:
        status = head.status
        if head.shape != RESPONSE or status == SWITCHING or (status < OK and end):
            self._reset(stream, PROTOCOL_ERROR)
        elif status < OK:
            self.floods.count_control_frame()
            stream.listener.on_interim(stream, head)
        else:
            is_bodiless = stream.asks_for_head or status in (NO_CONTENT, NOT_MODIFIED)
            stream.has_head = True
            stream.length_left = 0 if is_bodiless else head.length
            if not end or self._end_input(stream):
                stream.listener.on_head(stream, head)

    def _end_input(self, stream: Stream) -> bool:
        """End the peer's side, and return whether it had the announced length."""
        if stream.length_left > 0:
            self._reset(stream, PROTOCOL_ERROR)
            return False
        stream.has_received_all = True
        if stream.has_sent_all:
            self.remove(stream)
        return True

    def _on_window_update(self, stream_id: int, payload: bytes) -> None:
        frames.check_size(payload, frames.UINT32_BYTES)
        self.floods.count_window_update()
        increment = read_uint31(payload, 0)
        code = FLOW_CONTROL_ERROR if increment else PROTOCOL_ERROR
        self._may_resume = True
        if stream_id == 0:
            self.send_window += increment
            if not increment or self.send_window > INT31_MAX:
                raise SessionError(code, "WINDOW_UPDATE adds nothing or too much")
            return
        stream = self.streams.get(stream_id)
        if stream is None:
            self._check_not_idle(stream_id)
            return
        stream.send_window += increment
        if not increment or stream.send_window > INT31_MAX:
            self._reset(stream, code)

    def _use_windows(self) -> None:
        """Send what has waited, once for all frames of a read that have opened a window."""
        self._may_resume = False
        if self.stalled and 0 < self.resume() < TINY_WINDOW_BYTES and self.stalled:
            # Three, because the frame that was sent has earned the peer two.
            for _ in range(3):
                self.floods.count_control_frame()

    def _on_control_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        self.floods.count_control_frame()
        if kind == frames.PUSH_PROMISE or (stream_id and kind in (SETTINGS, PING, GOAWAY)):
            raise SessionError(PROTOCOL_ERROR, "a frame of this type is not permitted on a stream")
        if kind == CONTINUATION:
            self._on_continuation(flags, stream_id, payload)
        elif kind == frames.PRIORITY:
            frames.check_priority(stream_id, payload)
        elif kind == SETTINGS:
            self._on_settings(flags, payload)
        elif kind == PING:
            self._on_ping(flags, payload)
        elif kind == GOAWAY:
            frames.check_size(payload[: frames.GOAWAY_BYTES], frames.GOAWAY_BYTES)
            if self._owner is None:
                self._end_streams_after(read_uint31(payload, 0), REFUSED_STREAM)

    def _on_ping(self, flags: int, payload: bytes) -> None:
        frames.check_size(payload, frames.PING_BYTES)
        if not flags & ACK:
            self.put(PING, ACK, 0, payload)
        elif self._drain_ticks and payload == _DRAIN_PING:
            self.go_away(at_once=True)

    def _on_reset(self, stream_id: int, payload: bytes) -> None:
        frames.check_size(payload, frames.UINT32_BYTES)
        self._check_not_idle(stream_id)
        stream = self.streams.get(stream_id)
        if stream is None:
            self.floods.count_control_frame()
            return
        if self._owner is not None:
            self.floods.count_reset()
        self._end_stream(stream, int.from_bytes(payload, "big"))

    def _on_settings(self, flags: int, payload: bytes) -> None:
        if len(payload) % frames.SETTING_BYTES or (flags & ACK and payload):
            raise SessionError(FRAME_SIZE_ERROR, "SETTINGS has the wrong size")
        if flags & ACK:
            self._has_acknowledged = True
            return
        for at in range(0, len(payload), frames.SETTING_BYTES):
            if at:
                self.floods.count_control_frame()
            key, value = struct.unpack_from(">HI", payload, at)
            self._apply_setting(key, value)
        self.has_settings = self._may_resume = True
        self.put(SETTINGS, ACK, 0, b"")

    def _apply_setting(self, key: int, value: int) -> None:
        if key == frames.MAX_CONCURRENT_STREAMS:
            self._peer_streams = value
        elif key == frames.ENABLE_PUSH and value > (0 if self._owner is None else 1):
            raise SessionError(PROTOCOL_ERROR, "SETTINGS_ENABLE_PUSH is invalid")
        elif key == frames.MAX_FRAME_SIZE:
            if not FRAME_BYTES <= value < 1 << 24:
                raise SessionError(PROTOCOL_ERROR, "SETTINGS_MAX_FRAME_SIZE is invalid")
            self.frame_bytes = value
        elif key == frames.INITIAL_WINDOW_SIZE:
            change, self.first_send_window = value - self.first_send_window, value
            for stream in self.streams.values():
                stream.send_window += change
                value = max(value, stream.send_window)
            if value > INT31_MAX:
                raise SessionError(FLOW_CONTROL_ERROR, "SETTINGS_INITIAL_WINDOW_SIZE is too large")

    def _check_not_idle(self, stream_id: int) -> None:
        if stream_id & 1 == 0 or stream_id > self._last_id:
            raise SessionError(PROTOCOL_ERROR, "a frame names a stream that has not begun")

    def _reset(self, stream: Stream, code: int) -> None:
        """Reset a stream for a fault of the peer, who could use that instead of RST_STREAM."""
        if self._owner is not None:
            self.floods.count_reset()
        self.put_reset(stream.id, code)
        self._end_stream(stream, code)

    def _end_stream(self, stream: Stream, code: int) -> None:
        self.remove(stream)
        stream.consume(stream.held)
        stream.listener.on_reset(stream, code)

    def _end_streams_after(self, last_id: int, code: int) -> None:
        self.is_ending = True
        for stream in list(self.streams.values()):
            if stream.id > last_id and stream.id in self.streams:  # a listener may close others
                self._end_stream(stream, code)

    def _put_go_away(self, code: int, detail: str) -> None:
        self.is_ending = True
        self._final_id = min(self._final_id, 0 if self._owner is None else self._last_id)
        self.put(GOAWAY, 0, 0, uint32(self._final_id) + uint32(code) + detail.encode())

    def _fail(self, code: int, detail: str) -> None:
        if self.has_failed:
            return
        self.failure = detail
        self._put_go_away(code, detail)
        self.close(code)
        if self._owner is None or code == frames.INTERNAL_ERROR:
            return
        if code == ENHANCE_YOUR_CALM:
            self._owner.on_abuse(detail)
        else:
            self._owner.on_malformed_request()
