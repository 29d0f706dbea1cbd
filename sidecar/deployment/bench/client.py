"""Send single requests to one side of a comparison, and refuse answers that cannot be compared."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus

import aiohttp

from sidecar.core.grpc_code import GrpcCode
from sidecar.core.instant import NS_PER_MS
from sidecar.deployment import grpc_client
from sidecar.deployment.bench import tokens
from sidecar.deployment.bench.tokens import Chunks
from sidecar.runtime.host import clock
from sidecar.terminal import UNAVAILABLE, CliError

DECISION, REASON = "x-epochgate-decision", "x-epochgate-reason"
RESPONSE_MAX_BYTES = 64 * 1024 * 1024
TIMEOUT_S = 120
_KEEP_ALIVE_S = 300
_UNIX = "unix:"


@dataclass(frozen=True, slots=True)
class Usage:
    """The CPU time that a gate has used so far, and its memory now, if it is known."""

    cpu_ms: float
    memory_bytes: float | None


@dataclass(frozen=True, slots=True)
class Side:
    """One of the two addresses.

    Attributes:
        name: `direct` or `gated`.
        url: `http://HOST:PORT`, or `unix:PATH`.
        origin: Where the address comes from, for people.
        is_gate: Whether a gate must answer, or must not; None if both are right.
        read_usage: Returns the usage of the gate at this address; None if it cannot be read.
    """

    name: str
    url: str
    origin: str
    is_gate: bool | None
    read_usage: Callable[[], Usage] | None = None


@dataclass(frozen=True, slots=True)
class Response:
    """A complete response. Times are in ms since the request was due."""

    media_type: str
    head_ms: float
    chunks: Chunks
    total_ms: float

    @property
    def body(self) -> bytes:
        """All chunks together."""
        return b"".join(data for _, data in self.chunks)


class StatusError(CliError):
    """The service itself has answered with an error status."""


class OverloadError(StatusError):
    """The service has refused a request with status 429 or 503, or with their like in gRPC."""


def now_ms() -> float:
    """Return the boot-time clock, which is finer than the clock of the event loop."""
    return clock.now().boot / NS_PER_MS


class Client:
    """Keeps connections to one side open, without a limit that would delay requests."""

    def __init__(self, side: Side) -> None:
        self.side = side
        self._channel = grpc_client.Channel(side.url)
        connector: aiohttp.BaseConnector
        if side.url.startswith(_UNIX):
            self._base, path = "http://localhost", side.url.removeprefix(_UNIX)
            connector = aiohttp.UnixConnector(path, limit=0, keepalive_timeout=_KEEP_ALIVE_S)
        else:
            self._base = side.url
            connector = aiohttp.TCPConnector(limit=0, keepalive_timeout=_KEEP_ALIVE_S)
        self._session = aiohttp.ClientSession(
            connector=connector, timeout=aiohttp.ClientTimeout(total=TIMEOUT_S)
        )

    async def aclose(self) -> None:
        """Close all connections."""
        self._channel.close()
        await self._session.close()

    def describe(self, problem: str) -> str:
        """Return the message of an error on this side."""
        return f"bench: {self.side.name} {self.side.url}: {problem}"

    async def send(
        self, path: str, headers: Mapping[str, str], body: bytes | None, due_ms: float
    ) -> Response:
        """Send a request and read its whole response. With the type of gRPC, it is a gRPC call.

        Raises:
            CliError: the request failed, was denied, or was answered by the wrong kind of server.
        """
        try:
            if headers.get("content-type") == grpc_client.CONTENT_TYPE:
                return await self._call(path, headers, body or b"", due_ms)
            async with await self._open(path, headers, body) as reply:
                response = await self._read(reply, due_ms)
        except aiohttp.ClientConnectorError as error:
            raise self._cannot_connect(error) from None
        except TimeoutError:
            problem = f"no complete answer within {TIMEOUT_S} s; lower --rate or --tokens"
            raise CliError(self.describe(problem)) from None
        except (aiohttp.ClientError, grpc_client.CallError) as error:
            raise CliError(self.describe(f"a request failed: {error}")) from None
        self._check(reply, response, path)
        return response

    async def _call(
        self, method: str, headers: Mapping[str, str], message: bytes, due_ms: float
    ) -> Response:
        heads_ms: list[float] = []
        call = partial(
            self._channel.call, method, message, headers, lambda: heads_ms.append(now_ms() - due_ms)
        )
        async with asyncio.timeout(TIMEOUT_S):
            try:
                try:
                    reply = await call()
                except grpc_client.RefusedError:
                    reply = await call()  # the lost time counts
            except OSError as error:
                raise self._cannot_connect(error) from None
        total_ms = now_ms() - due_ms
        self._check_call(reply, method)
        return Response(grpc_client.CONTENT_TYPE, heads_ms[-1], [], total_ms)

    def _cannot_connect(self, error: OSError) -> CliError:
        problem = f"cannot connect: {error.strerror}; start it, or correct --{self.side.name}"
        return CliError(self.describe(problem), UNAVAILABLE)

    def _check_call(self, reply: grpc_client.Reply, method: str) -> None:
        code, decision = reply.code, reply.metadata.get(DECISION)
        if decision == "deny":
            advice = f"see: epochgate explain {reply.metadata.get(REASON)}"
            raise CliError(self.describe(f"{method}: {reply.message}; {advice}"))
        if code is None:
            problem = f"status {reply.http_status} without grpc-status, so this is no gRPC server"
            raise StatusError(self.describe(f"{method}: {problem}; correct --{self.side.name}"))
        if code is not GrpcCode.OK:
            kind, advice = StatusError, "give a method and a message that it accepts, with --body"
            if code in (GrpcCode.UNAUTHENTICATED, GrpcCode.PERMISSION_DENIED):
                advice = "give the API key with -H 'authorization: Bearer KEY'"
            elif code in (GrpcCode.RESOURCE_EXHAUSTED, GrpcCode.UNAVAILABLE):
                kind, advice = OverloadError, "if it is overloaded, lower --rate"
            text = tokens.error_text(reply.message.encode())
            raise kind(self.describe(f"{method}: gRPC status {code.name} {text}; {advice}"))
        self._check_side(decision)

    async def _open(
        self, path: str, headers: Mapping[str, str], body: bytes | None
    ) -> aiohttp.ClientResponse:
        async def request() -> aiohttp.ClientResponse:
            return await self._session.request(
                "GET" if body is None else "POST",
                self._base + path,
                headers=headers,
                data=body,
                allow_redirects=False,
            )

        try:
            return await request()
        except (aiohttp.ServerDisconnectedError, aiohttp.ClientOSError):
            # The server may close an idle connection just as it is used. The lost time counts.
            return await request()

    async def _read(self, reply: aiohttp.ClientResponse, due_ms: float) -> Response:
        head_ms = now_ms() - due_ms
        chunks: list[tuple[float, bytes]] = []
        try:
            async for data in reply.content.iter_any():
                chunks.append((now_ms() - due_ms, data))
                if reply.content.total_bytes > RESPONSE_MAX_BYTES:
                    raise CliError(self.describe("an answer is longer than 64 MiB"))
        except aiohttp.ClientPayloadError:
            last = chunks[-1][1].rpartition(b"data:")[2] if chunks else b""
            cause = f": {tokens.error_text(last)}" if b'"error"' in last else ""
            raise CliError(self.describe(f"an answer was cut off{cause}")) from None
        return Response(reply.content_type, head_ms, chunks, now_ms() - due_ms)

    def _check(self, reply: aiohttp.ClientResponse, response: Response, path: str) -> None:
        decision = reply.headers.get(DECISION)
        if decision == "deny":
            advice = f"see: epochgate explain {reply.headers.get(REASON)}"
            raise CliError(self.describe(f"{path}: {tokens.error_text(response.body)}; {advice}"))
        if reply.status >= HTTPStatus.MULTIPLE_CHOICES:
            kind = StatusError
            advice = "describe a request that it accepts with --model, --path or --body"
            if reply.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
                advice = "give the API key with -H 'authorization: Bearer KEY'"
            elif reply.status in (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE):
                kind, advice = OverloadError, "if it is overloaded, lower --rate"
            text = "" if "html" in reply.content_type else f" {tokens.error_text(response.body)}"
            raise kind(self.describe(f"{path}: status {reply.status}{text}; {advice}"))
        self._check_side(decision)

    def _check_side(self, decision: str | None) -> None:
        if self.side.is_gate and decision != "permit":
            problem = f"the answer lacks `{DECISION}: permit`, so no sidecar has decided on it"
            raise CliError(self.describe(f"{problem}; correct --gated, or avoid exempt paths"))
        if self.side.is_gate is False and decision is not None:
            problem = (
                "a sidecar answers there; to compare two sidecars, name this one with --direct"
            )
            raise CliError(self.describe(problem))
