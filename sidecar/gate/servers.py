"""The servers of one process: the proxy, and those that answer authorization requests.

While the proxy waits for its running exchanges at shutdown, the other servers go on answering, with
denials. A proxy that cannot connect to the sidecar may be configured to forward the request.
"""

import socket
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.request.parent_decision import DecisionTokens
from sidecar.gate import fd_limit
from sidecar.gate.proxy.context import Observer, Recorder
from sidecar.gate.proxy.fence_signer import FenceSigner
from sidecar.gate.proxy.server import Server, make_context
from sidecar.gate.shutdown import port_error
from sidecar.runtime.config.sections import Address, SidecarConfig, UnixAddress
from sidecar.runtime.host import clock
from sidecar.runtime.host.installation import install_command
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

if TYPE_CHECKING:
    from sidecar.gate.ext_authz.server import AuthzServer

# The keys below `spec.listen`.
INBOUND, AUTHZ_HTTP, AUTHZ_GRPC = "inbound", "authz.http", "authz.grpc"


class Servers:
    """All servers that the configuration asks for.

    Args:
        config: The configuration.
        gate: Its snapshot is read for each decision.
        recorder: Records decisions before they take effect.
        observer: Counts requests and errors.
        log: Gets a warning if the connection limit is lowered.
        fence: Signs permitted requests for the upstream, or None.
        tokens: Reads and makes tokens of parent decisions, or None.
        socks: Listening sockets by key. A server without any opens its own.

    Raises:
        StartError: gRPC is configured but not installed, or there are too few file descriptors.
    """

    def __init__(
        self,
        config: SidecarConfig,
        gate: Gate,
        recorder: Recorder,
        observer: Observer,
        log: Log,
        *,
        fence: FenceSigner | None,
        tokens: DecisionTokens | None,
        socks: Mapping[str, Sequence[socket.socket]],
    ) -> None:
        settings = fd_limit.fit_connections(config.proxy, log)
        records_clients = config.audit.client_address
        self._proxy: Server | None = None
        self._all: dict[str, Server | AuthzServer] = {}
        if settings.inbound is not None:
            self._proxy = self._all[INBOUND] = Server(
                settings,
                gate,
                clock.now,
                recorder,
                observer,
                fence,
                tokens=tokens,
                socks=socks.get(INBOUND, ()),
                records_clients=records_clients,
            )
        # The port that a proxy connects to says nothing about the upstream.
        any_port = replace(settings, transparent=False, pod_ports=())
        context = partial(
            make_context, any_port, gate, clock.now, recorder, observer, fence, tokens=tokens
        )
        if settings.authz_http is not None:
            from sidecar.gate.ext_authz.http_server import HttpServer  # noqa: PLC0415 (saves memory)

            given = socks.get(AUTHZ_HTTP, ())
            self._all[AUTHZ_HTTP] = HttpServer(context(), settings.authz_http, given)
        if settings.authz_grpc is not None:
            self._all[AUTHZ_GRPC] = _import_grpc_server()(
                context(), settings.authz_grpc, records_clients=records_clients
            )

    @property
    def in_flight(self) -> int:
        """The number of running exchanges and unanswered authorization requests."""
        return sum(server.in_flight for server in self._all.values())

    @property
    def connections(self) -> int:
        """The number of open HTTP connections of clients and proxies."""
        return sum(server.connections for server in self._all.values())

    @property
    def addresses(self) -> dict[str, Address | UnixAddress]:
        """The address of each server by its key; after `start`, with the real port."""
        return {key: server.address for key, server in self._all.items()}

    async def start(self) -> None:
        """Start to accept connections.

        Raises:
            StartError: A port cannot be opened. The others are closed again.
        """
        started: list[Server | AuthzServer] = []
        for key, server in self._all.items():
            try:
                await server.start()
            except OSError as error:
                for other in started:
                    await other.close()
                raise port_error(key, server.address, error) from None
            started.append(server)

    def gate_changed(self, snapshot: Snapshot) -> None:
        """Recheck all running exchanges, because the gate has a new snapshot."""
        if self._proxy is not None:
            self._proxy.gate_changed(snapshot)

    def begin_drain(self) -> None:
        """Ask clients and proxies to connect elsewhere."""
        for server in self._all.values():
            server.begin_drain()

    def stop_accepting(self) -> None:
        """Stop listening on the inbound port. Running exchanges continue."""
        if self._proxy is not None:
            self._proxy.stop_accepting()

    async def wait_for_accepted_streams(self) -> None:
        """Wait until each open stream of HTTP/2 was forwarded or denied."""
        if self._proxy is not None:
            await self._proxy.wait_for_accepted_streams()

    async def wait_idle(self, timeout_ms: int) -> bool:
        """Wait until no exchange is running. Return False if some still are after `timeout_ms`."""
        return self._proxy is None or await self._proxy.wait_idle(timeout_ms)

    async def close(self) -> None:
        """Cut the remaining exchanges, and close everything."""
        for server in self._all.values():
            await server.close()


def log_addresses(log: Log, addresses: Mapping[str, Address | UnixAddress]) -> None:
    """Log where the sidecar listens. The line of the inbound port names no listener."""
    for key, address in addresses.items():
        log.info(
            logs.LISTENING, address=str(address), **({} if key == INBOUND else {"listener": key})
        )


def _import_grpc_server() -> "Callable[..., AuthzServer]":
    try:
        from sidecar.gate.ext_authz.grpc_server import GrpcServer  # noqa: PLC0415 (needs an extra)
    except ImportError:
        details = f"the extra `extauthz` is not installed; run: {install_command('extauthz')}"
        raise StartError(f"spec.listen.{AUTHZ_GRPC}: {details}") from None
    return GrpcServer
