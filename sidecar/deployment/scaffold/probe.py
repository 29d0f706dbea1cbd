"""Send a request to a service, and read a limited part of its response."""

import contextlib
import http.client
import json
import socket
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field

from sidecar.runtime.config.sections import Address

TIMEOUT_S = 3.0  # for the whole response
MAX_BYTES = 4 * 1024 * 1024
_EVENT_LINES_MAX = 20

Json = Mapping[str, object]


@dataclass(frozen=True, slots=True)
class Response:
    """What a service has answered.

    Attributes:
        status: The status, or 0 if no complete response has arrived in time.
        headers: The headers, with names in lower case.
        body: The JSON object in the body or in its first event; empty if there is none.
    """

    status: int = 0
    headers: Mapping[str, str] = field(default_factory=dict)
    body: Json = field(default_factory=dict)


def send(
    service: Address,
    method: str,
    path: str,
    headers: Mapping[str, str] | None = None,
    body: str | None = None,
    timeout_s: float = TIMEOUT_S,
) -> Response:
    """Return the response to a request. Redirects are not followed."""
    connection = http.client.HTTPConnection(service.host, service.port, timeout=timeout_s)
    try:
        connection.request(method, path, body, headers or {})
        # The timeout of the socket alone would let a service send one byte at a time without end.
        timer = threading.Timer(timeout_s, _interrupt, [connection.sock])
        timer.daemon = True
        timer.start()
        with contextlib.ExitStack() as stack:
            stack.callback(timer.cancel)
            reply = stack.enter_context(connection.getresponse())
            received = {name.lower(): value for name, value in reply.getheaders()}
            return Response(reply.status, received, _read_object(reply))
    except (OSError, ValueError, http.client.HTTPException):
        return Response()
    finally:
        connection.close()


def objects(value: object) -> list[Json]:
    """Return the objects in a JSON list, or none if the value is something else."""
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def texts(*values: object) -> list[str]:
    """Return the values that are strings and the strings in those that are lists, unless empty."""
    items = (item for value in values for item in (value if isinstance(value, list) else [value]))
    return [item for item in items if isinstance(item, str) and item]


def member(parent: Json, key: str) -> Json:
    """Return the object under a key, or an empty one if there is none."""
    return value if isinstance(value := parent.get(key), dict) else {}


def _interrupt(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def _read_object(reply: http.client.HTTPResponse) -> Json:
    if reply.headers.get_content_type() == "text/event-stream":
        lines = (reply.readline(MAX_BYTES) for _ in range(_EVENT_LINES_MAX))
        events = (line.removeprefix(b"data:") for line in lines if line.startswith(b"data:"))
        raw = next((event for event in events if event.strip()), b"")
    else:
        raw = reply.read(MAX_BYTES)
        if reply.length and len(raw) < MAX_BYTES:
            raise http.client.IncompleteRead(raw)
    with contextlib.suppress(ValueError, RecursionError):
        if isinstance(value := json.loads(raw), dict):
            return value
    return {}
