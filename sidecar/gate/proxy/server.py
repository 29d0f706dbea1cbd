"""The data plane of one process: its listener, its connections and its timers.

* No timer ends an exchange by itself. When a timer fires, each connection checks the clocks and the
  gate, and decides. One timer runs until the lease expires and one ticks every `TICK_S` for all
  other timeouts, so no request needs a timer of its own.
* The tick checks the lease as well, because a change of the wall clock doesn't move timers.
* Both timers run only while a client is connected, or bytes wait for an upstream in the kernel.
"""

import asyncio
import socket
from collections.abc import Sequence
from typing import cast

from sidecar.core.decision.gate import Gate, closed_reason, is_closed_for_running, same_decisions
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.request.parent_decision import DecisionTokens
from sidecar.gate.proxy.connection_limit import Connections
from sidecar.gate.proxy.context import Observer, ProxyContext, Recorder
from sidecar.gate.proxy.downstream import DownstreamConnection
from sidecar.gate.proxy.downstream_http2.connection import Http2ClientConnection
from sidecar.gate.proxy.fence_signer import FenceSigner
from sidecar.gate.proxy.http1.body_decoder import BodyLimits
from sidecar.gate.proxy.http1.client_address import ClientAddresses
from sidecar.gate.proxy.http1.request_parser import RequestParser
from sidecar.gate.proxy.http2.heads import RequestReader
from sidecar.gate.proxy.http2.memory_budget import MemoryBudget
from sidecar.gate.proxy.listener import Inbound, Listener
from sidecar.gate.proxy.mirror import MirrorParser
from sidecar.gate.proxy.open_connection import OpenConnection  # noqa: TC001
from sidecar.gate.proxy.request_body_files import BodyFiles
from sidecar.gate.proxy.upstream.pool import UpstreamPool
from sidecar.gate.proxy.write_batch import WriteBatch
from sidecar.runtime.config import sections
from sidecar.runtime.config.sections import Address, UnixAddress
from sidecar.runtime.host.clock import Clock

TICK_S = 0.25  # timeouts fire late by at most this
WAIT_STEP_S = 0.02
DELIVERY_S = 0.5  # time for clients to read the reply or event that ends their exchange at shutdown
TURN_LINES = 256  # chunk lines read in one turn of the event loop: about half a millisecond


def make_context(
    settings: sections.Proxy,
    gate: Gate,
    clock: Clock,
    recorder: Recorder,
    observer: Observer,
    fence: FenceSigner | None = None,
    *,
    tokens: DecisionTokens | None = None,
    records_clients: bool = False,
) -> ProxyContext:
    """Return what all connections of one listener share. The arguments are those of `Server`."""
    limits = settings.limits
    return ProxyContext(
        limits=limits,
        timeouts=settings.timeouts,
        gate=gate,
        clock=clock,
        recorder=recorder,
        observer=observer,
        fence=fence,
        tokens=tokens,
        pool=UpstreamPool(settings, clock),
        inbound=Inbound(settings),
        half_close=settings.half_close,
        records_traceparent=settings.records_traceparent,
        client_addresses=ClientAddresses(settings.forwarded_for, recorded=records_clients),
        body_files=BodyFiles.from_settings(settings),
        request_parser=MirrorParser(limits) if settings.mirror else RequestParser(limits),
        stream_reader=RequestReader(limits),
        http2_memory=MemoryBudget(limits.stream_memory_bytes),
        writes=WriteBatch(),
        request_body_limits=BodyLimits(
            limits.chunk_line_bytes, limits.trailer_bytes, limits.body_bytes, TURN_LINES
        ),
    )


