"""A console in the event loop of the test, on a real port, with the parts that the test gives."""

import asyncio
import io
import json
import logging
import socket
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import aiohttp

from sidecar.console.application import Console
from sidecar.console.server import context
from sidecar.core.instant import Now
from sidecar.runtime.config.roles.console import ConsoleConfig, TokenFile
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry import http_server, logs
from tests.support import builders

TOKEN = "a-token-for-the-tests"
WITH_TOKEN = {"token_file": TokenFile("tokenFile", Path("token"))}
BEARER = {"Authorization": f"Bearer {TOKEN}"}
WAIT_S = 30


class Served:
    """A running console. A test may change `token`, and move its clock with `ahead_ms`."""

    def __init__(self, parts, trust, settings):
        config = ConsoleConfig(**{"trust_file": Path("trust.json"), "peers": (), **settings})
        self.token, self.ahead_ms = TOKEN if config.token_file else None, 0
        self._output = io.StringIO()
        log = logs.setup("info", self._output, lambda _: None)
        self.context = context.create(config, trust or builders.make_trust(), self._now, log)
        self.console = Console(self.context, lambda: self.token, parts)
        self.port = self.client = self.running = None

    def _now(self):
        now = clock.now()
        return Now(now.boot, now.wall + self.ahead_ms)

    @property
    def log(self):
        return self._output.getvalue()

    async def ask(self, path, headers=None, method="GET", **options):
        """Return the response, with its body in `.content_bytes`."""
        async with self.client.request(
            method, path, headers=headers, allow_redirects=False, **options
        ) as response:
            response.content_bytes = await response.read()
        return response

    async def status(self, path, headers=None, **options):
        return (await self.ask(path, headers, **options)).status

    async def json(self, path, headers=None):
        return json.loads((await self.ask(path, headers)).content_bytes)

    async def metric(self, name):
        lines = (await self.ask("/metrics")).content_bytes.decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"{name} "))

    @asynccontextmanager
    async def raw(self, request=""):
        """Yield the reader of a connection on which this text was sent."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        try:
            writer.write(request.encode())
            yield reader
        finally:
            writer.transport.abort()


@asynccontextmanager
async def serve(*parts, trust=None, **settings):
    """Run a console during the block. `settings` are fields of `ConsoleConfig`."""
    handlers = list(logging.root.handlers)
    served = Served(parts, trust, settings)
    runner = await http_server.serve(served.console.app, [socket.create_server(("127.0.0.1", 0))])
    served.port = runner.addresses[0][1]
    served.running = asyncio.create_task(served.console.run(runner.server))
    url, cookies = f"http://127.0.0.1:{served.port}", aiohttp.DummyCookieJar()
    try:
        async with (
            asyncio.timeout(WAIT_S),
            aiohttp.ClientSession(url, cookie_jar=cookies) as client,
        ):
            served.client = client
            yield served
    finally:
        served.running.cancel()
        with suppress(asyncio.CancelledError):
            await served.running
        await runner.cleanup()
        logging.root.handlers[:] = handlers


async def next_event(response):
    """Return name and value of the next event of a stream, or None at its end."""
    while text := (await response.content.readuntil(b"\n\n")).decode():
        if not text.startswith(":"):
            name, data = (line.partition(": ")[2] for line in text.split("\n")[:2])
            return name, json.loads(data)
    return None
