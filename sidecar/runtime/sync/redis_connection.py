"""One connection to a Redis peer.

* It is opened to one IP address. The certificate is checked against the host name.
* The size of replies is limited before they are buffered (`resp.py`).
* Replies are parsed and passed on as they arrive, without a task or a future.
* It is closed at once, and unsent commands are dropped.
"""

import asyncio
import socket
import ssl
from collections import deque
from collections.abc import Sequence
from typing import Protocol, cast

from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply
from sidecar.runtime.sync.peer_diagnosis import (
    CLOSED_AFTER_HANDSHAKE,
    SELECT_DENIED,
    describe_error,
)
from sidecar.runtime.sync.resp import NO_REPLIES, Replies, ReplyParser
from sidecar.runtime.sync.resp_commands import Command, encode

GREETING_BYTES = 1024  # limit for the replies to AUTH and SELECT
TURN_BYTES = 64 * 1024  # after a larger piece, the event loop first does its other work

# Ends an idle connection 25 s after its peer has gone. macOS calls TCP_KEEPIDLE TCP_KEEPALIVE.
_KEEPALIVE = {"TCP_KEEPIDLE": 10, "TCP_KEEPALIVE": 10, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}
KEEPALIVE: dict[int, int] = {
    getattr(socket, name): value for name, value in _KEEPALIVE.items() if hasattr(socket, name)
}


class Listener(Protocol):
    """Is told what arrives on a connection."""

    def on_replies(self, replies: Replies) -> None:
        """Take the complete replies to the oldest batch."""

    def on_messages(self, messages: list[bytes]) -> None:
        """Take the messages of a channel that have arrived."""

    def on_failure(self, error: PeerError) -> None:
        """Take the reason why the connection has closed. No further replies follow."""


class _Question:
    """Waits for the replies to one batch."""

    def __init__(self) -> None:
        self.done: asyncio.Future[PeerError | None] = asyncio.get_running_loop().create_future()

    def on_replies(self, replies: Replies) -> None:  # noqa: ARG002 (the caller has them)
        if not self.done.done():
            self.done.set_result(None)

    def on_messages(self, messages: list[bytes]) -> None:
        pass  # the caller limits the time

    def on_failure(self, error: PeerError) -> None:
        if not self.done.done():
            self.done.set_result(error)


class Connection(asyncio.Protocol):
    """Sends batches of commands and parses their replies, which arrive in the same order.

    Attributes:
        address: The IP address of the peer, or "" before it is set.
        listener: Is told what arrives, or None.
        error: Why the connection has closed, or None while it is open.
    """

    def __init__(self) -> None:
        self.address = ""
        self.listener: Listener | None = None
        self.error: PeerError | None = None
        self._transport: asyncio.Transport
        self._parser = ReplyParser()
        self._expected: deque[Replies] = deque()
        self._is_silent_tls = False  # whether nothing has followed a TLS handshake yet

    async def log_in(self, login: Sequence[str], db: int) -> None:
        """Log in and select the database, if the peer needs that.

        Args:
            login: User name and password, only a password, or nothing.
            db: Number of the database.

        Raises:
            PeerError: The peer can't be used.
        """
        commands: list[Command] = [("AUTH", *login)] if login else []
        commands += [("SELECT", str(db))] if db else []
        if not commands:
            return
        try:
            replies = await self.ask(commands, GREETING_BYTES)
        except PeerError as error:
            if db and "NOPERM" in error.detail:  # AUTH needs no permission
                raise PeerError(error.fault, SELECT_DENIED.format(db=db)) from None
            raise
        if any(reply != "OK" for reply in replies):
            raise PeerError(PeerFault.PROTOCOL, "unexpected reply to the login")

    async def ask(self, commands: Sequence[Command], max_bytes: int) -> list[BatchReply]:
        """Return the replies to commands, on a connection that nothing else uses.

        Raises:
            PeerError: The peer replied with an error or too much, and the connection was closed.
        """
        self.listener = question = _Question()
        replies = Replies(len(commands), max_bytes)
        self.send(encode(commands), replies)
        if (error := await question.done) is not None:
            raise error
        return replies.values

    def send(self, commands: bytes, replies: Replies) -> None:
        """Send a batch. The listener gets its replies, or at once the error of an earlier close."""
        if not self.is_closing:  # uvloop would raise RuntimeError for a write
            self._expected.append(replies)
            self._transport.write(commands)
        elif self.error is None:
            self.connection_lost(None)
        elif self.listener is not None:
            self.listener.on_failure(self.error)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Take the transport from the event loop."""
        self._transport = cast("asyncio.Transport", transport)
        self._is_silent_tls = transport.get_extra_info("ssl_object") is not None

    def data_received(self, data: bytes) -> None:
        """Parse bytes from the peer, and pass on each complete batch."""
        self._is_silent_tls = False
        parser, expected = self._parser, self._expected
        parser.feed(data)
        if len(data) > TURN_BYTES and not self.is_closing:
            # uvloop would read up to 8 MB in a row, and a peer could stop the process for seconds.
            self._transport.pause_reading()
            asyncio.get_running_loop().call_soon(self._resume_reading)
        is_complete = True
        while is_complete and parser.has_bytes and self.error is None:
            try:
                is_complete = parser.parse(expected[0] if expected else NO_REPLIES)
            except PeerError as error:
                self.fail(error)
                return
            if messages := parser.messages:
                parser.messages = []
                if self.listener is not None:
                    self.listener.on_messages(messages)
            if is_complete and self.listener is not None and self.error is None:
                self.listener.on_replies(expected.popleft())

    def _resume_reading(self) -> None:
        if not self.is_closing:
            self._transport.resume_reading()

    def eof_received(self) -> None:
        """Close the connection, because no further reply can arrive."""
        self.connection_lost(None)

    def connection_lost(self, exc: Exception | None) -> None:
        """Report why the connection has closed."""
        detail = "the peer closed the connection" if exc is None else describe_error(exc)
        # TLS servers close silently if they don't accept the client's certificate.
        self.fail(
            PeerError(PeerFault.CLOSED, CLOSED_AFTER_HANDSHAKE if self._is_silent_tls else detail)
        )

    def fail(self, error: PeerError) -> None:
        """Close the connection, and tell the listener."""
        if self.error is not None:
            return
        self.error = error
        self._transport.abort()  # a normal close would wait until all data was sent
        if self.listener is not None:
            self.listener.on_failure(error)

    @property
    def is_closing(self) -> bool:
        """Whether the connection has closed."""
        return self.error is not None or self._transport.is_closing()

    def abort(self) -> None:
        """Close the connection at once, without telling the listener."""
        self.listener = None
        self.connection_lost(None)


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
    _, connection = await asyncio.get_running_loop().create_connection(
        Connection, sock=sock, ssl=context, server_hostname=None if context is None else name
    )
    return connection
