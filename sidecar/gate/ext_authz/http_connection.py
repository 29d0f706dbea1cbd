"""One HTTP connection of a proxy that sends authorization requests.

* The path says where the client's method and target are. It is never guessed from headers, because
  Envoy passes on a client's own `X-Forwarded-Uri`.
* Some proxies, such as ingress-nginx, describe the request in `X-Original-*` and pass on the
  client's `X-Forwarded-*`. If the two descriptions differ, the client may have written either.
* A proxy takes a reset connection for a fault of the sidecar, and a client must not be able to
  cause one. After a refusal, the sidecar therefore reads on (`answering_connection.py`). For the
  same reason, idle connections stay open.
"""

import asyncio
import re
from typing import cast

from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request.head import Header
from sidecar.gate.ext_authz.answer import Answer
from sidecar.gate.ext_authz.check import Check
from sidecar.gate.ext_authz.original_request import Source, UnclearRequestError
from sidecar.gate.proxy.connection_limit import Admission, Connections
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.http1 import serializer
from sidecar.gate.proxy.http1.answering_connection import AnsweringConnection
from sidecar.gate.proxy.http1.body_decoder import BodyDecoder, choose_decoder

ENVOY_PREFIX = b"/authz/envoy"
FORWARDED_PATH = b"/authz/forwarded"
FORWARDED_NAMES = (b"x-forwarded-method", b"x-forwarded-uri", b"x-forwarded-host")
HEAD_EXTRA_BYTES = 512  # by which an authorization request may exceed the client's head

_NOT_THE_CLIENTS = frozenset({b"host", *FORWARDED_NAMES})
_ABSOLUTE_URL = re.compile(rb"https?://([^/]*)(/.*)")
_PORT = re.compile(rb":[0-9]*\Z")
# A permit that a proxy keeps in its cache would outlive a halt.
_PERMIT_LINE = serializer.status_line(200) + b"cache-control: no-store\r\n"
_DENIAL_LINE = serializer.status_line(403)


