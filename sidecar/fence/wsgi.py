"""Middleware for WSGI services, such as Flask and Django.

    app.wsgi_app = Fence(app.wsgi_app, key_file="/run/epochgate/fence.key", exempt=["/health"])

WSGI decodes the path, and the original cannot be restored: `%2F` and `/` look the same. The server
must therefore provide the original target in RAW_URI or REQUEST_URI. If it does not, all requests
are refused with a response that says so. README.md lists the servers that do.

Source: PEP 3333.
"""

import os
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from http import HTTPStatus
from io import BytesIO
from typing import IO, Any, cast

from sidecar.fence import check
from sidecar.fence.check import Refusal
from sidecar.fence.guard import Guard, PermitDeadline, problem_response
from sidecar.fence.protocols import TELLING_HEADERS, form_of

PIECE_BYTES = 64 * 1024
MEMORY_BYTES = 1024 * 1024  # a larger body is stored in a file
Environ = dict[str, Any]
StartResponse = Callable[..., Any]
App = Callable[[Environ, StartResponse], Iterable[bytes]]

# Name of a header in the WSGI environment -> its name in the request.
VARIABLES = {
    "HTTP_" + name.decode("ascii").upper().replace("-", "_"): name for name in sorted(check.NAMES)
}
TELLING_VARIABLES = {
    "HTTP_" + name.decode("ascii").upper().replace("-", "_"): name for name in TELLING_HEADERS
} | {"CONTENT_TYPE": b"content-type"}


class Fence:
    """Calls `app` for requests with a valid permit, and refuses all others.

    Args:
        app: The application.
        key_file: File to which the sidecar writes its key (`spec.fence.keyFile`).
        exempt: Targets that need no permit, such as "/health"; GET and HEAD only.
        slow_bodies: Whether the body may arrive after the permit has expired. If so, only the
            request head must arrive in time, and the application reads the body from the server.
    """

    def __init__(
        self,
        app: App,
        key_file: str | os.PathLike[str],
        exempt: Iterable[str] = (),
        *,
        slow_bodies: bool = False,
    ) -> None:
        self._app = app
        self._guard = Guard(key_file, exempt)
        self._slow_bodies = slow_bodies

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Handle one request."""
        method = environ["REQUEST_METHOD"].encode("latin-1")
        # WSGI joins the values of a repeated header by a comma, so its MAC does not match.
        headers = [
            (name, environ[variable].encode("latin-1"))
            for variable, name in VARIABLES.items()
            if variable in environ
        ]
        refusal = self._guard.refusal(method, targets(environ), headers)
        if refusal is not None:
            return _refuse(refusal, environ, start_response)
        if self._slow_bodies:
            return self._app(environ, start_response)
        return self._call_with_body(environ, PermitDeadline(headers), start_response)

    def _call_with_body(
        self, environ: Environ, term: PermitDeadline, start_response: StartResponse
    ) -> Iterable[bytes]:
        """Receive the body, read the clocks again, and call the application."""
        body, complete = take_body(environ)
        refusal = None if complete else check.CUT_SHORT
        if refusal is None and not term.in_time():
            refusal = check.LATE
        if refusal is not None:
            body.close()
            return _refuse(refusal, environ, start_response)
        environ["wsgi.input"] = body
        chunks = self._app(environ, start_response)
        # The response is wrapped only if necessary, because servers use the length of a list.
        return chunks if isinstance(body, BytesIO) else ClosingResponse(chunks, body)


def _refuse(refusal: Refusal, environ: Environ, start_response: StartResponse) -> list[bytes]:
    method = environ["REQUEST_METHOD"].encode("latin-1")
    path = environ.get("SCRIPT_NAME", "") + environ.get("PATH_INFO", "")
    headers = [
        (name, environ[variable].encode("latin-1"))
        for variable, name in TELLING_VARIABLES.items()
        if variable in environ
    ]
    form = form_of(method, path.encode("latin-1", "replace"), headers)
    fields, body = problem_response(refusal, form)
    start_response(f"{refusal.status} {HTTPStatus(refusal.status).phrase}", fields)
    return [] if method == b"HEAD" else [body]


class ClosingResponse:
    """The response of an application.

    Closing it also closes the temporary file of the request body.
    """

    def __init__(self, chunks: Iterable[bytes], body: IO[bytes]) -> None:
        self._chunks = chunks
        self._body = body

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._chunks)

    def close(self) -> None:
        """Close response and file. The server calls this however the response ended."""
        try:
            getattr(self._chunks, "close", bool)()
        finally:
            self._body.close()


def take_body(environ: Environ) -> tuple[IO[bytes], bool]:
    """Receive the whole body from the server, as most servers do anyway.

    If the application read the body itself, it could start with the last piece before the clocks
    are checked.

    Returns:
        The body, in a temporary file if it is large, and whether it is complete.
    """
    source, body = environ["wsgi.input"], cast("IO[bytes]", BytesIO())
    remaining = announced = int(environ.get("CONTENT_LENGTH") or 0)
    if not announced and environ.get("wsgi.input_terminated"):
        remaining = sys.maxsize  # a chunked body, whose end the server recognises
    while remaining and (piece := source.read(min(remaining, PIECE_BYTES))):
        if isinstance(body, BytesIO) and body.tell() + len(piece) > MEMORY_BYTES:
            memory, body = body, tempfile.TemporaryFile()  # noqa: SIM115 (Closing closes it)
            body.write(memory.getvalue())
        body.write(piece)
        remaining -= len(piece)
    body.seek(0)
    return body, not announced or not remaining


def targets(environ: Environ) -> list[bytes]:
    """Return the request target, byte for byte; empty if the server does not provide it."""
    raw = environ.get("RAW_URI") or environ.get("REQUEST_URI")
    return [raw.encode("latin-1")] if raw else []
