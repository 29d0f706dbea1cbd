"""The interfaces between an exchange and the side of the service.

An exchange passes only heads, payload and trailers. The two sides add and remove the framing of
their protocols, so that one class serves each combination of HTTP/1.1 and HTTP/2. `client_side.py`
has the side of the client. These are base classes, because compiled code calls their methods
directly, but calls those of a `Protocol` by name.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any

from sidecar.core.decision.gate import Exempt, Permit
from sidecar.core.decision.outcome import Outcome
from sidecar.core.decision.problem import Problem
from sidecar.core.instant import Now
from sidecar.core.reason import Reason
from sidecar.core.request.head import Header
from sidecar.core.rules.routes import UpstreamAddress as Address
from sidecar.gate.proxy.http1.request_parser import ParsedRequest
from sidecar.gate.proxy.http1.response_parser import ResponseHead


class ExchangeEvents(ABC):
    """What the two sides tell their exchange, and ask it. `exchange.py` describes each method."""

    __slots__ = ()

    # For the side of the client.

    @property
    @abstractmethod
    def sent(self) -> bool:
        """Whether the present side of the service has the request."""

    @property
    @abstractmethod
    def awaits_response(self) -> bool:
        """Whether the response is not complete yet."""

    @property
    @abstractmethod
    def wants_body(self) -> bool:
        """Whether more of the request body is read as soon as it arrives."""

    @property
    @abstractmethod
    def has_buffered_body(self) -> bool:
        """Whether buffered bytes of the request body can be searched or sent now."""

    @abstractmethod
    def request_data(self, end: Outcome = "cut") -> None:
        """Forward more of the request body."""

    @abstractmethod
    def on_upstream_connected(self) -> None:
        """Continue with the new upstream connection."""

    @abstractmethod
    def on_connect_failure(self) -> None:
        """Reply that the upstream is unreachable."""

    @abstractmethod
    def on_upstream_closed(self, now: Now, *, clean: bool) -> None:
        """Resend the request or fail, because the response is not complete."""

    @abstractmethod
    def on_malformed_request(self, reason: Reason) -> None:
        """End the exchange, because the request body is malformed or took too long."""

    @abstractmethod
    def on_client_disconnect(self, now: Now, reason: Reason | None = None) -> None:
        """End the exchange, because the client is gone."""

    @abstractmethod
    def restart_timeout(self, now: Now) -> None:
        """Set the deadline for the side that the exchange is waiting for."""

    @abstractmethod
    def on_timeout(self, now: Now) -> None:
        """End the exchange, because its deadline has passed."""

    @abstractmethod
    def on_internal_error(self, now: Now) -> None:
        """End the exchange after an unexpected exception."""

    @abstractmethod
    def recheck(self, now: Now, end: Outcome = "cut") -> bool:
        """Return whether the exchange is still permitted; if not, cut it."""

    @abstractmethod
    def stop(self, now: Now, reason: Reason) -> None:
        """End the exchange, because the process stops or the client is no longer trusted."""

    @abstractmethod
    def abandon(self) -> None:
        """End the exchange without a reply."""

    # For the side of the service.

    @abstractmethod
    def may_write(self, now: Now) -> bool:
        """Return whether bytes of the request may be written now; if not, end the exchange."""

    @abstractmethod
    def on_written(self, now: Now) -> None:
        """Check that bytes of the request were written in time. `now` was read afterwards."""

    @abstractmethod
    def on_late_head(self, now: Now) -> None:
        """End the exchange without a drain, because its head may have been written too late."""

    @abstractmethod
    def on_interim(self, head: ResponseHead) -> None:
        """Relay an interim response."""

    @abstractmethod
    def on_response_head(self, head: ResponseHead, payload: bytes, *, done: bool) -> None:
        """Relay the response head, and the payload that has arrived with it."""

    @abstractmethod
    def on_response_body(self, payload: bytes, *, done: bool) -> None:
        """Relay payload of the response."""

    @abstractmethod
    def on_response_chunk(self, chunk: bytes, begin: int) -> None:
        """Relay a whole chunk of HTTP/1.1, whose payload begins at `begin`. It is not the last."""

    @abstractmethod
    def on_trailers(self, trailers: tuple[Header, ...]) -> None:
        """Relay the trailers that end the response."""

    @abstractmethod
    def on_upstream_failure(self, problem: Problem) -> None:
        """Fail, because the upstream has broken the rules of its protocol or reset the stream."""

    @abstractmethod
    def on_refused(self) -> None:
        """Fail, because the upstream has refused the request without processing it."""


class Owner(ABC):
    """The side of the client, as the side of the service sees it."""

    __slots__ = ()

    @abstractmethod
    def run_guarded(self, step: Callable[[Any], object], argument: object) -> None:
        """Call `step(argument)`, and turn any exception into a denial."""

    @abstractmethod
    def on_upstream_closed(self, *, clean: bool) -> None:
        """Note that the upstream connection has closed; `clean`: without an error."""

    @abstractmethod
    def on_upstream_full(self, *, full: bool) -> None:
        """Note that bytes wait for the upstream (`full`), or that all were sent."""


class ServiceSide(ABC):
    """Carries one request at a time to an upstream: a connection, or a stream of HTTP/2.

    Attributes:
        address: The address of the upstream.
        answered: Whether bytes may have arrived since the last request was sent.
        full: Whether bytes of the request wait here, because the upstream reads too slowly.
        has_left_bytes: Whether bytes of the request may still be written after `leave`.
        is_http2: Whether this is a stream of HTTP/2.
        lost: Whether it has closed or will be closed.
        reports_writes: Whether it calls `may_write` and `on_written` of the exchange around each
            write. Otherwise `send` and `send_body` write at once.
        requests: Number of requests that were sent.
    """

    __slots__ = (
        "address",
        "answered",
        "full",
        "has_left_bytes",
        "is_http2",
        "lost",
        "reports_writes",
        "requests",
    )

    def __init__(self, address: Address) -> None:
        self.address = address
        self.answered = self.full = self.is_http2 = self.lost = self.reports_writes = False
        self.has_left_bytes = False
        self.requests = 0

    @property
    def has_unobserved_writes(self) -> bool:
        """Whether bytes have left at a time that is not known."""
        return False

    def check_permit(self, decision: Permit | Exempt) -> None:
        """Make sure that a decision permits a request to this upstream.

        Raises:
            RuntimeError: It does not.
        """
        if type(decision) is Permit:
            address = decision.route.upstream
        elif type(decision) is Exempt:
            address = decision.upstream
        else:
            raise RuntimeError("nothing is sent without a permit or an exemption")
        if address is not self.address and address != self.address:
            raise RuntimeError("this connection must not carry that request")

    @abstractmethod
    def can_send(self, now: Now, method: bytes, *, is_exempt: bool = False) -> bool:
        """Return whether such a request can be sent here now."""

    @abstractmethod
    def prepare(
        self, request: ParsedRequest, own_headers: bytes, payload: bytes, *, done: bool
    ) -> None:
        """Encode the beginning of a request, so that nothing slow is left for `send`.

        Args:
            request: The request head.
            own_headers: Complete header lines that the proxy adds.
            payload: The part of the body that has arrived.
            done: Whether that is the whole body.
        """

    @abstractmethod
    def send(self, decision: Permit | Exempt, exchange: ExchangeEvents, owner: Owner) -> bool:
        """Send what was prepared. This is the only way to begin a request.

        Returns:
            False if the upstream had closed the connection. Nothing was sent then, and neither
            `exchange` nor `owner` gets a callback.

        Raises:
            RuntimeError: There is no permit for this upstream, or no request can be sent here.
        """

    @abstractmethod
    def send_body(self, payload: bytes, *, done: bool) -> None:
        """Send more of the request body."""

    @abstractmethod
    def set_paused(self, *, paused: bool) -> None:
        """Slow the response down or go on, depending on how fast the client reads it."""

    def limit_reads(self, max_bytes: Callable[[], int]) -> None:  # noqa: B027
        """Take at most this much of a response at a time. With HTTP/2, the window does that."""

    @abstractmethod
    def pause_response(self) -> None:
        """Pass on nothing of the response until `resume_response` is called."""

    @abstractmethod
    def resume_response(self) -> None:
        """Continue after `pause_response`."""

    @abstractmethod
    def tick(self, now: Now) -> None:
        """Do what is due at each tick of the server."""

    @abstractmethod
    def give_back(self) -> None:
        """Let others use this one, which has carried no request."""

    @abstractmethod
    def finish(self, now: Now) -> bool:
        """End after a complete exchange. Return whether another request can follow."""

    @abstractmethod
    def close(self) -> None:
        """Close after a normal end. Nobody gets a callback."""

    @abstractmethod
    def abort(self) -> None:
        """Close at once, and discard all that the upstream has not got. Nobody gets a callback."""

    def leave(self) -> None:
        """Abort a request that is still permitted, without harming other requests."""
        self.abort()
