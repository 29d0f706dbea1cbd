"""Opens the status port of a process, and the public port of an authority."""

import socket
import ssl
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from sidecar import pod_network
from sidecar.config.problem import ConfigError, Problem
from sidecar.config.read import Loaded
from sidecar.config.sections import Address, Proxy, SidecarConfig
from sidecar.processes.reporting.status_server import StatusServer
from sidecar.processes.start_error import StartError, system_message
from sidecar.proxy.listener import open_sockets
from sidecar.telemetry import logs
from sidecar.telemetry.logs import Log
from sidecar.telemetry.status_port import Routes

if TYPE_CHECKING:
    from aiohttp import web


def add_pod_ports(
    loaded: Loaded[SidecarConfig], environment: Mapping[str, str]
) -> Loaded[SidecarConfig]:
    """Return the configuration with the addresses and ports of the pod, if the gate was injected.

    Raises:
        ConfigError: A variable of the injector is invalid.
    """
    try:
        pod = pod_network.read(environment)
    except ValueError as error:
        raise ConfigError([Problem("", str(error))]) from None
    if pod is None:
        return loaded
    proxy = replace(loaded.config.proxy, pod_addresses=pod.addresses, pod_ports=pod.ports)
    return replace(loaded, config=replace(loaded.config, proxy=proxy))


async def open_status_port(
    routes: Routes, address: Address, log: Log, pod_addresses: tuple[str, ...]
) -> StatusServer:
    """Open the status port of a sidecar, also at the addresses of its pod, and log its address.

    Raises:
        StartError: the port cannot be opened.
    """
    socks = _open(address, "status", pod_addresses)
    server = StatusServer(routes, socks)
    await server.start()
    _log_address(log, "status", address, socks[0])
    return server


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
    from sidecar.telemetry import http_server  # noqa: PLC0415 (sidecars do not load aiohttp)

    socks = _open(address, port, ())
    runner = await http_server.serve(app, socks, tls)
    _log_address(log, port, address, socks[0])
    return runner


def _open(address: Address, port: str, pod_addresses: tuple[str, ...]) -> list[socket.socket]:
    settings = Proxy(inbound=address, pod_addresses=pod_addresses, pod_ports=(address.port,))
    try:
        return open_sockets(settings)
    except OSError as error:
        raise StartError(
            f"{port} port: {address}: {system_message(error)}; change spec.listen.{port}"
        ) from None


def _log_address(log: Log, port: str, address: Address, sock: socket.socket) -> None:
    event = logs.STATUS_LISTENING if port == "status" else logs.PUBLIC_LISTENING
    log.info(event, address=str(Address(address.host, sock.getsockname()[1])))
