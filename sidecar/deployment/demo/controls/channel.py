"""The messages between the controls and the command `epochgate demo`, as lines of JSON.

The channel is a socket that the command passes as standard input. The token travels through it too,
because other users of the machine could read a command line.
"""

import asyncio
from typing import Literal

import msgspec

from sidecar.deployment.local_fleet.processes import HOST

Operation = Literal[
    "silence", "resume", "cut", "reconnect", "issue", "halt", "clear", "kill", "start"
]


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """The first message: where the fleet is, and who may use the controls.

    Attributes:
        port: Loopback port of the controls.
        console_port: Loopback port of the console, whose pages may call the controls.
        token: The bearer token.
        folder: Folder of the fleet.
        domain: Its domain.
        ttl_ms: Life of a lease.
        peer_port: Port of the third peer, which no button pauses.
        issuer: ID of the key with which the authority signs beats.
        gate_urls: URL of each sidecar for clients. The page shows the first sidecar.
        status_url: URL of the first sidecar's status port.
        journals: Folder of each sidecar's audit log.
        received: File to which the upstream appends the decision ID of each request.
    """

    port: int
    console_port: int
    token: str
    folder: str
    domain: str
    ttl_ms: int
    peer_port: int
    issuer: str
    gate_urls: tuple[str, ...]
    status_url: str
    journals: tuple[str, ...]
    received: str

    @property
    def url(self) -> str:
        """URL of the controls."""
        return f"http://{HOST}:{self.port}"


class Request(msgspec.Struct, frozen=True):
    """What the command is asked to do.

    Attributes:
        operation: What to do.
        halt_id: For `clear`: the halt.
        keys: For `clear`: the number of keys that sign.
        reason: For `issue`: the reason of the epoch.
        lists_models: For `issue`: whether the policy permits the list of models.
        has_parents: For `issue`: whether the policy checks parent decisions.
    """

    operation: Operation
    halt_id: str = ""
    keys: int = 0
    reason: str = ""
    lists_models: bool = True
    has_parents: bool = False


class Reply(msgspec.Struct, frozen=True):
    """The outcome of a request: an error message, or the number of the epoch if one was signed."""

    result: int = 0
    error: str = ""


class OperationError(Exception):
    """An operation has failed; the message says why."""


class Channel:
    """The controls' end of the channel. It carries one request at a time."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._replies: asyncio.Queue[Reply] = asyncio.Queue()

    async def read_plan(self) -> Plan:
        """Return the first message."""
        return msgspec.json.decode(await self._reader.readline(), type=Plan)

    async def read_replies(self) -> None:
        """Pass replies on to `call`. Returns when the command has ended."""
        async for line in self._reader:
            self._replies.put_nowait(msgspec.json.decode(line, type=Reply))

    async def call(self, request: Request) -> int:
        """Let the command carry out an operation, and return its result.

        Raises:
            OperationError: it has failed.
        """
        self._writer.write(msgspec.json.encode(request) + b"\n")
        reply = await self._replies.get()
        if reply.error:
            raise OperationError(reply.error)
        return reply.result
