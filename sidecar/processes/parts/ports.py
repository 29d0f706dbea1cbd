"""Opens the status port of a process, and the public port of an authority."""

import ssl
from collections.abc import Mapping
from dataclasses import replace

from aiohttp import web

from sidecar import pod_network
from sidecar.config.problem import ConfigError, Problem
from sidecar.config.read import Loaded
from sidecar.config.sections import Address, Proxy, SidecarConfig
from sidecar.processes.start_error import StartError, system_message
from sidecar.proxy.listener import open_sockets
from sidecar.telemetry import http_server, logs
from sidecar.telemetry.logs import Log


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


async def listen(
    app: web.Application,
    address: Address,
    log: Log,
    port: str = "status",
    pod_addresses: tuple[str, ...] = (),
    *,
    tls: ssl.SSLContext | None = None,
) -> web.AppRunner:
    """Open a port in the same way as the inbound port, and log its address.

    Args:
        app: Serves the requests.
        address: The configured address.
        log: Gets the actual address.
        port: Name of the port under spec.listen.
        pod_addresses: Further addresses at which the same port is opened.
        tls: The TLS settings, if the port uses TLS.

    Raises:
        StartError: the port cannot be opened.
    """
    settings = Proxy(inbound=address, pod_addresses=pod_addresses, pod_ports=(address.port,))
    try:
        runner = await http_server.serve(app, open_sockets(settings), tls)
    except OSError as error:
        raise StartError(
            f"{port} port: {address}: {system_message(error)}; change spec.listen.{port}"
        ) from None
    event = logs.STATUS_LISTENING if port == "status" else logs.PUBLIC_LISTENING
    log.info(event, address=str(Address(address.host, runner.addresses[0][1])))
    return runner
