"""Answers `POST /v1/records` of a log store.

| status | meaning |
|---|---|
| 200 | The records are on the disk. `stored_records` is the size of the copy. |
| 400 | The request is malformed, or the key of the log has not signed it. |
| 401 | The token is wrong. The body is not read. |
| 408, 413 | The request is too slow or too large. |
| 409 | The request contradicts the copy. |
| 416 | Earlier records are missing. `stored_records` is the size of the copy. |
| 503, 507 | The store is busy, or its disk has failed or is full. |
"""

import asyncio
import hmac
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus

from aiohttp import web

from sidecar import atomic_file
from sidecar.audit.format import upload
from sidecar.audit.store.store import FullError, GapError, Report, Store
from sidecar.audit.store.stored_log import ConflictError
from sidecar.core.reason import ProtocolError

PATH = "/v1/records"
REASONS = ("token", "invalid", "conflict", "gap", "full", "disk", "busy")
REQUESTS_MAX = 64  # at the same time; each holds at most two copies of `upload.MAX_BYTES`
READ_S = 10.0
REPORT_PERIOD_S = 60.0  # for each reason, because sidecars try again every few seconds
THREADS = 8


class _RefusalError(Exception):
    def __init__(self, status: HTTPStatus, reason: str, why: object, **fields: object) -> None:
        super().__init__(str(why))
        self.status, self.reason, self.fields = status, reason, fields


class Receiver:
    """Checks requests and passes them to the store.

    Args:
        store: Keeps the records.
        token: Returns the token that senders need at present.
        report: Is told about refused requests.

    Attributes:
        refused: Number of refused requests by reason.
    """

    def __init__(self, store: Store, token: Callable[[], str], report: Report) -> None:
        self.refused = Counter[str](dict.fromkeys(REASONS, 0))
        self._store = store
        self._token = token
        self._report = report
        self._running = 0
        self._next_report: dict[str, float] = {}
        self._threads = ThreadPoolExecutor(THREADS, "store")

    async def receive(self, request: web.Request) -> web.Response:
        """Answer one request."""
        try:
            self._admit(request)
            self._running += 1
            try:
                body = await _read_body(request)
                loop = asyncio.get_running_loop()
                size = await loop.run_in_executor(self._threads, self._add, body)
            finally:
                self._running -= 1
        except _RefusalError as refusal:
            self._count(refusal, request.remote)
            answer = {"error": str(refusal), **refusal.fields}
            return web.json_response(answer, status=refusal.status)
        return web.json_response({"stored_records": size})

    def close(self) -> None:
        """Wait until the running writes have ended."""
        self._threads.shutdown()

    def _admit(self, request: web.Request) -> None:
        sent = request.headers.get("Authorization", "").encode(errors="replace")
        if not hmac.compare_digest(sent, f"Bearer {self._token()}".encode()):
            raise _RefusalError(HTTPStatus.UNAUTHORIZED, "token", "the token is missing or wrong")
        if self._running >= REQUESTS_MAX:
            raise _RefusalError(HTTPStatus.SERVICE_UNAVAILABLE, "busy", "too many requests at once")

    def _add(self, body: bytes) -> int:
        log = None
        try:
            sent = upload.open_upload(body)
            log = sent.name
            return self._store.add(sent, body)
        except ProtocolError as error:
            raise _RefusalError(HTTPStatus.BAD_REQUEST, "invalid", error.detail, log=log) from None
        except ConflictError as error:
            raise _RefusalError(HTTPStatus.CONFLICT, "conflict", error, log=log) from None
        except GapError as error:
            status = HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE
            raise _RefusalError(status, "gap", error, log=log, stored_records=error.size) from None
        except (FullError, OSError) as error:
            if isinstance(error, OSError) and error.errno not in atomic_file.NO_SPACE:
                raise _RefusalError(
                    HTTPStatus.SERVICE_UNAVAILABLE, "disk", error, log=log
                ) from None
            advice = "enlarge the volume or diskBudget, or lower retention or minRetention"
            raise _RefusalError(
                HTTPStatus.INSUFFICIENT_STORAGE, "full", error, advice=advice
            ) from None

    def _count(self, refusal: _RefusalError, sender: str | None) -> None:
        self.refused[refusal.reason] += 1
        now = asyncio.get_running_loop().time()
        if now >= self._next_report.get(refusal.reason, now):
            self._next_report[refusal.reason] = now + REPORT_PERIOD_S
            details = {"reason": refusal.reason, "why": str(refusal), "sender": sender}
            self._report("refused", {**details, **refusal.fields})


async def _read_body(request: web.Request) -> bytes:
    """Return the body after decompression."""
    body = bytearray()
    try:
        async with asyncio.timeout(READ_S):
            async for piece in request.content.iter_chunked(64 * 1024):
                body += piece
                if len(body) > upload.MAX_BYTES:
                    why = f"the request has more than {upload.MAX_BYTES} bytes"
                    raise _RefusalError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "invalid", why)
    except TimeoutError:
        why = f"the request took more than {READ_S:g} s"
        raise _RefusalError(HTTPStatus.REQUEST_TIMEOUT, "invalid", why) from None
    return bytes(body)
