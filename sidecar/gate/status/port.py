"""Opens the status port of a sidecar, and finds the addresses of its pod."""

from collections.abc import Mapping
from dataclasses import replace

from aiohttp import web

from sidecar.gate import fd_limit
from sidecar.runtime.config.problem import ConfigError, Problem
from sidecar.runtime.config.read import Loaded
from sidecar.runtime.config.sections import Address, SidecarConfig
from sidecar.runtime.host import pod_network
from sidecar.runtime.process.ports import listen
from sidecar.runtime.telemetry import http_server
from sidecar.runtime.telemetry.logs import Log
from sidecar.runtime.telemetry.status_port import Routes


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
) -> web.AppRunner:
    """Open the status port of a sidecar, also at the addresses of its pod, and log its address.

    Raises:
        StartError: the port cannot be opened.
    """
    app, limit = http_server.status_application(routes), fd_limit.fit_status_connections()
    return await listen(app, address, log, pod_addresses=pod_addresses, connections_max=limit)