class HttpConnection(AnsweringConnection):
    """One connection. It answers one authorization request at a time.

    Args:
        context: Shared by all connections.
        connections: All open connections. This one adds itself and removes itself.
    """

    __slots__ = (
        "_body",
        "_check",
        "_connections",
        "_context",
        "_idle_since",
        "_is_head",
        "_keep_alive",
        "_observer",
    )

    def __init__(self, context: ProxyContext, connections: "Connections[HttpConnection]") -> None:
        super().__init__()
        self._context = context
        self._observer = context.observer
        self._connections = connections
        self._check: Check | None = None
        self._body: BodyDecoder | None = None  # None until the head is complete
        self._idle_since = context.clock().boot
        self._is_head = False  # whether the authorization request has the method HEAD
        self._keep_alive = False

    @property
    def waiting_since(self) -> int:
        """Boot time since when the connection is idle, or 0 if it is busy."""
        return 0 if self._check is not None or self._ending or self._buffer else self._idle_since

    def evict(self) -> None:
        """Close this idle connection to make room for a new one."""
        self._observer.on_malformed_request(Reason.CONNECTION_LIMIT)
        self._transport.abort()

    # Called by asyncio.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Serve the new connection, or deny its request if there are too many."""
        self._transport = cast("asyncio.Transport", transport)  # uvloop's is no subclass
        admission = self._connections.add(self)
        if admission is not Admission.SERVED:
            self._check = Check(self._context, Source.UNKNOWN)
            self._refuse(self._check, ProtocolError(Reason.CONNECTION_LIMIT, "connections"))
        if admission is Admission.DROPPED:
            self._transport.close()

    def connection_lost(self, error: Exception | None) -> None:
        """Clean up after the connection has closed."""
        self._connections.discard(self)
        super().connection_lost(error)
        check, self._check = self._check, None
        if check is not None:
            check.end()

    # Reading.

    def _advance(self) -> None:
        """Answer the requests in the buffer, until one of them has to wait."""
        for _turn in range(self._context.limits.pipeline_depth):
            if not self._buffer:
                return
            if self._is_waiting or self._write_full:
                self._transport.pause_reading()
                return
            check = self._check = self._check or Check(self._context, Source.UNKNOWN)
            try:
                is_complete = self._read(check)
            except Exception as error:  # noqa: BLE001 (`Check.refuse` logs it)
                self._refuse(check, error)
                return
            if is_complete:
                self._decide(check)
                continue
            if self._timer is None:
                loop = asyncio.get_running_loop()
                self._timer = loop.call_later(max(0, check.seconds_left), self._on_timeout, check)
            if self._body is None:
                return
        if self._buffer and not self._is_waiting:
            self._let_others_go_first()

    def _read(self, check: Check) -> bool:
        """Read what has arrived of a request, and return whether the request is complete."""
        if self._body is None:
            self._is_head = self._buffer.startswith(b"HEAD ")
            max_bytes = self._context.limits.head_bytes + HEAD_EXTRA_BYTES
            end = self._buffer.find(b"\r\n\r\n", 0, max_bytes)
            if end < 0:
                if len(self._buffer) >= max_bytes:
                    raise ProtocolError(Reason.REQUEST_HEAD_TOO_LARGE, "head")
                return False
            head, self._buffer = self._buffer[:end], self._buffer[end + 4 :]
            self._body = self._read_head(check, head)
        payload, taken, is_complete = self._body.feed(self._buffer, 0)
        self._buffer = self._buffer[taken:]
        if payload:
            check.read_body(payload)
        return is_complete

    def _read_head(self, check: Check, head: bytes) -> BodyDecoder:
        first, *lines = head.split(b"\r\n")
        method, _, rest = first.partition(b" ")
        target, _, version = rest.rpartition(b" ")
        if version not in (b"HTTP/1.1", b"HTTP/1.0"):
            raise UnclearRequestError("listen.authz.http needs HTTP/1.1 or HTTP/1.0")
        headers = _split_headers(lines)
        if target.startswith(ENVOY_PREFIX):
            check.source, target = Source.ENVOY_HTTP, target[len(ENVOY_PREFIX) :]
        elif target.partition(b"?")[0] == FORWARDED_PATH:  # Caddy appends the client's query
            check.source = Source.FORWARDED
            method, target, host = [_only_value(headers, name) for name in FORWARDED_NAMES]
            _check_other_description(headers, method, target, host)
            headers = [(b"host", host), *[one for one in headers if one[0] not in _NOT_THE_CLIENTS]]
        else:
            raise UnclearRequestError(
                "this port answers only authorization requests, at /authz/envoy/... and "
                "/authz/forwarded"
            )
        request = check.read_head(method, target, headers)
        self._keep_alive = request.keep_alive and version == b"HTTP/1.1"
        if request.expects and not self._buffer:
            self._transport.write(serializer.CONTINUE)
        limits = self._context.request_body_limits
        return choose_decoder(request.length, limits, chunked=request.chunked)

    def _on_timeout(self, check: Check) -> None:
        self._refuse(check, ProtocolError(Reason.REQUEST_TIMEOUT, "request"))

    # Answering.

    def _refuse(self, check: Check, error: Exception) -> None:
        """Deny the request and read no other, because it is unknown where this one ends."""
        check.refuse(error)
        self._keep_alive = False
        self._decide(check)

    def _decide(self, check: Check) -> None:
        self._cancel_timer()
        waiting = check.decide()
        if waiting is None:
            self._answer(check)
        else:
            self._is_waiting = True
            waiting.add_done_callback(lambda _: self._answer_after_wait(check))

    def _answer_after_wait(self, check: Check) -> None:
        if not self._transport.is_closing():  # otherwise `connection_lost` ends the check
            self._answer(check)
            self._resume()

    def _answer(self, check: Check) -> None:
        self._keep_alive = self._keep_alive and not self._context.draining
        self._transport.write(check.answer(self._encode))
        self._check = self._body = None
        if self._keep_alive:
            self._idle_since = self._context.clock().boot
        else:
            self._end()
        check.end()

    def _encode(self, answer: Answer) -> bytes:
        lines = [b"%b: %b\r\n" % line for line in answer.headers.items()]
        if answer.to_remove:
            lines.append(b"x-envoy-auth-headers-to-remove: %b\r\n" % b",".join(answer.to_remove))
        return b"%b%bcontent-length: %d\r\n%b\r\n%b" % (
            _PERMIT_LINE if answer.permits else _DENIAL_LINE,
            b"".join(lines),
            len(answer.body),
            b"" if self._keep_alive else serializer.CLOSE,
            b"" if self._is_head else answer.body,
        )


def _split_headers(lines: list[bytes]) -> list[Header]:
    """Return names and values. `original_request.parse` checks them."""
    headers = []
    for line in lines:
        name, colon, value = line.partition(b":")
        if not colon:
            raise ProtocolError(Reason.REQUEST_MALFORMED, "header line")
        headers.append((name.lower(), value.strip(b" \t")))
    return headers


def _only_value(headers: list[Header], wanted: bytes) -> bytes:
    values = [value for name, value in headers if name == wanted]
    if len(values) != 1:
        raise UnclearRequestError(
            "the proxy must send exactly one each of X-Forwarded-Method, X-Forwarded-Uri and "
            "X-Forwarded-Host to /authz/forwarded"
        )
    return values[0]


def _check_other_description(
    headers: list[Header], method: bytes, target: bytes, host: bytes
) -> None:
    """Refuse the request if an `X-Original-*` header contradicts what `X-Forwarded-*` says."""
    for name, value in headers:
        if name == b"x-original-method":
            agrees = value == method
        elif name in (b"x-original-uri", b"x-original-url"):
            url = _ABSOLUTE_URL.fullmatch(value)
            agrees = value == target or (
                url is not None and (_host_name(url[1]), url[2]) == (_host_name(host), target)
            )
        else:
            continue
        if not agrees:
            raise UnclearRequestError(
                "X-Original-Method, X-Original-URL or X-Original-URI contradicts the X-Forwarded-* "
                "headers; the proxy must overwrite those of the client"
            )


def _host_name(host: bytes) -> bytes:
    return _PORT.sub(b"", host).lower()
