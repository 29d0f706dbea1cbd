"""TLS for the inbound listener: from the accepted socket to a transport for a client connection.

* A handshake counts against `limits.connections`, can be evicted, and must be complete within
  `timeouts.head`. Only then does the connection for requests exist.
* A connection is reset when the client's certificate expires, or its CA is removed. Shortly before
  the expiry, it is drained, so that a client with a renewed certificate loses no request.
"""

import asyncio
import ssl
from collections.abc import Callable
from typing import Any

from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.reason import Reason
from sidecar.gate.proxy.connection_limit import Connections
from sidecar.gate.proxy.tls import failures
from sidecar.gate.proxy.tls.client_certificate import ClientCertificate, ClientCertificates
from sidecar.gate.proxy.tls.filter import TlsFilter
from sidecar.gate.proxy.tls.handshake import Handshake, HandshakeOwner, HandshakeQueue
from sidecar.gate.proxy.tls.transport import TlsTransport
from sidecar.runtime.config.credential_files import ServerTls
from sidecar.runtime.config.sections import Timeouts
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.process.tls_renewal import RenewedTls

TICK_S = 0.25
DRAIN_MS = 60_000  # before a client's certificate expires, but at most half of the time left

# Takes the reason, the problem in words, the address of the client and the time.
OnFailure = Callable[[Reason, str, str, Now], None]


class TlsPort(HandshakeOwner):
    """The TLS connections of one listener.

    Args:
        settings: The section `tls`.
        timeouts: Has the time for a handshake, and for reading the answer to a failed one.
        connections: Enforces the limit for connections.
        make_connection: Returns the protocol for a connection whose handshake is complete. It needs
            the methods `drain` and `stop`, as does any protocol that replaces it.
        on_failure: Counts and logs failures.
        clock: Reads the clocks.

    Raises:
        StartError: A file cannot be used.
    """

    def __init__(
        self,
        settings: ServerTls,
        timeouts: Timeouts,
        connections: Connections[Any],
        make_connection: Callable[[], asyncio.Protocol],
        on_failure: OnFailure,
        clock: Clock,
    ) -> None:
        self.clock = clock
        self.queue = HandshakeQueue(clock)
        self._tls = RenewedTls(settings)
        self._certificates = ClientCertificates(settings.trust_domain)
        self._timeouts = timeouts
        self._connections = connections
        self._make_connection = make_connection
        self._on_failure = on_failure
        self._handshakes: set[Handshake] = set()
        # The clients with a certificate, and the wall time from which each is drained.
        self._verified: dict[TlsTransport, tuple[ClientCertificate, int]] = {}
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Start to watch the files."""
        self._tls.start()

    def accept(self) -> asyncio.Protocol:
        """Return the protocol for a new socket."""
        self.queue.note_accepted()
        return Handshake(self)

    def stop_accepting(self) -> None:
        """Close the connections whose handshake is not complete."""
        for handshake in tuple(self._handshakes):
            handshake.abort()

    def close(self) -> None:
        """Stop all timers, after the connections have closed."""
        self._tls.stop()
        if self._timer is not None:
            self._timer.cancel()

    def admit(self, handshake: Handshake) -> bool:
        """Count a new connection, and return whether there is room for it."""
        if not self._connections.add_handshake(handshake):
            return False
        self._handshakes.add(handshake)
        self._start_timer()
        return True

    def make_filter(self) -> TlsFilter:
        """Return the state for a handshake that begins now."""
        return TlsFilter(self._tls.context, None)

    def on_established(self, handshake: Handshake, tls: TlsFilter, data: bytes) -> None:
        """Start the connection for requests, if the client's certificate is still good."""
        wall = self.clock().wall
        try:
            client = self._certificates.read(tls.ssl_object)
        except ValueError as error:
            handshake.fail(str(error))
            return
        if client is not None and (problem := client.problem(self._tls.context, wall)):
            handshake.fail(problem)
            return
        self.forget(handshake)
        caller = "" if client is None else client.caller
        transport = TlsTransport(
            handshake.raw, tls, caller, self._make_connection(), self._on_damaged, self._on_closed
        )
        if client is not None:
            drain_ms = min(DRAIN_MS, (client.not_after - wall) // 2)
            self._verified[transport] = client, client.not_after - drain_ms
        transport.begin(data, has_eof=handshake.has_eof)

    def report(self, reason: Reason, problem: str, transport: Any) -> None:  # noqa: ANN401 (any loop's)
        """Count and log a failure."""
        peer = transport.get_extra_info("peername")
        self._on_failure(reason, problem, peer[0] if isinstance(peer, tuple) else "", self.clock())

    def forget(self, handshake: Handshake) -> None:
        """Stop counting a connection."""
        self._handshakes.discard(handshake)
        self._connections.discard_handshake(handshake)
        self.queue.remove(handshake)

    def _on_damaged(self, transport: TlsTransport, error: ssl.SSLError | None) -> None:
        problem = failures.of_client(error) if error else "the client keeps trying to renegotiate"
        self.report(Reason.REQUEST_MALFORMED, problem, transport)

    def _on_closed(self, transport: TlsTransport) -> None:
        self._verified.pop(transport, None)

    def _start_timer(self) -> None:
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(TICK_S, self._on_tick)

    def _on_tick(self) -> None:
        self._timer = None
        if self._handshakes or self._verified:
            self._start_timer()
            now = self.clock()
            self._check_handshakes(now)
            self._check_certificates(now)

    def _check_handshakes(self, now: Now) -> None:
        head_ns, linger_ns = (
            self._timeouts.head_ms * NS_PER_MS,
            self._timeouts.linger_ms * NS_PER_MS,
        )
        for handshake in tuple(self._handshakes):
            if linger_ns and handshake.failed_at and now.boot - handshake.failed_at >= linger_ns:
                handshake.abort()
            elif head_ns and now.boot - handshake.waiting_since >= head_ns:
                handshake.abort(Reason.REQUEST_TIMEOUT, "the handshake exceeded timeouts.head")
        self.queue.schedule()

    def _check_certificates(self, now: Now) -> None:
        context = self._tls.context
        for transport, (client, drain_at) in tuple(self._verified.items()):
            if problem := client.problem(context, now.wall):
                del self._verified[transport]
                self.report(Reason.REQUEST_MALFORMED, problem, transport)
                transport.get_protocol().stop(now, Reason.CERTIFICATE_ENDED)
                transport.reset()
            elif now.wall >= drain_at:
                transport.get_protocol().drain()
