"""What the tests of sinks share: an HTTP receiver, a recording exporter, and a shipper."""

import asyncio
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from aiohttp import web

from sidecar.audit.sinks import feed
from sidecar.audit.sinks.cursor import Cursor
from sidecar.audit.sinks.exporter import Exporter
from sidecar.audit.sinks.feed import Entry
from sidecar.audit.sinks.shipper import LogShipper
from sidecar.audit.sinks.signed_size import SignedSize
from sidecar.core.instant import Now
from sidecar.core.log.record import FIRST_PREV
from sidecar.gate.recording.sinks import in_thread
from sidecar.runtime.config import sections
from tests.audit.journals import KEY, ORIGIN
from tests.support import builders

HOST = "127.0.0.1"
START = Cursor(log=ORIGIN, number=0, offset=0, prev=FIRST_PREV, seq=0)


class Clock:
    """A clock that only moves when a test changes it."""

    def __init__(self) -> None:
        self.ms = 0

    def __call__(self) -> Now:
        return builders.now(self.ms)


def entries(folder: Path, signed: int) -> tuple[Entry, ...]:
    """Return all signed records of a journal."""
    return feed.read(folder, START, signed, signed).entries


def invented(count: int) -> tuple[Entry, ...]:
    """Return entries of a usual size that no journal contains."""
    return tuple(Entry(seq, 0, b'{"seq":%d,"x":"%s"}' % (seq, b"x" * 600)) for seq in range(count))


def settings(kind: str, url: str | None = None, **changes: Any) -> sections.Sink:
    """Return the settings of a sink."""
    return sections.Sink(**{"name": "s", "kind": kind, "url": url, **changes})


class Receiver:
    """An HTTP server that keeps the batches that it acknowledged.

    Attributes:
        answers: Responses to the next requests, instead of status 200.
        always: Returns the status for a body once `answers` is empty.
        bodies: Acknowledged bodies, decompressed.
        requests: All requests.
        tls: TLS context, used from the next start on.
    """

    def __init__(self) -> None:
        self.answers: list[web.Response] = []
        self.always: Callable[[bytes], int] = lambda _: 200
        self.body = b""
        self.bodies: list[bytes] = []
        self.requests: list[web.Request] = []
        self.port = 0
        self.tls: Any = None
        self._runner: web.AppRunner | None = None

    @property
    def url(self) -> str:
        return f"{'http' if self.tls is None else 'https'}://{HOST}:{self.port}/logs"

    async def start(self) -> None:
        """Start to listen; after a stop, on the same port again."""
        app = web.Application(client_max_size=1 << 24)
        app.router.add_post("/logs", self._answer)
        self._runner = web.AppRunner(app, access_log=None)
        await self._runner.setup()
        site = web.TCPSite(self._runner, HOST, self.port, ssl_context=self.tls, reuse_address=True)
        await site.start()
        self.port = self._runner.addresses[0][1]

    async def stop(self) -> None:
        runner, self._runner = self._runner, None
        if runner is not None:
            await runner.cleanup()

    async def _answer(self, request: web.Request) -> web.Response:
        raw = await request.read()  # aiohttp decompresses, as Content-Encoding says
        self.requests.append(request)
        if self.answers:
            return self.answers.pop(0)
        status = self.always(raw)
        if status == 200:
            self.bodies.append(raw)
        return web.Response(status=status, body=self.body)


class RecordingExporter(Exporter):
    """An exporter that keeps the records, and fails on request.

    Attributes:
        fail: Errors to raise for the next batches, in order.
        always: Error to raise for each batch once `fail` is empty.
        hang_at: Number of records after which it no longer responds.
        lose: Number of records per batch that it reports as discarded.
    """

    def __init__(self) -> None:
        self.fail: list[Exception] = []
        self.always: Exception | None = None
        self.hang_at = -1
        self.lose = 0
        self.seqs: list[int] = []
        self.sizes: list[int] = []
        self.tries = 0

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        self.tries += 1
        if len(self.seqs) == self.hang_at:
            await asyncio.Event().wait()
        if self.fail:
            raise self.fail.pop(0)
        if self.always is not None:
            raise self.always
        self.seqs += [entry.seq for entry in entries]
        self.sizes.append(len(entries))
        return self.lose

    async def close(self) -> None: ...


class ShipperRig:
    """A shipper from a journal to an exporter, and the events that it reported."""

    def __init__(
        self, folder: Path, exporter: Exporter, clock: Clock, timeout_ms: int = 5000
    ) -> None:
        self.events: list[tuple[str, dict[str, object]]] = []
        self.signed_size = SignedSize(folder, KEY, clock)
        self.path = folder.parent / "cursor.json"
        self.shipper = LogShipper(
            self.signed_size, exporter, self.path, timeout_ms=timeout_ms, thread=in_thread("test"),
            clock=clock, draw=os.urandom, report=self._add_event,
        )  # fmt: skip
        self.read_signed_size()
        self.shipper.open()

    def _add_event(self, what: str, _: str, fields: dict[str, object]) -> None:
        self.events.append((what, fields))

    def read_signed_size(self) -> None:
        """Read how many records are signed."""
        self.signed_size.begin_reading()
        self.signed_size.update(self.signed_size.read())

    async def run(self, until: Callable[[], bool] | None = None) -> None:
        """Run until no record waits or a condition holds, then store the cursor."""
        task = asyncio.get_running_loop().create_task(self.shipper.run())
        try:
            async with asyncio.timeout(10):
                if until is None:
                    await self.shipper.is_idle.wait()
                else:
                    while not until():
                        await asyncio.sleep(0.002)
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        await self.shipper.close()
