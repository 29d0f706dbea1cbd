"""Handshakes, frames, and a tunnel through a world whose both ends the test holds."""

import asyncio
from dataclasses import dataclass, replace

from sidecar.core import canonical
from sidecar.core.rules import policy
from tests.gate.proxy.world import DRAIN_MS, WAIT_S, Client, Received, World, request

# The key and its digest are the example of RFC 6455 section 1.3.
KEY = "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
ACCEPT = b"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"
LINES = f"Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n{KEY}"
SWITCHED = b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: WebSocket\r\n" + ACCEPT + b"\r\n"
TEXT, CLOSE = 0x81, 0x88


def handshake(target: str = "/ws", lines: str = LINES) -> bytes:
    return request("GET", target, lines)


def frame(payload: bytes, first: int = TEXT, *, masked: bool = False) -> bytes:
    """Return a frame. Its mask consists of zeros, so the payload stays readable."""
    size, mark = len(payload), 0x80 * masked
    if size < 126:
        length = bytes([mark | size])
    elif size < 65536:
        length = bytes([mark | 126]) + size.to_bytes(2)
    else:
        length = bytes([mark | 127]) + size.to_bytes(8)
    return bytes([first]) + length + bytes(4 * masked) + payload


def rule(name: str, *paths: str, websocket: bool = True, **fields) -> policy.RuleBody:
    headers = (policy.HeaderEquals(name="upgrade", value="websocket"),) if websocket else ()
    fields = {"action": "permit", "methods": (), "in_flight": "cut"} | fields
    return policy.RuleBody(name=name, paths=paths, headers=headers, **fields)


RULES = (
    rule("requests", "/**", websocket=False),
    rule("drain", "/drain", in_flight=policy.DrainBody(drain_ms=DRAIN_MS)),
    rule("sockets", "/ws"),
)


def sign(world: World, rules=RULES, **fields) -> None:
    """Put a policy in force."""
    body = policy.PolicyBody(type=policy.TYPE, name="p", rules=rules, **fields)
    world.base = replace(world.base, policy=policy.parse(canonical.dump(body)))
    world.open()


@dataclass
class Tunnel:
    """Both ends of a connection through the gate. `service` is the service's end."""

    client: Client
    service: Client

    async def closed_with(self) -> tuple[int, str]:
        """Return code and reason of the close frame, which must be the client's last bytes."""
        data = await self.client.ended()
        assert data[:2] == bytes([CLOSE, len(data) - 2]), data
        return int.from_bytes(data[2:4]), data[4:].decode()


async def read(side: Client, size: int) -> bytes:
    return await asyncio.wait_for(side.reader.readexactly(size), WAIT_S)


async def offered(world: World, sent: bytes = handshake()) -> Tunnel:
    """Send a handshake, and return when the service has it. The service has not answered."""
    ends = asyncio.Queue()

    async def hand_over(_: Received, writer: asyncio.StreamWriter) -> None:
        ends.put_nowait(Client(writer._reader, writer))
        await asyncio.Event().wait()

    world.service.answer = hand_over
    client = await world.connect()
    client.send(sent)
    service = await asyncio.wait_for(ends.get(), WAIT_S)
    world.clients.append(service)
    return Tunnel(client, service)


async def opened(world: World, sent: bytes = handshake()) -> Tunnel:
    tunnel = await offered(world, sent)
    tunnel.service.send(SWITCHED)
    assert (await tunnel.client.head())[0] == 101
    return tunnel
