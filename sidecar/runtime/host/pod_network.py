"""Reads the variables by which the injector describes the network of a pod.

The gate, the agent and `epochgate intercept` read the same variables. They are no configuration
keys, so that the digest of the configuration does not depend on the addresses of a pod.
"""

import re
import socket
from collections.abc import Mapping
from typing import NamedTuple

MODE = "EPOCHGATE_POD_MODE"
PORTS = "EPOCHGATE_POD_PORTS"
EXCLUDE = "EPOCHGATE_POD_EXCLUDE"
ADDRESSES = "EPOCHGATE_POD_ADDRESSES"

STATUS_PORT = 17011
AGENT_PORT = 17014
# The ports on which the proxies of Linkerd and Istio listen, and the users that run them.
MESH_PORTS = (4140, 4143, 4190, 4191, 15000, 15001, 15004, 15006, 15008, 15020, 15021, 15053, 15090)
MESH_USERS = (1337, 2102)

_PORT_MAX = 65_535
_RANGE = re.compile(r"([0-9]{1,5})(?:-([0-9]{1,5}))?")


class PodNetwork(NamedTuple):
    """The network of an injected pod.

    Attributes:
        mode: `redirect` if rules send all ports to the gate, or `port` if the gate has the ports of
            the service at the addresses of the pod.
        addresses: The IP addresses of the pod, the primary one first.
        ports: In port mode, the gated ports.
        exclude: First and last port of each range that is not gated.
    """

    mode: str
    addresses: tuple[str, ...] = ()
    ports: tuple[int, ...] = ()
    exclude: tuple[tuple[int, int], ...] = ()

    def is_excluded(self, port: int) -> bool:
        """Return whether clients may reach a port without the gate."""
        return any(first <= port <= last for first, last in self.exclude)


def read(environment: Mapping[str, str]) -> PodNetwork | None:
    """Return the network of the pod, or None if this process does not run in an injected pod.

    Raises:
        ValueError: A variable is invalid. The message names it.
    """
    mode = environment.get(MODE)
    if mode is None:
        return None
    if mode not in ("redirect", "port"):
        raise ValueError(f"{MODE}: must be redirect or port (got {mode!r})")
    addresses = tuple(dict.fromkeys(_entries(environment, ADDRESSES)))
    for address in addresses:
        try:
            socket.inet_pton(family(address), address)
        except OSError:
            raise ValueError(f"{ADDRESSES}: must list IP addresses (got {address!r})") from None
    exclude = tuple(_port_range(EXCLUDE, entry) for entry in _entries(environment, EXCLUDE))
    pod = PodNetwork(mode, addresses, (), exclude)
    if mode == "redirect":
        return pod
    declared = [_port_range(PORTS, entry) for entry in _entries(environment, PORTS)]
    if not declared or any(first != last for first, last in declared):
        raise ValueError(f"{PORTS}: must list the ports of the service, such as 8000,9000")
    if not addresses:
        raise ValueError(f"{ADDRESSES}: must list the addresses of the pod (status.podIPs)")
    ports = dict.fromkeys(port for port, _ in declared if not pod.is_excluded(port))
    return pod._replace(ports=tuple(ports))


def family(address: str) -> socket.AddressFamily:
    """Return the family of an IP address."""
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def _entries(environment: Mapping[str, str], name: str) -> list[str]:
    text = environment.get(name, "")
    return text.split(",") if text else []


def _port_range(name: str, entry: str) -> tuple[int, int]:
    if found := _RANGE.fullmatch(entry):
        first, last = int(found[1]), int(found[2] or found[1])
        if 0 < first <= last <= _PORT_MAX:
            return first, last
    raise ValueError(
        f"{name}: must list ports from 1 to {_PORT_MAX}, or ranges with the smaller port first "
        f"(got {entry!r})"
    )
