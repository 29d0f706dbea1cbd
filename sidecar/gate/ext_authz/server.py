"""What the servers for HTTP and for gRPC have in common: their context, and how they drain."""

import asyncio
from abc import ABC, abstractmethod

from sidecar.gate.ext_authz.check import DEADLINE_MS
from sidecar.gate.proxy.context import ProxyContext
from sidecar.gate.proxy.server import WAIT_STEP_S
from sidecar.runtime.config.sections import Address, UnixAddress


class AuthzServer(ABC):
    """Answers authorization requests at one address.

    Args:
        context: From `proxy.server.make_context`; no other server may use it.
        address: Where to listen.

    Attributes:
        address: After `start`, it has the real port instead of port 0.
    """

    def __init__(self, context: ProxyContext, address: Address | UnixAddress) -> None:
        self._context = context
        self.address = address

    @property
    def in_flight(self) -> int:
        """The number of authorization requests without an answer."""
        return self._context.in_flight

    @property
    def connections(self) -> int:
        """The number of open connections, or 0 if it is unknown."""
        return 0

    @abstractmethod
    async def start(self) -> None:
        """Start to accept connections.

        Raises:
            OSError: The address can't be bound.
        """

    def begin_drain(self) -> None:
        """Ask proxies to connect elsewhere. Their requests are still answered until `close`."""
        self._context.draining = True

    @abstractmethod
    async def close(self) -> None:
        """Answer the requests that have begun, and close everything."""

    async def _wait_answered(self) -> None:
        for _ in range(int(2 * DEADLINE_MS / 1000 / WAIT_STEP_S)):
            if not self._context.in_flight:
                return
            await asyncio.sleep(WAIT_STEP_S)
