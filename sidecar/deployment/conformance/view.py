"""A sidecar as clients and operators see it: responses, status port and audit log.

Nothing here changes the sidecar.
"""

import asyncio
import contextlib
import json
import ssl
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import aiohttp
from aiohttp.connector import Connection

from sidecar.core.request import parent_decision
from sidecar.deployment.conformance.check import expect, settle
from sidecar.deployment.http2_client import CallError, Http2Client, Response
from sidecar.deployment.local_fleet.transport import Transport
from sidecar.runtime.config.credential_files import TlsFiles

CHAT = "/v1/chat/completions"
PATIENCE_S = 30.0
REQUEST_S = 10

State = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Answer:
    """A response. Its status is 0 if the connection failed, and `problem` then says why."""

    status: int
    headers: Mapping[str, str]
    body: bytes
    problem: str = field(default="", compare=False)

    @property
    def code(self) -> str:
        """The reason code, or an empty string."""
        return self.headers.get("x-epochgate-reason", "")

    @property
    def decision_id(self) -> str:
        """The ID of the decision, or an empty string."""
        return self.headers.get("x-epochgate-decision-id", "")

    @property
    def as_parent(self) -> dict[str, str]:
        """The header with which a further request names this decision as its parent."""
        return {parent_decision.HEADER.decode(): self.headers.get("x-epochgate-token", "")}

    @property
    def document(self) -> Mapping[str, Any]:
        """The body if it is a JSON object, else an empty mapping."""
        try:
            document = json.loads(self.body)
        except ValueError:
            return {}
        return document if isinstance(document, dict) else {}

    @property
    def codes(self) -> list[str]:
        """The reason code of a denial, followed by the codes of its causes."""
        return [self.code, *(str(code) for code in self.document.get("causes", ()))]

    def __str__(self) -> str:
        problem = self.problem and f"({self.problem})"
        return " ".join((str(self.status), *filter(None, (*self.codes, problem))))


