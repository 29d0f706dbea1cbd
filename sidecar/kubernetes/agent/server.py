"""The HTTP server of the agent: one GET request for each connection, and only a status in return.

Everybody who can reach the pod can reach this port. To keep such clients from crowding out the
kubelet, the server makes room for a new connection by closing the oldest one of the address that
has the most connections.
"""

import re
import selectors
import socket
from collections.abc import Iterator
from contextlib import suppress

from sidecar.runtime.host import clock

CONNECTIONS_MAX = 512  # below the usual limit of 1024 descriptors
BACKLOG = 4096
HEAD_TIMEOUT_NS = 5_000_000_000

_ACCEPTS_MAX = 64  # in one round, so that open connections get their turn
_HEAD_MAX_BYTES = 32 * 1024
_KEPT_BYTES = 512  # the request line up to the name of the probe
_REQUEST = re.compile(rb"GET (/[!-~]*)")
_BAD_REQUEST = 400


class Client:
    """A connection to the agent.

    Attributes:
        since: When it was accepted, in nanoseconds of boot time.
        target: The start of the request target; empty until the request is complete.
    """

    __slots__ = ("address", "end", "received_bytes", "since", "socket", "start", "target")

    def __init__(self, sock: socket.socket, address: str) -> None:
        self.socket = sock
        self.address = address
        self.since: int = clock.now().boot
        self.target = ""
        self.start = self.end = b""
        self.received_bytes = 0


class Server:
    """Accepts requests, and keeps them until they are answered.

    Raises:
        OSError: The port cannot be opened.
    """

    def __init__(self, port: int) -> None:
        if socket.has_dualstack_ipv6():
            self._listener = socket.create_server(
                ("::", port), family=socket.AF_INET6, backlog=BACKLOG, dualstack_ipv6=True
            )
        else:
            self._listener = socket.create_server(("", port), backlog=BACKLOG)
        self._wakeups, self._waker = socket.socketpair()
        self._selector = selectors.DefaultSelector()
        for sock in (self._listener, self._wakeups, self._waker):
            sock.settimeout(0)
        self._selector.register(self._listener, selectors.EVENT_READ)
        self._selector.register(self._wakeups, selectors.EVENT_READ)
        self._by_address: dict[str, dict[Client, None]] = {}
        self._clients: dict[Client, None] = {}  # the oldest first

    @property
    def wakeup_fd(self) -> int:
        """The descriptor for `signal.set_wakeup_fd`."""
        return self._waker.fileno()

    def wake(self) -> None:
        """Let `receive` return. Other threads may call this."""
        with suppress(BlockingIOError):
            self._waker.send(b"\0")

    def waiting(self) -> list[Client]:
        """Return the clients that wait for a response."""
        return [client for client in self._clients if client.target]

    def receive(self, timeout_s: float) -> Iterator[Client]:
        """Wait until something happens, and yield the clients whose request has arrived."""
        for key, _ in self._selector.select(timeout_s):
            if key.fileobj is self._wakeups:
                self._wakeups.recv(4096)
            elif key.fileobj is self._listener:
                yield from filter(self._read, self._accept())
            elif key.data in self._clients and self._read(key.data):
                yield key.data

    def close_idle(self) -> None:
        """Close the connections on which no request has arrived in time."""
        limit = clock.now().boot - HEAD_TIMEOUT_NS
        for client in [one for one in self._clients if not one.target and one.since < limit]:
            self._close(client)

    def respond(self, client: Client, status: int) -> None:
        """Send the status, and close the connection."""
        with suppress(OSError):
            client.socket.send(
                b"HTTP/1.1 %d \r\ncontent-length: 0\r\nconnection: close\r\n\r\n" % status
            )
        self._close(client)

    def _accept(self) -> Iterator[Client]:
        for _ in range(_ACCEPTS_MAX):
            try:
                sock, (address, *_) = self._listener.accept()
            except OSError:
                return
            if len(self._clients) >= CONNECTIONS_MAX:
                of_one_address = max(self._by_address.values(), key=len)
                self._close(next(iter(of_one_address)))
            sock.settimeout(0)
            client = Client(sock, address)
            self._clients[client] = None
            self._by_address.setdefault(address, {})[client] = None
            self._selector.register(sock, selectors.EVENT_READ, client)
            yield client

    def _read(self, client: Client) -> bool:
        """Read what has arrived, and return whether this completes the request."""
        try:
            data = client.socket.recv(_HEAD_MAX_BYTES)
        except BlockingIOError:
            return False
        except OSError:
            data = b""
        client.received_bytes += len(data)
        if not data or client.target or client.received_bytes > _HEAD_MAX_BYTES:
            self._close(client)
            return False
        client.start = (client.start + data)[:_KEPT_BYTES]
        if b"\r\n\r\n" not in client.end + data:
            client.end = (client.end + data)[-3:]
            return False
        found = _REQUEST.match(client.start)
        if found is None:
            self.respond(client, _BAD_REQUEST)
            return False
        client.target = found[1].decode()
        return True

    def _close(self, client: Client) -> None:
        self._selector.unregister(client.socket)
        client.socket.close()
        del self._clients[client]
        del self._by_address[client.address][client]
        if not self._by_address[client.address]:
            del self._by_address[client.address]