class Server:
    """The data plane of one process.

    Args:
        settings: Addresses, limits and timeouts.
        gate: Its snapshot is read for each decision.
        clock: Reads the boot-time clock and the wall clock.
        recorder: Records decisions before they take effect.
        observer: Counts requests and errors.
        fence: Signs permitted requests for the upstream; None if the upstream checks no signature.
        tokens: Reads and makes tokens of parent decisions; None without a key for them.
        socks: Listening sockets from `sockets.open_sockets`; if empty, the server opens its own.
        records_clients: Whether audit records contain the client's address.
    """

    def __init__(
        self,
        settings: sections.Proxy,
        gate: Gate,
        clock: Clock,
        recorder: Recorder,
        observer: Observer,
        fence: FenceSigner | None = None,
        *,
        tokens: DecisionTokens | None = None,
        socks: Sequence[socket.socket] = (),
        records_clients: bool = False,
    ) -> None:
        limits = settings.limits
        self._connections: Connections[OpenConnection] = Connections(
            limits.connections, self._start_timers
        )
        self._listener = Listener(settings, socks)
        self._tick_timer: asyncio.TimerHandle | None = None
        self._expiry_timer: asyncio.TimerHandle | None = None
        self._last_snapshot = gate.snapshot
        self._context = make_context(
            settings,
            gate,
            clock,
            recorder,
            observer,
            fence,
            tokens=tokens,
            records_clients=records_clients,
        )
        self._pool = self._context.pool
        self._tls = None
        if settings.tls is not None:
            from sidecar.gate.proxy.tls.port import TlsPort  # noqa: PLC0415 (saves memory)

            self._tls = TlsPort(
                settings.tls,
                settings.timeouts,
                self._connections,
                self._make_connection,
                observer.on_tls_failure,
                clock,
            )

    @property
    def connections(self) -> int:
        """The number of open client connections."""
        return len(self._connections)

    @property
    def upstream_connections(self) -> int:
        """The number of open upstream connections, in use or not."""
        return self._pool.count

    @property
    def in_flight(self) -> int:
        """The number of running exchanges."""
        return self._context.in_flight

    @property
    def address(self) -> Address | UnixAddress:
        """The address of the listener; after `start`, with the real port instead of port 0."""
        return self._listener.address

    async def start(self) -> tuple[str, int]:
        """Start to accept connections.

        Returns:
            Host and port of the listener; for a Unix socket, its path and 0.

        Raises:
            OSError: The address can't be bound.
        """
        self._context.http2_memory.call_soon = asyncio.get_running_loop().call_soon
        await self._listener.start(self._make_connection, self._tls)
        self._pool.start()
        self.gate_changed(self._context.gate.snapshot)
        where = self.address
        return (where.host, where.port) if isinstance(where, Address) else (str(where.path), 0)

    def _make_connection(self) -> asyncio.Protocol:
        return cast("asyncio.Protocol", DownstreamConnection(self._context, self._connections))

    def gate_changed(self, snapshot: Snapshot) -> None:
        """Recheck all running exchanges, because the gate has a new snapshot."""
        if snapshot.routes is not self._last_snapshot.routes:
            self._pool.clear()
        if self._tick_timer is None:  # there is no connection
            self._last_snapshot = snapshot
            return
        self._recheck_exchanges(snapshot)
        self._last_snapshot = snapshot
        self._schedule_expiry(snapshot)

    def begin_drain(self) -> None:
        """Add `connection: close` to each response, so that clients connect elsewhere.

        A connection whose response head was sent before stays open for one more request, because
        the client may have sent that request already.
        """
        self._context.draining = True

    def stop_accepting(self) -> None:
        """Stop listening and close idle connections. Running exchanges continue."""
        self._context.draining = self._context.stopping = True
        self._listener.close()
        for connection in tuple(self._connections):
            connection.drain()

    async def wait_for_accepted_streams(self) -> None:
        """Wait until each open stream of HTTP/2 was forwarded or denied."""
        while any(  # noqa: ASYNC110
            isinstance(one, Http2ClientConnection) and one.has_waiting_stream
            for one in self._connections
        ):
            await asyncio.sleep(WAIT_STEP_S)

    async def wait_idle(self, timeout_ms: int) -> bool:
        """Wait until no exchange is running, and the upstreams have all that was sent.

        Returns:
            False if exchanges were still running after `timeout_ms`.
        """
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                # An event would cost time for each exchange.
                while self._context.in_flight or self._pool.delivering:  # noqa: ASYNC110
                    await asyncio.sleep(WAIT_STEP_S)
        except TimeoutError:
            return False
        return True

    async def close(self) -> None:
        """Cut the remaining exchanges in a way that clients can detect, and close everything."""
        self.stop_accepting()
        now = self._context.clock()
        for connection in tuple(self._connections):
            connection.stop(now)
        self._pool.cut_deliveries()
        await self._wait_delivered()
        self._stop_timers()
        for connection in tuple(self._connections):
            connection.abort()
        await self._pool.close()
        await self._listener.wait_closed()
        await asyncio.sleep(0)  # asyncio calls `connection_lost` in the next turn

    async def _wait_delivered(self) -> None:
        # A client that has read the end of its response closes the connection.
        for _ in range(int(DELIVERY_S / WAIT_STEP_S)):
            if not any(connection.is_ending for connection in self._connections):
                return
            await asyncio.sleep(WAIT_STEP_S)

    def _start_timers(self) -> None:
        if self._tick_timer is None:
            self._tick_timer = asyncio.get_running_loop().call_later(TICK_S, self._on_tick)
            self._schedule_expiry(self._context.gate.snapshot)

    def _stop_timers(self) -> None:
        for handle in (self._tick_timer, self._expiry_timer):
            if handle is not None:
                handle.cancel()
        self._tick_timer = self._expiry_timer = None

    def _recheck_exchanges(self, snapshot: Snapshot) -> None:
        now = self._context.clock()
        if same_decisions(snapshot, self._last_snapshot) and closed_reason(snapshot, now) is None:
            return  # nothing has changed that could end an exchange
        ends_deliveries = self._ends_deliveries(snapshot, now)
        if ends_deliveries:
            self._pool.cut_deliveries()
        for connection in tuple(self._connections):
            connection.recheck(now)
            if ends_deliveries:
                connection.recheck_ended()

    def _ends_deliveries(self, snapshot: Snapshot, now: Now) -> bool:
        """Return whether the rules have changed, or the gate is closed except for a shutdown."""
        is_closed = is_closed_for_running(snapshot, now)
        return is_closed or not same_decisions(snapshot, self._last_snapshot)

    def _schedule_expiry(self, snapshot: Snapshot) -> None:
        if self._expiry_timer is not None:
            self._expiry_timer.cancel()
            self._expiry_timer = None
        if snapshot.lease is None:
            return
        now = self._context.clock()
        left_ns = min(
            snapshot.lease.deadline - now.boot,
            (snapshot.lease.wall_deadline - now.wall) * NS_PER_MS,
        )
        if left_ns > 0:
            loop = asyncio.get_running_loop()
            self._expiry_timer = loop.call_later(left_ns / 1e9, self._on_lease_expiry)

    def _on_lease_expiry(self) -> None:
        snapshot = self._context.gate.snapshot
        self._recheck_exchanges(snapshot)
        self._schedule_expiry(snapshot)

    def _on_tick(self) -> None:
        if not len(self._connections) and not self._pool.delivering:
            self._pool.idle.clear()
            self._stop_timers()
            return
        self._tick_timer = asyncio.get_running_loop().call_later(TICK_S, self._on_tick)
        self._recheck_exchanges(self._context.gate.snapshot)
        now = self._context.clock()
        self._pool.idle.clear()
        self._pool.close_delivered(now)
        self._connections.tick()
        for connection in tuple(self._connections):
            connection.tick(now)
