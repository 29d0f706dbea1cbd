"""Reserves the ports of the service at the addresses of the pod, in port mode.

The agent binds each port without listening. While the gate is down, the kernel therefore refuses
connections, and a service that binds all addresses gets "address in use". The sockets have
SO_REUSEPORT, which lets in only sockets of the same user, that is, those of the gate. They lack
SO_REUSEADDR, which would let in everybody.

Source: socket(7), ip(7), proc_net(5).
"""

import errno
import os
import socket
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from sidecar.runtime.host import pod_network
from sidecar.runtime.host.pod_network import PodNetwork

_IP_FREEBIND = 15
_IPV4_BYTES = 4
_LISTEN = "0A"
# A pod with one IP version can still be reached with the other, for example at a link-local
# address. A socket at any address of that version keeps the service from binding all of them. These
# addresses are reserved for documentation (RFC 5737, RFC 3849).
_UNUSED = {socket.AF_INET: "192.0.2.117", socket.AF_INET6: "2001:db8::117"}


class Listening(NamedTuple):
    """A TCP port on which a process of another user listens."""

    port: int
    is_loopback: bool


def reserve(pod: PodNetwork) -> list[socket.socket]:
    """Return sockets that reserve all gated ports for as long as they are open.

    Raises:
        OSError: A port cannot be bound. `filename` is the port.
    """
    families = {pod_network.family(address) for address in pod.addresses}
    addresses = [*pod.addresses, *(one for kind, one in _UNUSED.items() if kind not in families)]
    socks: list[socket.socket] = []
    for port in pod.ports:
        for address in addresses:
            try:
                socks.append(sock := socket.socket(pod_network.family(address), socket.SOCK_STREAM))
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
                sock.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
                sock.bind((address, port))
            except OSError as error:
                if error.errno == errno.EAFNOSUPPORT and address not in pod.addresses:
                    continue  # the kernel has no IPv6, so the service cannot use it either
                for sock in socks:
                    sock.close()
                raise OSError(error.errno, error.strerror, port) from None
    return socks


def listening_ports() -> Iterator[Listening]:
    """Yield the ports on which the other containers of the pod listen."""
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        with suppress(OSError), open(table, encoding="ascii") as lines:  # noqa: PTH123 (no pathlib)
            next(lines, "")
            for line in lines:
                _, local, _, state, _, _, _, user, *_ = line.split()
                if state != _LISTEN:
                    break  # the kernel lists listening sockets first
                if int(user) != os.geteuid():
                    address, _, port = local.partition(":")
                    yield Listening(int(port, 16), _is_loopback(address))


def _is_loopback(hexadecimal: str) -> bool:
    words = (int(hexadecimal[at : at + 8], 16) for at in range(0, len(hexadecimal), 8))
    raw = b"".join(word.to_bytes(4, sys.byteorder) for word in words)
    text = socket.inet_ntop(socket.AF_INET if len(raw) == _IPV4_BYTES else socket.AF_INET6, raw)
    return text == "::1" or text.removeprefix("::ffff:").startswith("127.")
