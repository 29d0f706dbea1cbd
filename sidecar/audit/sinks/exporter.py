"""The interface of all kinds of sinks, and its errors.

Error texts contain no address and no secret, because /v1/state shows them.
"""

import ssl
from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol, TypeVar, runtime_checkable

from sidecar.audit.sinks.feed import Entry
from sidecar.runtime.host.credentials import CredentialError

ANSWER_MAX = 200  # characters of a receiver's message that are logged

T = TypeVar("T")


class SinkError(Exception):
    """A batch was not acknowledged and will be sent again later.

    Args:
        why: The problem.
        wait_s: How long the receiver asked to wait before the next attempt; seconds.
    """

    def __init__(self, why: str, wait_s: float = 0) -> None:
        super().__init__(why)
        self.wait_s = wait_s


class RefusedError(SinkError):
    """The receiver refuses the records until its configuration or that of the sink is changed."""


class TooLargeError(RefusedError):
    """The receiver refuses the batch because it is too large."""


class BadDataError(RefusedError):
    """The receiver rejects the records of this batch. They may be left out; see `lookahead.py`.

    Args:
        why: The problem.
        answer: The receiver's own explanation. It is only logged, because it may contain anything.
    """

    def __init__(self, why: str, answer: str = "") -> None:
        super().__init__(why)
        self.answer = answer[:ANSWER_MAX]


class MissingRecordsError(SinkError):
    """The receiver lacks records before this batch, so the log has to be sent again.

    Args:
        received: Number of records that the receiver has.
    """

    def __init__(self, received: int) -> None:
        super().__init__(f"has only {received} records of this log; the log is sent again")
        self.received = received


def credential_failure(error: BaseException, *, tls: bool) -> str | None:
    """Return the problem with the credentials if they caused an error, else None.

    Args:
        error: Error raised by a library.
        tls: Whether the connection uses TLS.
    """
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, CredentialError):
            return str(cause)
        tls_reason = getattr(cause, "verify_message", None) or getattr(cause, "reason", None)
        if isinstance(cause, ssl.SSLError) and tls_reason:
            return f"TLS failed: {tls_reason.replace('_', ' ').lower()}"
        if tls and isinstance(cause, ConnectionResetError):
            # In TLS 1.3, a server refuses a client certificate after the handshake. Its reason is
            # lost if it closes the connection while the client is sending.
            return "closed the connection; if it asks for client certificates, check certFile"
        # aiohttp keeps the cause in its own attributes.
        inner = getattr(cause, "certificate_error", None) or getattr(cause, "os_error", None)
        cause = inner or cause.__cause__ or cause.__context__
    return None


class Thread(Protocol):
    """Runs blocking work outside the event loop: files, encoding, compression."""

    def __call__(self, work: Callable[[], T]) -> Awaitable[T]:
        """Return the result of the work."""


class Exporter(Protocol):
    """Sends records to one receiver."""

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        """Send records of one log in order. The receiver gets all of them or none.

        Args:
            log: Name of the log.
            entries: At least one record.

        Returns:
            How many of them the receiver discarded although it acknowledged the batch.

        Raises:
            SinkError: the batch was not acknowledged.
        """

    async def close(self) -> None:
        """Close all connections."""


@runtime_checkable
class Selective(Protocol):
    """An exporter that acknowledges some records without asking the receiver."""

    def is_exported(self, entry: Entry) -> bool:
        """Return whether the receiver certainly gets something for this record."""
