"""Opens the status port and the public port of a role."""

import socket
import ssl
from typing import TYPE_CHECKING

from sidecar.runtime.config.sections import Address, Proxy
from sidecar.runtime.process.sockets import open_sockets
from sidecar.runtime.process.start_error import StartError, system_message
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

if TYPE_CHECKING:
    from aiohttp import web


async def listen(
    app: "web.Application",
    address: Address,
    log: Log,
    port: str = "status",
    *,
    tls: ssl.SSLContext | None = None,
) -> "web.AppRunner":
    """Open a port of another role in the same way as the inbound port, and log its address.

    Args:
        app: Serves the requests.
        address: The configured address.
        log: Gets the actual address.
        port: Name of the port under spec.listen.
        tls: The TLS settings, if the port uses TLS.

    Raises:
        StartError: the port cannot be opened.
    """
    from sidecar.runtime.telemetry import http_server  # noqa: PLC0415 (sidecars do not load aiohttp)

    socks = open_port(address, port, ())
    runner = await http_server.serve(app, socks, tls)
    log_address(log, port, address, socks[0])
    return runner


def open_port(address: Address, port: str, pod_addresses: tuple[str, ...]) -> list[socket.socket]:
    """Return the sockets of the port `spec.listen.<port>`.

    Raises:
        StartError: the port cannot be opened.
    """
    settings = Proxy(inbound=address, pod_addresses=pod_addresses, pod_ports=(address.port,))
    try:
        return open_sockets(settings)
    except OSError as error:
        raise StartError(
            f"{port} port: {address}: {system_message(error)}; change spec.listen.{port}"
        ) from None


def log_address(log: Log, port: str, address: Address, sock: socket.socket) -> None:
    """Log where a port listens. The system may have chosen its number."""
    event = logs.STATUS_LISTENING if port == "status" else logs.PUBLIC_LISTENING
    log.info(event, address=str(Address(address.host, sock.getsockname()[1])))