class View:
    """A sidecar as seen from outside.

    Args:
        inbound: URL for clients.
        status: URL of the status port.
        journal: Folder of the audit log, if it is readable.
        limit_s: How long a check waits for anything.

    Attributes:
        transport: How requests go to `inbound`. The status port always gets HTTP/1.1.
        trusted: File with the certificate of `inbound` itself; None if a CA of the system has
            signed it for the name in the URL.
    """

    def __init__(
        self, inbound: str, status: str, journal: Path | None = None, limit_s: float = PATIENCE_S
    ) -> None:
        self.inbound, self.status, self.journal = inbound, status, journal
        self.limit_s = limit_s
        self.transport = Transport.HTTP1
        self.trusted: Path | None = None
        self.session: aiohttp.ClientSession | None = None
        self._http2_clients: dict[str, Http2Client] = {}  # a restart changes the URL

    @contextlib.asynccontextmanager
    async def connected(self) -> AsyncIterator[None]:
        """Let checks send requests during the block."""
        transports: set[asyncio.Transport] = set()

        class TrackedResponse(aiohttp.ClientResponse):
            async def start(self, connection: Connection) -> aiohttp.ClientResponse:
                if connection.transport is not None:
                    transports.add(connection.transport)
                return await super().start(connection)

        timeout = aiohttp.ClientTimeout(total=REQUEST_S)
        session = aiohttp.ClientSession(timeout=timeout, response_class=TrackedResponse)
        try:
            async with session as self.session:
                yield
        finally:
            # After `Connection: close`, aiohttp forgets a connection whose TLS shutdown still waits
            # for the sidecar. Its socket would outlive the event loop of the check.
            for transport in transports:
                # Python 3.11.2 raises this error for a TLS connection that has ended already.
                with contextlib.suppress(AttributeError):
                    transport.abort()
            while self._http2_clients:
                self._http2_clients.popitem()[1].close()

    async def ask(
        self, method: str = "POST", path: str = CHAT, headers: Mapping[str, str] | None = None
    ) -> Answer:
        """Send a request as a client."""
        body = {"model": "demo", "max_tokens": 1} if method == "POST" else None
        if self.transport.is_http2:
            return await self._over_http2(method, path, body, headers or {})
        return await self.request(method, self.inbound + path, body, headers, self._tls)

    async def stream(self, tokens: int, on_start: Callable[[Answer], None] | None = None) -> Answer:
        """Request a streamed completion, and return as much of it as arrives.

        Args:
            tokens: Length of the completion.
            on_start: Called as soon as the headers have arrived.
        """
        assert self.session is not None, "connected"
        request, body = {"model": "demo", "max_tokens": tokens, "stream": True}, b""
        if self.transport.is_http2:
            return await self._over_http2("POST", CHAT, request, {}, on_start or (lambda _: None))
        async with self.session.post(
            self.inbound + CHAT, json=request, ssl=self._tls or True
        ) as response:
            if on_start is not None:
                on_start(Answer(response.status, response.headers, body))
            with contextlib.suppress(aiohttp.ClientError, TimeoutError):
                async for chunk in response.content.iter_any():
                    body += chunk
            return Answer(response.status, response.headers, body)

    async def get(self, path: str) -> Answer:
        """Send a GET request to the status port."""
        return await self.request("GET", self.status + path)

    async def state(self) -> State:
        """Return `/v1/state`."""
        answer = await self.get("/v1/state")
        expect(answer.status == 200, f"/v1/state answered {answer.status}")  # noqa: PLR2004
        return dict(answer.document)

    async def gauges(self) -> dict[str, float]:
        """Return the samples of `/metrics`, by name with labels."""
        answer = await self.get("/metrics")
        expect(answer.status == 200, f"/metrics answered {answer.status}")  # noqa: PLR2004
        samples = (line.rpartition(" ") for line in answer.body.decode().splitlines())
        return {name: float(value) for name, _, value in samples if name and name[0] != "#"}

    async def rounds(self, result: str = "") -> int:
        """Return how often the sidecar has read all peers, with one result or with any."""
        start = f'epochgate_rounds_total{{result="{result}'
        samples = await self.gauges()
        return int(sum(value for name, value in samples.items() if name.startswith(start)))

    async def wait_for_rounds(self, count: int, result: str = "") -> None:
        """Wait until the sidecar has read all peers some more times."""
        first = await self.rounds(result)

        async def look() -> None:
            passed = await self.rounds(result) - first
            expect(passed >= count, f"{passed} of {count} rounds have passed")

        await settle(look, self.limit_s)

    def records(self, *types: str) -> list[dict[str, Any]]:
        """Return the audit records of some types in order, or all records if no type is given."""
        assert self.journal is not None, "its audit folder is known"
        lines = (
            line
            for path in sorted(self.journal.rglob("*.jsonl"))
            for line in path.read_bytes().splitlines()
        )
        # The last line may be incomplete, because the sidecar is writing it.
        records = [json.loads(line) for line in lines if line[:1] == b"{" and line[-1:] == b"}"]
        # The record about a failed request has the type `lifecycle`, but is no step of it.
        return [
            record
            for record in records
            if not types
            or (record["type"] in types and "decision_id" not in record.get("detail", ()))
        ]

    async def request(
        self,
        method: str,
        url: str,
        body: Mapping[str, object] | None = None,
        headers: Mapping[str, str] | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> Answer:
        """Send a request to a URL over HTTP/1.1; `body` is sent as JSON."""
        assert self.session is not None, "connected"
        try:
            async with self.session.request(
                method, url, json=body, headers=headers, ssl=tls or True
            ) as response:
                return Answer(response.status, response.headers, await response.read())
        except (aiohttp.ClientError, TimeoutError) as error:
            return _failed(error)

    @cached_property
    def _tls(self) -> ssl.SSLContext | None:
        if not self.transport.has_tls:
            return None
        context = TlsFiles(self.trusted).load()
        context.check_hostname = self.trusted is None
        context.set_alpn_protocols([self.transport.alpn])
        return context

    async def _over_http2(
        self,
        method: str,
        path: str,
        body: Mapping[str, object] | None,
        headers: Mapping[str, str],
        on_start: Callable[[Answer], None] | None = None,
    ) -> Answer:
        """Send a request to `inbound`. With `on_start`, a response that was cut counts, too."""
        if self.inbound not in self._http2_clients:
            self._http2_clients[self.inbound] = Http2Client(self.inbound, self._tls)
        client, begun = self._http2_clients[self.inbound], list[Response]()
        fields = {name.lower(): value for name, value in headers.items()}
        raw = b""
        if body is not None:
            raw, fields["content-type"] = json.dumps(body).encode(), "application/json"

        def on_head(response: Response) -> None:
            if on_start is not None:
                begun.append(response)
                on_start(Answer(response.status, response.headers, b""))

        try:
            async with asyncio.timeout(REQUEST_S):
                target = urlsplit(self.inbound).path + path
                response = await client.request(method, target, fields, raw, on_head)
        except (CallError, OSError) as error:  # TimeoutError is an OSError
            if not begun:
                return _failed(error)
            (response,) = begun
        return Answer(response.status, response.headers, bytes(response.body))


def _failed(error: Exception) -> Answer:
    return Answer(0, {}, b"", str(error) or type(error).__name__)


def verdict(state: State, number: int) -> tuple[bool, list[str]]:
    """Return whether a validation holds, and the reasons if it does not."""
    for item in state.get("validations", ()):
        if item["number"] == number:
            return bool(item["holds"]), list(item["reasons"])
    return False, ["not shown"]


def unmet_validations(state: State) -> dict[int, list[str]]:
    """Return the reasons of each validation that does not hold, by its number."""
    return {
        item["number"]: list(item["reasons"])
        for item in state.get("validations", ())
        if not item["holds"]
    }


def gauge(samples: Mapping[str, float], number: int) -> float | None:
    """Return the value of `epochgate_validation` for a validation, or None if it is missing."""
    start = "epochgate_validation{"
    for name, value in samples.items():
        if name.startswith(start) and f'number="{number}"' in name:
            return value
    return None


def codes(records: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the reason codes in lifecycle records."""
    return {code for record in records for code in record["detail"]["evidence"].get("reasons", ())}
