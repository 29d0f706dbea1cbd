"""Keeps the list of what expires in a running process, for logs, `/v1/state` and metrics.

Nothing here runs for a request. Certificates are read in one thread for each TLS server, so that a
silent server or a blocked volume delays neither the event loop nor the end of the process.
"""

import asyncio
import threading
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

from sidecar.core import expiry
from sidecar.core.expiry import Expiry, Kind
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Trust
from sidecar.runtime.host import credentials
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.telemetry import certificates, logs
from sidecar.runtime.telemetry.certificates import TlsServer
from sidecar.runtime.telemetry.logs import Log

PERIOD_S = 1.0
QUIET_MS = 60_000  # longest time between two calculations while nothing changes
HANDSHAKE_S = 3600.0
HANDSHAKE_SOON_S = 60.0  # after a failure, and while a renewal is awaited
_MS_PER_S = 1000

# The trust document, the epoch if there is one, and the IDs of beat keys that are in use.
InForce = tuple[Trust, Epoch | None, Collection[str]]


class CertificateReader:
    """Reads the certificates of one server from time to time, and when its files have changed.

    Attributes:
        entries: The latest known entries. They remain while the server or a file cannot be read.
    """

    def __init__(self, server: TlsServer, clock: Clock) -> None:
        self.entries: dict[Kind, Expiry] = {}
        self._server, self._clock = server, clock
        self._presented: dict[Kind, Expiry] = {}
        self._files = credentials.shared(server.files)
        self._wake = threading.Event()
        self._has_ended = False

    def start(self) -> None:
        """Start to read in a thread."""
        self._files.subscribe(lambda _context: self._wake.set())
        threading.Thread(target=self._run, name="certificates", daemon=True).start()

    def stop(self) -> None:
        """Let the thread end, without waiting for it."""
        self._has_ended = True
        self._wake.set()

    def _run(self) -> None:
        pause_s = HANDSHAKE_SOON_S  # the first load of the files ends this wait
        while True:
            self._wake.wait(pause_s)
            self._wake.clear()
            if self._has_ended:
                return
            pause_s = self.read()

    def read(self) -> float:
        """Update the entries, and return the seconds until the next read. This blocks."""
        self.entries = self.entries | certificates.of_files(self._server) | self._presented
        presented = certificates.of_handshake(self._server)
        if not presented:
            return HANDSHAKE_SOON_S
        self._presented, self.entries = presented, self.entries | presented
        # Read again before a warning is due, because the server may have a new certificate by then.
        left_ms = min(entry.warn_at for entry in presented.values()) - self._clock().wall
        return max(HANDSHAKE_SOON_S, min(HANDSHAKE_S, left_ms / _MS_PER_S / 2))


class ExpiryWatch:
    """The list of one sidecar or authority.

    Args:
        in_force: Returns the signed documents that the process uses now.
        servers: The result of `certificates.tls_servers`.
        log: Gets the warnings.
        clock: Reads the wall clock.
        own: Returns the result of `certificates.of_own_port`, if the process serves TLS.
    """

    def __init__(
        self,
        in_force: Callable[[], InForce],
        servers: Sequence[TlsServer],
        log: Log,
        clock: Clock,
        own: Callable[[], Sequence[Expiry]] = tuple,
    ) -> None:
        self._own = own
        self._in_force, self._log, self._clock = in_force, log, clock
        self._readers = [CertificateReader(server, clock) for server in servers]
        self._warnings = expiry.Warnings()
        self._starts: dict[tuple[str, int], int] = {}
        self._warned_of: object = None
        self._quiet = range(0)  # wall times at which no further warning is due

    def entries(self) -> list[Expiry]:
        """Return everything that expires, the earliest first."""
        trust, epoch, beat_keys = self._in_force()
        # A new trust document that leaves a key as it was must not postpone the key's warnings.
        signed = [
            replace(one, not_before=self._starts.get((one.name, one.not_after), one.not_before))
            for one in expiry.of_domain(trust, epoch, self._clock().wall, beat_keys)
        ]
        self._starts = {(one.name, one.not_after): one.not_before for one in signed}
        read = (entry for reader in self._readers for entry in reader.entries.values())
        return expiry.earliest_first((*signed, *read, *self._own()))

    def state(self) -> list[dict[str, object]]:
        """Return the field `expiries` of `/v1/state`."""
        now = self._clock().wall
        return [describe(entry, now) for entry in self.entries()]

    def warn(self) -> None:
        """Log the warnings that have become due."""
        now = self._clock().wall
        sources = (self._in_force(), [reader.entries for reader in self._readers], self._own())
        if now in self._quiet and sources == self._warned_of:
            return
        entries = self.entries()
        ends = [now + QUIET_MS, *(_quiet_until(entry, now) for entry in entries)]
        self._warned_of, self._quiet = sources, range(now, min(ends))
        for entry in self._warnings.take_due(entries, now):
            status = entry.status(now)
            write = self._log.error if status == "expired" else self._log.warning
            write(
                logs.EXPIRY,
                message=entry.summary(now),
                kind=entry.kind.value,
                name=entry.name,
                status=status,
                not_after=expiry.format_date(entry.not_after),
                effect=entry.effect,
                advice=entry.advice,
            )

    async def run(self) -> None:
        """Read certificates and log warnings until this task is cancelled."""
        try:
            for reader in self._readers:
                try:
                    reader.start()
                except RuntimeError as error:  # the system permits no more threads
                    self._log.complain("reading the dates of certificates", "this process", error)
            while True:
                # Wait first: at the start, the peers may have newer documents than the disk.
                await asyncio.sleep(PERIOD_S)
                self.warn()
        finally:
            for reader in self._readers:
                reader.stop()


def _quiet_until(entry: Expiry, now: int) -> int:
    """Return a time before which no further warning of an entry is due."""
    if now < entry.warn_at:
        return entry.warn_at
    # All later warnings are due a whole number of hours before or after the end.
    return now + ((entry.not_after - now) % expiry.HOUR_MS or expiry.HOUR_MS)


def describe(entry: Expiry, now: int) -> dict[str, object]:
    """Return an entry as JSON. Times are in milliseconds since 1970."""
    return {
        "kind": entry.kind.value,
        "name": entry.name,
        "status": entry.status(now),
        "not_after": entry.not_after,
        "warn_at": entry.warn_at,
        "left_ms": entry.not_after - now,
        "required": entry.required,
        "effect": entry.effect,
        "advice": entry.advice,
    }
