"""A connection of a client, as the server sees it: with HTTP/1.1 or with HTTP/2."""

from typing import Protocol

from sidecar.core.instant import Now
from sidecar.core.reason import Reason
from sidecar.gate.proxy.connection_limit import Evictable


class OpenConnection(Evictable, Protocol):
    """A connection of a client."""

    @property
    def is_ending(self) -> bool:
        """Whether the proxy's side is closed, but the client may still read the response."""
        ...

    def recheck(self, now: Now) -> None:
        """Cut the exchanges that are no longer permitted."""

    def recheck_ended(self) -> None:
        """Discard the bytes of ended exchanges, because the gate is closed or has changed."""

    def tick(self, now: Now) -> None:
        """Check all timeouts."""

    def drain(self) -> None:
        """Close after the running exchanges."""

    def stop(self, now: Now, reason: Reason = Reason.DRAINING) -> None:
        """Cut the running exchanges and tell the client, because the connection has to end."""

    def abort(self) -> None:
        """Close at once."""
