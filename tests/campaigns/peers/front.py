"""A proxy in front of a peer that fails as a network can.

It forwards bytes unread, and therefore also works with TLS.
"""

import asyncio
import contextlib
import random
import socket
import struct

HOST = "127.0.0.1"
CHUNK = 65_536
RESET = struct.pack("ii", 1, 0)  # SO_LINGER: close with RST
SLOW_S = 0.4  # more than any batch may take
DROP_S = (0.05, 0.6)  # life of a connection that is dropped at random


class Front:
    """One address of a peer.

    Args:
        target: Port of the server behind the proxy.
        host: Address of the listener.
        port: Port of the listener; 0 for any.
    """

    def __init__(self, target: int, host: str = HOST, port: int = 0) -> None:
        self.target = target
        self.host, self.port = host, port
        self.mode = "pass"
        self._server: asyncio.Server | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._held: list[socket.socket] = []

    async def open(self) -> "Front":
        """Listen."""
        self._server = await asyncio.start_server(self._accept, self.host, self.port)
        self.port = self._server.sockets[0].getsockname()[1]
        return self

    async def fail(self, mode: str, target: int | None = None) -> None:
        """End all connections; new ones get `mode` and lead to `target`.

        Args:
            mode: pass, refuse, unreachable, silent, close, slow or drop.
            target: Port of another server.
        """
        self.mode, self.target = mode, target or self.target
        if mode in ("refuse", "unreachable"):
            self._stop_listening()
        if mode == "unreachable":
            await self._fill()
        for task in list(self._tasks):
            task.cancel()

    async def freeze(self) -> None:
        """Stop forwarding without closing a connection, as if the network were lost."""
        self.mode = "silent"

    async def close(self) -> None:
        """Close the listener and all connections."""
        self._stop_listening()
        for sock in self._held:
            sock.close()
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _stop_listening(self) -> None:
        if self._server is not None:
            self._server.close()
            self._server = None

    async def _fill(self) -> None:
        """Listen with a full queue: the kernel then drops each SYN, as a firewall does."""
        full = socket.socket()
        full.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        full.bind((self.host, self.port))
        full.listen(0)
        self._held.append(full)
        for _ in range(3):
            sock = socket.socket()
            sock.setblocking(False)  # noqa: FBT003 (its one argument)
            sock.connect_ex((self.host, self.port))
            self._held.append(sock)

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._tasks.add(task)
        try:
            await self._serve(reader, writer)
        except (OSError, asyncio.CancelledError, TimeoutError):
            pass  # that is what it is for
        finally:
            self._tasks.discard(task)
            _reset(writer)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self.mode == "close":
            await reader.read(1)
            return
        if self.mode == "silent":
            await asyncio.Event().wait()
        behind, to_behind = await asyncio.open_connection(HOST, self.target)
        life_s = random.uniform(*DROP_S) if self.mode == "drop" else None
        try:
            async with asyncio.timeout(life_s), asyncio.TaskGroup() as tasks:
                tasks.create_task(self._carry(reader, to_behind))
                tasks.create_task(self._carry(behind, writer))
        except* OSError:
            pass
        finally:
            _reset(to_behind)

    async def _carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(CHUNK):
            if self.mode == "silent":
                await asyncio.Event().wait()
            if self.mode == "slow":
                await asyncio.sleep(SLOW_S)
            writer.write(data)
            await writer.drain()
        raise ConnectionResetError


def _reset(writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        sock: socket.socket = writer.get_extra_info("socket")
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
    writer.transport.abort()
