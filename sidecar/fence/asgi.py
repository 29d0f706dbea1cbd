"""Middleware for ASGI services, such as FastAPI, Starlette, Quart and Django.

    app = Fence(app, key_file="/run/epochgate/fence.key", exempt=["/health"])

It must be the outermost middleware, so that no other code runs before it. It checks HTTP requests
and WebSocket handshakes, and passes on `lifespan`. Any other type of connection is an error,
because there are no rules for it.

Source: ASGI 3.0; HTTP and WebSocket message format 2.4.
"""

import os
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from typing import Any

from sidecar.fence.check import LATE, Refusal
from sidecar.fence.guard import Guard, PermitDeadline, problem_response
from sidecar.fence.protocols import form_of

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Message, Receive, Send], Awaitable[None]]

DENIAL_RESPONSE = "websocket.http.response"  # the ASGI extension of that name
POLICY_VIOLATION = 1008  # RFC 6455 7.4.1; the server answers the handshake with 403


class Fence:
    """Calls `app` for requests with a valid permit, and refuses all others.

    Args:
        app: The application.
        key_file: File to which the sidecar writes its key (`spec.fence.keyFile`).
        exempt: Targets that need no permit, such as "/health"; GET and HEAD only.
        slow_bodies: Whether the body may arrive after the permit has expired. If so, only the
            request head must arrive in time.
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

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        """Handle one ASGI connection."""
        kind = scope["type"]
        if kind == "lifespan":
            await self._app(scope, receive, send)
            return
        if kind not in ("http", "websocket"):
            raise RuntimeError(f"the fence does not support connections of type {kind!r}")
        method = scope["method"].encode("ascii") if kind == "http" else b"GET"
        headers = [(name.lower(), value) for name, value in scope["headers"]]
        refusal = self._guard.refusal(method, targets(scope), headers)
        if refusal is None:
            if kind == "http" and not self._slow_bodies:
                await _PermittedRequest(PermitDeadline(headers), receive, send).run(
                    self._app, scope
                )
            else:
                await self._app(scope, receive, send)
        elif kind == "http":
            await _send_refusal(refusal, scope, send, "http.response")
        else:
            await receive()  # the handshake must be read before anything is sent
            if DENIAL_RESPONSE in (scope.get("extensions") or {}):
                await _send_refusal(refusal, scope, send, DENIAL_RESPONSE)
            else:
                await send({"type": "websocket.close", "code": POLICY_VIOLATION})


class TooLate(BaseException):
    """Raised in the application instead of returning the last piece of a late body.

    Like the exception for a cancelled task, it is no `Exception`. Otherwise a handler that ignores
    errors while reading the body could continue with an incomplete one.
    """


class _PermittedRequest:
    """A permitted request. The clocks are read again when the last piece of its body arrives.

    The application is called after the first piece has arrived, because it may start its work
    without reading more. The clocks are read at that moment. Usually the first piece is also the
    last one. If the application later reads again, to notice that its client has left, no further
    check takes place.
    """

    def __init__(self, deadline: PermitDeadline, receive: Receive, send: Send) -> None:
        self._deadline, self._receive, self._send = deadline, receive, send
        self._first: Message | None = None
        self._complete = self._late = self._responded = False

    async def run(self, app: App, scope: Message) -> None:
        """Call the application, or send a refusal if it must not start."""
        try:
            self._first = await self._receive()
            self._complete = not self._first.get("more_body")
            self._late = not self._deadline.in_time()
            if not self._late:
                await app(scope, self._receive_piece, self._send_response)
        except* TooLate:  # also in an exception group, because frameworks use task groups
            pass
        finally:
            # The client gets this response, however the application handled the error.
            await self._refuse(scope)

    async def _refuse(self, scope: Message) -> None:
        if self._late and not self._responded:
            await _send_refusal(LATE, scope, self._send, "http.response")

    async def _read_piece(self) -> Message:
        message = await self._receive()
        if (
            message["type"] == "http.request"
            and not message.get("more_body")
            and not self._complete
        ):
            self._complete = True
            self._late = not self._deadline.in_time()
        return message

    async def _receive_piece(self) -> Message:
        first, self._first = self._first, None
        message = first or await self._read_piece()
        if self._late:
            # A disconnect message could be overlooked, and the application would use half a body.
            raise TooLate("the last piece of the body arrived too late")
        return message

    async def _send_response(self, message: Message) -> None:
        if not self._late:
            self._responded = True
            await self._send(message)


def targets(scope: Message) -> list[bytes]:
    """Return the possible request targets, byte for byte; empty if the server provides none.

    An ASGI scope leaves two things open. It does not show a `?` without a query after it, and it
    does not show whether `raw_path` starts with `root_path` because the client sent it or because
    the server added it (as uvicorn does). All variants are returned, and the MAC decides which one
    is right.
    """
    raw_path = scope.get("raw_path")
    if not raw_path:
        return []
    root = (scope.get("root_path") or "").encode("utf-8").rstrip(b"/")
    paths = [raw_path]
    if root and raw_path.startswith(root + b"/"):
        paths.append(raw_path[len(root) :])
    query = scope.get("query_string") or b""
    if query:
        return [path + b"?" + query for path in paths]
    return paths + [path + b"?" for path in paths]


async def _send_refusal(refusal: Refusal, scope: Message, send: Send, kind: str) -> None:
    method = scope.get("method", "GET").encode("ascii")
    received = [(name.lower(), value) for name, value in scope["headers"]]
    form = form_of(method, scope.get("path", "").encode("utf-8", "replace"), received)
    fields, body = problem_response(refusal, form)
    headers = [(name.encode("ascii"), value.encode("ascii")) for name, value in fields]
    await send({"type": f"{kind}.start", "status": refusal.status, "headers": headers})
    await send({"type": f"{kind}.body", "body": b"" if method == b"HEAD" else body})
