"""Looks up the IP addresses of one peer, independently of all other look-ups of the process.

* `getaddrinfo` can't be cancelled, and can block for a minute if a name server doesn't answer.
  asyncio runs it in a small shared thread pool, where one such server would stop the look-ups of
  all peers. Here each peer has one thread, which doesn't delay the exit of the process.
* Known addresses are used while a look-up hangs or has failed. A successful look-up replaces them,
  because an address that no longer belongs to the name may now belong to another machine.
* The address that was reached last comes first, then the others in the order of the resolver.
* A name is looked up again while its connection is open. A peer that has moved may still answer at
  its old address, with old data.
"""

import asyncio
import ipaddress
import socket
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future

WAIT_S = 0.2  # how long to wait for a look-up if addresses are known
REFRESH_S = 10.0  # interval of look-ups while a connection is open

LookUp = Callable[[str, int], Sequence[str]]


def look_up(host: str, port: int) -> Sequence[str]:
    """Ask the resolver of the system for all addresses. This can block or raise OSError."""
    results = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(sockaddr[0]) for *_, sockaddr in results))


class Resolver:
    """Looks up the IP addresses of one host name.

    Args:
        host: A host name or an IP address.
        port: Passed to `look_up`.
        look_up: Returns the addresses. It runs in a thread, can block, and can raise OSError.
    """

    def __init__(self, host: str, port: int, look_up: LookUp = look_up) -> None:
        self._host, self._port = host, port
        self._look_up = look_up
        self._addresses: Sequence[str] = [host] if _is_address(host) else []
        self._fixed = bool(self._addresses)
        self._last_good: str | None = None
        self._look_up_future: Future[Sequence[str]] | None = None
        self._hangs = False  # whether a caller has stopped waiting for the current look-up
        self._started_s = 0.0  # start of the latest look-up, in the event loop's time

    async def addresses(self) -> Sequence[str]:
        """Return the addresses to try, the best one first. There is at least one.

        This waits for the look-up if no address is known yet, otherwise at most for `WAIT_S`.

        Raises:
            OSError: The name has no address, and never had one.
        """
        if not self._fixed:
            await self._update_addresses()
        return sorted(self._addresses, key=lambda address: address != self._last_good)

    def confirm(self, address: str) -> None:
        """Note that the peer was reached at this address."""
        self._last_good = address

    def is_outdated(self, address: str) -> bool:
        """Return whether the name no longer has this address. This never waits."""
        if self._fixed:
            return False
        if asyncio.get_running_loop().time() - self._started_s > REFRESH_S:
            self._start_look_up()
        return address not in self._addresses

    def _start_look_up(self) -> "Future[Sequence[str]]":
        """Start a look-up, unless one is running."""
        if self._look_up_future is None or self._look_up_future.done():
            self._look_up_future, self._hangs = self._start_thread(), False
            self._started_s = asyncio.get_running_loop().time()
        return self._look_up_future

    async def _update_addresses(self) -> None:
        future = self._start_look_up()
        if self._hangs and self._addresses:
            return
        try:
            async with asyncio.timeout(WAIT_S if self._addresses else None):
                await asyncio.wrap_future(future)
        except OSError:  # TimeoutError is one
            self._hangs = not future.done()
            if not self._addresses:
                raise

    def _start_thread(self) -> "Future[Sequence[str]]":
        future: Future[Sequence[str]] = Future()
        # This state can't be cancelled: a caller may stop waiting, but the thread continues.
        future.set_running_or_notify_cancel()
        # A daemon thread doesn't delay the exit of the interpreter; a thread of an executor does.
        name = f"look-up of {self._host}"
        threading.Thread(target=self._run, args=(future,), name=name, daemon=True).start()
        return future

    def _run(self, future: "Future[Sequence[str]]") -> None:
        try:
            addresses = self._look_up(self._host, self._port)
            if not addresses:
                raise OSError("the name has no address")  # noqa: TRY301 (handled like the others)
        except Exception as error:  # noqa: BLE001 (UnicodeError for an invalid name)
            future.set_exception(error if isinstance(error, OSError) else OSError(str(error)))
            return
        self._addresses = addresses  # atomic, because the event loop reads it in another thread
        future.set_result(addresses)


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
