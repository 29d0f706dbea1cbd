"""Opens the inbound listener, and checks which upstreams its connections may reach.

The listener is a TCP port, a Unix socket, or a TCP port to which the kernel redirects connections
(`listen.transparent`). Upstreams always come from the signed route table. The settings here can
only restrict them:

* `listen.upstream` names the only upstream that this listener may reach.
* With `listen.transparent`, a request may only reach the port that its client connected to before
  the redirection. The kernel is asked once per connection for that port. Requests on connections
  that were not redirected are denied, because their destination is unknown.
* In a pod in port mode, the sidecar listens on the ports of the service, at the addresses of the
  pod. There, too, a request may only reach the port that its client connected to.
* With `listen.mirror`, no upstream may be reached (`mirror.py`).

A Unix socket can't be reset, so its client can't distinguish a cut from a normal end. Requests
whose response could end only with the connection are denied there (`Inbound.can_reset`).

Source: Linux: linux/netfilter_ipv4.h; ip6_tables.h; unix(7).
"""

import asyncio
import ipaddress
import socket
import struct
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol

from sidecar.core.reason import Reason
from sidecar.core.rules.routes import UpstreamAddress
from sidecar.runtime.config.sections import Address, Proxy, UnixAddress
from sidecar.runtime.process.sockets import (
    BACKLOG,
    open_sockets,
)

if TYPE_CHECKING:
    from sidecar.gate.proxy.tls.port import TlsPort

_SO_ORIGINAL_DST: Final = 80  # at SOL_IP; IP6T_SO_ORIGINAL_DST has the same number at SOL_IPV6
_V4: Final = struct.Struct("!HH4s8x")  # sockaddr_in: family (host order, not read), port, address
_V6: Final = struct.Struct("!HHI16sI")  # sockaddr_in6: family, port, flow, address, scope
_SOL_IP, _SOL_IPV6 = socket.IPPROTO_IP, socket.IPPROTO_IPV6

_SocketFile = tuple[Path, int]  # the path of a Unix socket, and its inode
IpAddress = ipaddress.IPv4Address | ipaddress.IPv6Address


class Accepted(Protocol):
    """An accepted TCP socket, or the object by which an event loop represents it."""

    def getsockname(self) -> tuple[Any, ...]:
        """Return the local address: host, port, and more for IPv6."""
        ...

    def getsockopt(self, level: int, option: int, size: int, /) -> bytes:
        """Return an option of the socket."""
        ...


class Inbound:
    """Checks which upstreams the connections of a listener may reach.

    Args:
        settings: The settings `upstream`, `transparent` and `mirror`.

    Attributes:
        permits_any_upstream: Whether every upstream in the signed route table may be reached.
        is_mirror: Whether the listener gets only copies of requests, and may reach no upstream.
        can_reset: Whether clients can distinguish a cut connection from a normal end.
    """

    __slots__ = (
        "_fixed",
        "_keeps_port",
        "_transparent",
        "can_reset",
        "is_mirror",
        "permits_any_upstream",
    )

    def __init__(self, settings: Proxy) -> None:
        self._fixed = settings.upstream
        self._transparent = settings.transparent
        self._keeps_port = settings.transparent or bool(settings.pod_ports)
        self.is_mirror = settings.mirror
        is_restricted = settings.upstream is not None or self._keeps_port or settings.mirror
        self.permits_any_upstream = not is_restricted
        self.can_reset = not isinstance(settings.inbound, UnixAddress)

    def destination(self, transport: asyncio.BaseTransport) -> Address | None:
        """Return where the client connected to, or None if that is unknown or does not matter."""
        if self._transparent:
            sock = transport.get_extra_info("socket")
            return None if sock is None else original_destination(sock)
        local = transport.get_extra_info("sockname") if self._keeps_port else None
        return Address(*local[:2]) if isinstance(local, tuple) else None

    def check_upstream(
        self, upstream: UpstreamAddress, destination: Address | None
    ) -> Reason | None:
        """Return why a request must not be forwarded to an upstream, or None if it may be.

        Args:
            upstream: The upstream of the signed route.
            destination: The original destination of the connection.
        """
        if self._keeps_port:
            if destination is None:
                return Reason.NOT_REDIRECTED
            if destination.port != upstream.port:
                return Reason.UPSTREAM_MISMATCH
        fixed = self._fixed
        if fixed is not None and (
            upstream.port != fixed.port or _ip(upstream.host) != _ip(fixed.host)
        ):
            return Reason.UPSTREAM_MISMATCH
        return None


