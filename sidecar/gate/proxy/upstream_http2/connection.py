"""A connection to an upstream, with HTTP/2. Each one belongs to a single client connection.

* One write carries the frames of many requests. Directly before it, each of their exchanges checks
  its permit. Directly after it, each checks that the write was in time.
* Frames cannot be taken back. If a request is cut while bytes of it wait here or in the kernel, the
  whole connection is reset. Otherwise only its stream is.
* A request that ends for another reason may leave such bytes behind. No exchange checks them any
  more, so the connection is reset if the gate closes or its rules change before they have arrived.
"""

import asyncio
import logging
from typing import Final

from sidecar.core.decision.gate import is_closed_for_running
from sidecar.core.decision.problem import Problem
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.http2 import frames
from sidecar.gate.proxy.http2.fields import Head
from sidecar.gate.proxy.http2.session import Session
from sidecar.gate.proxy.http2.stream import Stream
from sidecar.gate.proxy.upstream import failures
from sidecar.gate.proxy.upstream.wire import Wire
from sidecar.gate.proxy.upstream_http2.stream import Carrier, ServiceStream

log = logging.getLogger(__name__)

SECOND_NS: Final = 1000 * NS_PER_MS
CUT_OTHER: Final = "the gate reset the connection, to stop bytes of another request that was cut"


