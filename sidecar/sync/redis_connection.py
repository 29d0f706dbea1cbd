"""One connection to a Redis peer.

* It is opened to one IP address. The certificate is checked against the host name.
* The size of replies is limited before they are buffered (`resp.py`).
* It is closed at once, and unsent commands are dropped.
"""

import asyncio
import socket
import ssl
from collections.abc import Sequence

from sidecar.core.follower.events import WriteCommand
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply
from sidecar.sync.peer_diagnosis import CLOSED_AFTER_HANDSHAKE, SELECT_DENIED, describe_error
from sidecar.sync.resp import LINE_MAX_BYTES, Reply, ReplyReader, Scalar, encode

# Ends a subscription 25 s after its peer has disappeared. macOS calls TCP_KEEPIDLE TCP_KEEPALIVE.
_KEEPALIVE = {"TCP_KEEPIDLE": 10, "TCP_KEEPALIVE": 10, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}
KEEPALIVE: dict[int, int] = {
    getattr(socket, name): value for name, value in _KEEPALIVE.items() if hasattr(socket, name)
}


class Connection:
    """Sends commands and reads their replies, which arrive in the same order.

    Args:
        reader: Reads from the peer.
        writer: Writes to the peer.

    Attributes:
        address: The IP address of the peer, or "" before it is set.
    """

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.address = ""
        self._writer = writer
        self._replies = ReplyReader(reader)

    async def log_in(self, login: Sequence[str], db: int) -> None:
        """Log in and select the database, if the peer needs that.

        Args:
            login: User name and password, only a password, or nothing.
            db: Number of the database.

        Raises:
            PeerError, OSError: The peer can't be used.
        """
        commands: list[WriteCommand] = [("AUTH", *login)] if login else []
        commands += [("SELECT", str(db))] if db else []
        if not commands:
            return
        await self.send(commands)
        for command in commands:
            try:
                reply = await self.reply()
            except PeerError as error:
                if command[0] == "SELECT" and "NOPERM" in error.detail:
                    raise PeerError(error.fault, SELECT_DENIED.format(db=db)) from None
                raise
            if reply != "OK":
                raise PeerError(PeerFault.PROTOCOL, "unexpected reply to the login")

    async def send(self, commands: Sequence[WriteCommand]) -> None:
        """Send commands. This returns when the peer has read most of them."""
        if self.is_closing:
            # The peer has reset the idle connection. uvloop would raise RuntimeError for a write.
            raise PeerError(PeerFault.CLOSED, "the peer closed the connection")
        self._writer.write(encode(commands))
        await self._writer.drain()

    async def reply(self) -> Reply:
        """Return the next reply. An error reply raises PeerError."""
        return await self._replies.read()

    async def any_reply(self, value_max_bytes: int) -> BatchReply:
        """Return the next reply, also if it is an error or too long (`ReplyReader.read_any`)."""
        return await self._replies.read_any(value_max_bytes)

    async def start_of_array(self, count_max: int) -> list[Scalar]:
        """Return the first values of the next reply. The connection cannot be used afterwards."""
        return await self._replies.read_start_of_array(count_max)

    async def skip_until(self, tag: bytes) -> None:
        """Read replies up to and including `tag`. Malformed replies raise PeerError."""
        while True:
            self.limit(LINE_MAX_BYTES)
            if await self.any_reply(len(tag)) == tag:
                return

    def explain(self, error: PeerError | OSError) -> PeerError:
        """Return the cause of an error. TLS servers close silently without a client certificate."""
        if isinstance(error, OSError):
            error = PeerError(PeerFault.CLOSED, describe_error(error))
        encrypted = self._writer.get_extra_info("ssl_object") is not None
        if error.fault is PeerFault.CLOSED and encrypted and self._replies.is_silent:
            return PeerError(error.fault, CLOSED_AFTER_HANDSHAKE)
        return error

    def limit(self, max_bytes: int) -> None:
        """Set the maximum number of bytes for all following replies together."""
        self._replies.limit(max_bytes)

    @property
    def is_closing(self) -> bool:
        """Whether the connection has closed."""
        return self._writer.transport.is_closing()

    def abort(self) -> None:
        """Close the connection at once. A normal close would wait until all data was sent."""
        self._writer.transport.abort()


async def connect_socket(address: str, port: int) -> socket.socket:
    """Connect to one IP address over TCP. Failures raise OSError."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setblocking(False)  # noqa: FBT003 (its one argument)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in KEEPALIVE.items():
            sock.setsockopt(socket.IPPROTO_TCP, option, value)
        await asyncio.get_running_loop().sock_connect(sock, (address, port))
    except BaseException:
        sock.close()
        raise
    return sock


async def open_connection(
    sock: socket.socket, context: ssl.SSLContext | None, name: str
) -> Connection:
    """Return a connection over a connected socket.

    Args:
        sock: The socket; the connection will close it.
        context: The TLS settings, or None for plain TCP.
        name: The host name that the certificate has to contain.

    Raises:
        OSError: The TLS handshake failed (`ssl.SSLError`), or the connection did.
    """
    if context is None:
        return Connection(*await asyncio.open_connection(sock=sock))
    return Connection(*await asyncio.open_connection(sock=sock, ssl=context, server_hostname=name))