def original_destination(sock: Accepted) -> Address | None:
    """Return the original destination of a connection, or None if it was not redirected."""
    try:
        host, port = sock.getsockname()[:2]
        here = Address(str(_ip(host)), port)
        if isinstance(_ip(host), ipaddress.IPv4Address):  # true for IPv4 clients of a dual socket
            _, port, raw = _V4.unpack(sock.getsockopt(_SOL_IP, _SO_ORIGINAL_DST, _V4.size))
        else:
            option = sock.getsockopt(_SOL_IPV6, _SO_ORIGINAL_DST, _V6.size)
            _, port, _, raw, _ = _V6.unpack(option)
    except (OSError, ValueError, struct.error):
        return None  # the kernel doesn't track connections, so it can't redirect them either
    original = Address(str(ipaddress.ip_address(raw)), port)
    return None if original == here else original


@lru_cache(maxsize=256)
def _ip(host: str) -> IpAddress:
    address = ipaddress.ip_address(host.partition("%")[0])  # without the scope of an IPv6 address
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return mapped or address


class Listener:
    """The listening sockets of one process.

    Args:
        settings: The address to listen on.
        socks: Listening sockets from `open_sockets`. If there are any, their owner also removes the
            file of a Unix socket.
    """

    def __init__(self, settings: Proxy, socks: Sequence[socket.socket] = ()) -> None:
        assert settings.inbound is not None
        self._settings = settings
        self._given = socks
        self._servers: list[asyncio.Server] = []
        self._tls: TlsPort | None = None
        self._file: _SocketFile | None = None
        self.address: Address | UnixAddress = settings.inbound

    async def start(
        self, make_connection: Callable[[], asyncio.Protocol], tls: "TlsPort | None" = None
    ) -> None:
        """Start to accept connections.

        Args:
            make_connection: Returns the protocol for a new connection.
            tls: Takes the new connections instead, if the listener uses TLS.

        Raises:
            OSError: The address can't be bound.
        """
        where = self._settings.inbound
        socks = self._given or open_sockets(self._settings)
        if isinstance(where, UnixAddress):
            if not self._given:
                self._file = (where.path, where.path.stat().st_ino)
        else:
            self.address = Address(*socks[0].getsockname()[:2])
        if tls is not None:
            self._tls, make_connection = tls, tls.accept
            tls.start()
        loop = asyncio.get_running_loop()
        for sock in socks:
            if sock.family == socket.AF_UNIX:
                server = await loop.create_unix_server(make_connection, sock=sock, backlog=BACKLOG)
            else:
                server = await loop.create_server(make_connection, sock=sock, backlog=BACKLOG)
            self._servers.append(server)

    def close(self) -> None:
        """Stop listening, and remove the file of a Unix socket."""
        for server in self._servers:
            server.close()
        if self._tls is not None:
            self._tls.stop_accepting()
        if self._file is not None:
            (path, inode), self._file = self._file, None
            with suppress(OSError):
                if path.stat().st_ino == inode:  # another process may have replaced the file
                    path.unlink()

    async def wait_closed(self) -> None:
        """Wait until the last connection has closed."""
        for server in self._servers:
            await server.wait_closed()
        if self._tls is not None:
            self._tls.close()
