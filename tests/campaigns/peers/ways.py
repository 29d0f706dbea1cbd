"""The ways in which the third peer of a fleet fails."""

import asyncio
import contextlib
import datetime as dt
import json
import re
import socket
import ssl
from collections.abc import Awaitable, Callable
from pathlib import Path

from tests.campaigns.peers.front import HOST, Front
from tests.support.tls import Authority, TlsServer
from tests.support.valkey import ValkeyServer

NAME = "peer3.test"
ELSEWHERE = "127.0.0.3"  # all of 127.0.0.0/8 is this machine
COMMAND = re.compile(rb"(?:^|\r\n)\*\d+\r\n\$")


class AnyServer(TlsServer):
    """A server that starts with any certificate, even one that no client accepts."""

    def _ping(self, port: int) -> bytes:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(*self._probe)
        with (
            socket.create_connection((HOST, port), timeout=1) as plain,
            context.wrap_socket(plain) as probe,
        ):
            probe.sendall(b"PING\r\n")
            return probe.recv(64)


class Scene:
    """The third peer: a server, and the proxy in front of it.

    Args:
        folder: Folder for servers and certificates.
        tls: Whether the peer uses TLS.
        ca: Signs its certificates.
    """

    def __init__(self, folder: Path, ca: Authority, *, tls: bool) -> None:
        self.folder, self.ca, self.tls = folder, ca, tls
        self.front = Front(0)
        self.server: ValkeyServer
        self._servers: list[ValkeyServer] = []
        self._closing: list[Callable[[], None]] = []
        self._fronts = [self.front]

    async def open(self) -> "Scene":
        """Start the server, healthy and empty."""
        self.server = await self.another("well")
        self.front.target = self.server.port
        await self.front.open()
        self.resolve(HOST)
        return self

    @property
    def peer(self) -> dict[str, str]:
        """Return the peer as configurations name it."""
        scheme = "rediss" if self.tls else "redis"
        return {
            "id": "p3", "url": f"{scheme}://{NAME}:{self.front.port}/0",
            **({"caFile": str(self.ca.file)} if self.tls else {}),
        }  # fmt: skip

    async def another(
        self, name: str, options: dict[str, str] | None = None, ca: Authority | None = None
    ) -> ValkeyServer:
        """Start another server with a certificate for the peer's name."""
        folder, settings = self.folder / name, dict(options or {})
        made: ValkeyServer
        if self.tls:
            signs = ca or self.ca
            cert, key = signs.issue(f"{name}-named", HOST, NAME)
            files = {"tls-cert-file": str(cert), "tls-key-file": str(key)}
            made = AnyServer(folder, signs, files | settings)
        else:
            made = ValkeyServer(folder, settings)
        await asyncio.to_thread(made.start)
        self._servers.append(made)
        return made

    def resolve(self, answer: str) -> None:
        """Set the answer of the name server: an address, "hang" or "fail"."""
        said = answer if answer in ("hang", "fail") else [answer]
        (self.folder / "names.json").write_text(json.dumps({NAME: said}))

    async def elsewhere(self, server: ValkeyServer) -> None:
        """Make a server available at another address too, with the same port."""
        self._fronts.append(await Front(server.port, ELSEWHERE, self.front.port).open())

    async def scripted(self, reply: bytes) -> int:
        """Start a server that gives one reply to every command, and return its port."""

        async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.suppress(ConnectionError):
                while data := await reader.read(65536):
                    writer.write(reply * len(COMMAND.findall(data)))
            writer.transport.abort()

        context = None
        if self.tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*self.ca.issue("scripted", HOST, NAME))
        server = await asyncio.start_server(talk, HOST, 0, ssl=context)
        self._closing.append(server.close)
        port: int = server.sockets[0].getsockname()[1]
        return port

    async def close(self) -> None:
        for front in self._fronts:
            await front.close()
        for close in self._closing:
            close()
        for server in self._servers:
            server.stop()


Way = Callable[[Scene], Awaitable[None]]


async def refuse(scene: Scene) -> None:
    """Nothing listens."""
    await scene.front.fail("refuse")


