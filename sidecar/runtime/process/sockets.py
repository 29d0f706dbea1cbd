"""Opens listening sockets, for the ports of all roles.

Source: Linux: ip(7); unix(7).
"""

import errno
import socket
import stat
from itertools import product
from pathlib import Path

from sidecar.runtime.config.sections import Address, Proxy, UnixAddress
from sidecar.runtime.host import pod_network

BACKLOG = 1024
UNIX_MODE = 0o660  # owner and group may connect


# `localhost` may have an address of a family that this machine doesn't support.
_ABSENT = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)


_IP_FREEBIND = 15


def open_sockets(settings: Proxy) -> list[socket.socket]:
    """Return listening sockets for the configured address, and then for the ports of the pod.

    Raises:
        OSError: An address can't be bound. For an address of the pod, `filename2` names it.
    """
    socks = _open_inbound(settings)
    for host, port in product(settings.pod_addresses, settings.pod_ports):
        try:
            socks.append(
                _listening(pod_network.family(host), (host, port), both=False, in_pod=True)
            )
        except OSError as error:
            for sock in socks:
                sock.close()
            error.filename2 = Address(host, port)
            raise
    return socks


def _open_inbound(settings: Proxy) -> list[socket.socket]:
    """Return one listening socket for each IP address of the configured host."""
    where = settings.inbound
    assert where is not None
    if isinstance(where, UnixAddress):
        return [_open_unix(where)]
    if settings.transparent and where.host == "::":
        # One dual-stack socket, so that the redirection works the same for IPv4 and IPv6.
        if socket.has_dualstack_ipv6():
            return [_listening(socket.AF_INET6, ("::", where.port), both=True)]
        return [_listening(socket.AF_INET, ("", where.port), both=False)]
    results = socket.getaddrinfo(
        where.host, where.port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
    )
    socks: list[socket.socket] = []
    absent: OSError | None = None
    for family, address in dict.fromkeys((item[0], item[4]) for item in results):
        try:
            socks.append(_listening(family, address, both=False))
        except OSError as error:
            if error.errno not in _ABSENT:
                for sock in socks:
                    sock.close()
                raise
            absent = error
    if absent is not None and not socks:
        raise absent
    return socks


def _listening(
    family: int, address: tuple[str | int | bytes, ...], *, both: bool, in_pod: bool = False
) -> socket.socket:
    sock = socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if in_pod:
            # The agent has reserved the port, and a new IPv6 address may not be usable yet.
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            sock.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, not both)
        sock.bind(address)
        sock.listen(BACKLOG)
        sock.setblocking(False)  # noqa: FBT003 (its one argument)
    except OSError:
        sock.close()
        raise
    return sock


def _open_unix(where: UnixAddress) -> socket.socket:
    """Bind a temporary path and rename it, so that the socket has its mode when it becomes visible.

    Raises:
        OSError: Another process listens on the path, or the path is not a socket.
    """
    _refuse_taken(where.path)
    beside = where.beside
    _refuse_taken(beside)
    beside.unlink(missing_ok=True)
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        sock.bind(str(beside))
        beside.chmod(UNIX_MODE)
        sock.listen(BACKLOG)
        sock.setblocking(False)  # noqa: FBT003 (its one argument)
        beside.rename(where.path)
    except OSError:
        sock.close()
        beside.unlink(missing_ok=True)
        raise
    return sock


def _refuse_taken(path: Path) -> None:
    """Raise an error if another process listens on the path, or if it is not a socket."""
    try:
        is_socket = stat.S_ISSOCK(path.lstat().st_mode)
    except FileNotFoundError:
        return
    if not is_socket:
        raise FileExistsError(None, "the path exists, but is no socket", str(path))
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.setblocking(False)  # noqa: FBT003 (its one argument)
        try:
            probe.connect(str(path))
        except (ConnectionRefusedError, FileNotFoundError):
            return  # the process that made the socket has ended without removing it
        except BlockingIOError:
            pass  # the backlog is full, so a process is listening
    raise OSError(None, "another process listens on this socket", str(path))