class Http2Connection(Carrier):
    """A connection to an upstream. It listens to all its streams.

    Attributes:
        ready: Is done when the upstream has sent its settings, or with the reason why it has not.
        is_closed: Whether the connection has ended.
    """

    __slots__ = (
        "_arrived",
        "_context",
        "_due",
        "_failure",
        "_has_orphan",
        "_heads_in_output",
        "_heads_in_wire",
        "_idle_since",
        "_in_output",
        "_in_wire",
        "_is_scheduled",
        "_next_second",
        "_orphan_position",
        "_session",
        "_sides",
        "_unopened",
        "_wire",
        "is_closed",
        "ready",
    )

    def __init__(self, context: ProxyContext, address: Address, *, is_exempt: bool) -> None:
        super().__init__(address, context.limits, is_exempt=is_exempt)
        self._context = context
        self._session = Session(None, context.limits, context.http2_memory)
        self._session.on_evicted = self.schedule_write
        self._wire: Wire | None = None
        self._sides: dict[int, ServiceStream] = {}
        # Dictionaries serve as ordered sets. A request passes the first three in this order.
        self._due: dict[ServiceStream, None] = {}  # has something that is no frame yet
        self._in_output: dict[ServiceStream, None] = {}  # has frames in the session
        self._in_wire: dict[ServiceStream, None] = {}  # has bytes that the kernel has not accepted
        self._arrived: dict[ServiceStream, None] = {}  # has something to deliver
        self._unopened = 0  # requests in `_due` that have no stream yet
        # A request must not drain before its head has left.
        self._heads_in_output: list[ServiceStream] = []
        self._heads_in_wire: list[ServiceStream] = []
        self._has_orphan = False  # the session or the wire has bytes of an ended exchange
        self._orphan_position = 0  # after the last such bytes that the kernel has accepted
        self._is_scheduled = self.is_closed = False
        self._failure = ""
        self._idle_since = context.clock().boot
        self._next_second = 0
        self.ready: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    @property
    def is_idle(self) -> bool:
        """Whether it carries no request."""
        return not (self._sides or self._due)

    def can_open(self) -> bool:
        """Return whether another request can be written without waiting."""
        wire = self._wire
        if wire is None or wire.is_closed or wire.is_full:
            return False
        return self._session.can_open(self._unopened)

    def abort(self, failure: str = "") -> None:
        """Close at once. Running requests fail in a later turn, with `failure` as their problem."""
        self._failure = self._failure or failure
        if self._wire is None:
            self.on_wire_closed(clean=False)
        else:
            self._wire.abort()

    def recheck(self) -> None:
        """Discard the bytes of ended exchanges, because the gate is closed or has changed."""
        wire = self._wire
        if wire is None or self.is_exempt:
            return
        if self._has_orphan or not wire.has_delivered(self._orphan_position):
            self.abort(CUT_OTHER)
        self._orphan_position = 0

    def tick(self, now: Now) -> None:
        """Close the connection if it has no more use, and do what is due once a second."""
        if not self.is_idle:
            self._idle_since = now.boot
        elif self._session.is_ending or now.boot - self._idle_since >= self._context.pool.idle_ns:
            self.abort()
            return
        if now.boot >= self._next_second:
            self._next_second = now.boot + SECOND_NS
            self._session.on_tick()
            self.schedule_write()

    # Called by the streams.

    def add_request(self, side: ServiceStream) -> None:
        """Take a stream that has something to send."""
        if side not in self._due:
            self._due[side] = None
            if side.stream is None:
                self._unopened += 1
        self.schedule_write()

    def remove(self, side: ServiceStream, *, is_cut: bool) -> None:
        """Forget a stream. With `is_cut`, none of its bytes may reach the upstream any more."""
        stream, wire = side.stream, self._wire
        if side in self._due:
            del self._due[side]
            if stream is None:
                self._unopened -= 1
        if stream is None or wire is None:
            return
        del self._sides[stream.id]
        is_unwritten = side in self._in_output or side in self._in_wire
        if is_cut and (is_unwritten or not wire.has_delivered(side.position)):
            self.abort(CUT_OTHER)
        side.has_left_bytes = is_unwritten and not wire.is_closed
        self._has_orphan = self._has_orphan or is_unwritten
        self._orphan_position = max(self._orphan_position, 0 if is_cut else side.position)
        stream.close(frames.CANCEL)
        if self._session.has_output:
            self.schedule_write()

    def schedule_write(self) -> None:
        """Write the frames of the session soon."""
        if not self._is_scheduled:
            self._is_scheduled = True
            self._context.writes.add(self._flush_guarded)

    # Writing.

    def _flush_guarded(self) -> None:
        self._is_scheduled = False
        try:
            self._flush()
        except Exception:
            log.exception("a connection to an upstream was reset because of an internal error")
            self.abort("the gate had an internal error")

    def _flush(self) -> None:
        wire, session = self._wire, self._session
        if wire is None or wire.is_closed:
            return
        due, self._due, self._unopened = self._due, {}, 0
        for side in due:
            self._put_frames(side)
        if session.has_output and not wire.is_full:
            self._in_wire, self._in_output = self._in_output, {}
            self._heads_in_wire, self._heads_in_output = self._heads_in_output, []
            wire.write(session.take_output())
            session.is_paused = wire.is_full
        if session.has_failed:
            self.abort(session.failure)
        for side in due:
            side.update_full()
        self._deliver()

    def _put_frames(self, side: ServiceStream) -> None:
        stream = side.stream
        if stream is None:
            if self._session.is_ending:
                side.add_reset(frames.REFUSED_STREAM, failures.refused(side))
                self._arrived[side] = None
                return
            stream = self._session.open(self)
            self._sides[stream.id] = side
            self._heads_in_output.append(side)
        if side.put_frames(stream):
            self._in_output[side] = None

    # Called by the wire.

    def on_wire_open(self, wire: Wire) -> None:
        """Send the preface and the settings."""
        if self.is_closed:
            wire.abort()
            return
        self._wire = wire
        self._context.pool.count += 1
        self.scheme = b"http" if wire.tls is None else b"https"
        self.schedule_write()

    def may_write(self) -> bool:
        """Let each exchange with bytes in the next write check its permit."""
        if self.is_exempt or not (self._in_wire or self._has_orphan):
            return True
        now = self._context.clock()
        for side in self._in_wire:
            side.check_permit_now(now)  # a cut resets the connection
        return not (self._heads_in_wire or self._has_orphan) or self._is_gate_open(now)

    def _is_gate_open(self, now: Now) -> bool:
        return not is_closed_for_running(self._context.gate.snapshot, now)

    def on_written(self) -> None:
        """Let each exchange with bytes in the last write check that it was in time."""
        wire, session, sides = self._wire, self._session, self._in_wire
        heads = self._heads_in_wire
        assert wire is not None
        now = self._context.clock()
        for side in sides:
            side.position = wire.written_bytes
        if self._has_orphan:
            self._orphan_position = wire.written_bytes
        if not wire.is_full:
            self._in_wire, self._heads_in_wire = {}, []
            self._has_orphan = self._has_orphan and bool(self._in_output)
        for side in sides:
            side.report_write(now)
        # An exchange expects its head in its first write, but the kernel may have taken less.
        if heads and not self.is_exempt and not self._is_gate_open(now):
            for side in heads:
                side.report_late_head(now)
        if session.is_paused and not wire.is_full and not wire.is_closed:
            session.on_writable()
            self._deliver()
            self.schedule_write()

    def data_received(self, data: bytes) -> None:
        """Read frames, and pass on what they bring."""
        session, writes = self._session, self._context.writes
        writes.begin()
        try:
            session.receive(data)
            if not self.ready.done() and (session.has_settings or session.has_failed):
                self.ready.set_result("" if session.has_settings else failures.no_http2(data))
            self._deliver()
            if session.has_output or session.has_failed:
                self.schedule_write()
        finally:
            writes.end()

    def on_wire_closed(self, *, clean: bool) -> None:
        """Fail all requests that have no complete response."""
        if self.is_closed:
            return
        self.is_closed = True
        if self._wire is not None:
            self._context.pool.count -= 1
            self._failure = self._failure or self._wire.problem
        if not self.ready.done():
            self.ready.set_result(self._failure or failures.no_http2(b""))
        verb = "closed" if clean else "reset"
        self._failure = self._failure or f"the upstream {verb} the connection"
        for side in self._due:
            if side.stream is None:
                side.add_reset(frames.REFUSED_STREAM, failures.refused(side))
                self._arrived[side] = None
        self._session.close()
        self._deliver()

    # Called by the session.

    def on_interim(self, stream: Stream, head: Head) -> None:
        """Keep an interim response."""
        self._arrive(stream).add_interim(head)

    def on_head(self, stream: Stream, head: Head) -> None:
        """Keep a response head."""
        self._arrive(stream).add_head(head, ends=stream.has_received_all)

    def on_data(self, stream: Stream, data: bytes) -> None:
        """Keep payload."""
        self._arrive(stream).add_payload(data, ends=stream.has_received_all)

    def on_trailers(self, stream: Stream, trailers: Head) -> None:
        """Keep trailers."""
        self._arrive(stream).add_trailers(trailers)

    def on_reset(self, stream: Stream, code: int) -> None:
        """Note that the upstream, an error or the end of the connection has ended a stream."""
        detail = self._failure or self._session.failure or failures.reset_text(code)
        self._arrive(stream).add_reset(code, Problem(detail, self.address.text))

    def on_sent(self, stream: Stream, size: int) -> None:  # noqa: ARG002
        """Note that payload which had waited for a window has become frames."""
        self._in_output[self._arrive(stream)] = None

    def _arrive(self, stream: Stream) -> ServiceStream:
        side = self._sides[stream.id]
        self._arrived[side] = None
        return side

    def _deliver(self) -> None:
        if self._arrived:
            arrived, self._arrived = self._arrived, {}
            for side in arrived:
                side.deliver()
                side.update_full()