async def unreachable(scene: Scene) -> None:
    """A firewall drops each packet."""
    await scene.front.fail("unreachable")


async def silent(scene: Scene) -> None:
    """Connections are accepted and never answered; with TLS, the handshake hangs."""
    await scene.front.fail("silent")


async def frozen(scene: Scene) -> None:
    """The server is stopped while connections are open."""
    scene.server.pause()


async def slow(scene: Scene) -> None:
    """Each reply takes longer than the time limit."""
    await scene.front.fail("slow")


async def closing(scene: Scene) -> None:
    """Each connection is closed at its first byte; over TLS the handshake fails."""
    await scene.front.fail("close")


async def dropping(scene: Scene) -> None:
    """Connections are reset at random."""
    await scene.front.fail("drop")


async def loading(scene: Scene) -> None:
    """The server is loading its data."""
    reply = b"-LOADING Redis is loading the dataset in memory\r\n"
    await scene.front.fail("pass", await scene.scripted(reply))


async def full(scene: Scene) -> None:
    """The memory is full: reads succeed, writes fail."""
    scene.server.do("CONFIG", "SET", "maxmemory", "1")


async def read_only(scene: Scene) -> None:
    """The server is a replica whose primary is down."""
    scene.server.do("REPLICAOF", HOST, "1")


async def replaced(scene: Scene) -> None:
    """An empty server takes its place."""
    await scene.front.fail("pass", (await scene.another("empty")).port)


async def password(scene: Scene) -> None:
    """The server requires a password that the fleet does not have."""
    other = await scene.another("locked", {"requirepass": "another"})
    await scene.front.fail("pass", other.port)


async def moved(scene: Scene) -> None:
    """The name resolves to another address, and the old one is silent."""
    await scene.elsewhere(scene.server)
    scene.resolve(ELSEWHERE)
    await scene.front.fail("silent")


async def name_hangs(scene: Scene) -> None:
    """The name server does not answer, and all connections are closed."""
    scene.resolve("hang")
    await scene.front.fail("pass")


async def name_fails(scene: Scene) -> None:
    """The name does not exist any more, and all connections are closed."""
    scene.resolve("fail")
    await scene.front.fail("refuse")


async def unknown_authority(scene: Scene) -> None:
    """The certificate is signed by an unknown authority."""
    other = await scene.another("foreign", ca=Authority(scene.folder, "foreign-ca"))
    await scene.front.fail("pass", other.port)


async def other_name(scene: Scene) -> None:
    """The certificate is for another name."""
    cert, key = scene.ca.issue("misnamed", "other.test")
    files = {"tls-cert-file": str(cert), "tls-key-file": str(key)}
    await scene.front.fail("pass", (await scene.another("other-name", files)).port)


async def expired(scene: Scene) -> None:
    """The certificate has expired."""
    ended = dt.datetime.now(dt.UTC) - dt.timedelta(hours=1)
    made = scene.ca._ca.issue_cert(HOST, NAME, not_after=ended)
    cert = scene.folder / "expired.pem"
    made.private_key_and_cert_chain_pem.write_to_path(cert)
    files = {"tls-cert-file": str(cert), "tls-key-file": str(cert)}
    await scene.front.fail("pass", (await scene.another("expired", files)).port)


async def client_certificate(scene: Scene) -> None:
    """The server requires a client certificate that the fleet does not have."""
    other = await scene.another("asking", {"tls-auth-clients": "yes"})
    await scene.front.fail("pass", other.port)


async def no_tls(scene: Scene) -> None:
    """The server no longer uses TLS."""
    plain = ValkeyServer(scene.folder / "plain")
    await asyncio.to_thread(plain.start)
    scene._servers.append(plain)
    await scene.front.fail("pass", plain.port)


ANY: tuple[Way, ...] = (
    refuse, unreachable, silent, frozen, slow, closing, dropping, loading, full, read_only,
    replaced, password, moved, name_hangs, name_fails,
)  # fmt: skip
ONLY_TLS: tuple[Way, ...] = (unknown_authority, other_name, expired, client_certificate, no_tls)
