"""Write the claim of this process to the peers, and read those of others with the same key.

The claim is written again with each read, because a peer may have lost its data. Its date is
renewed now and then, which tells the others that the process is running.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

from sidecar.core import canonical
from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.core.issuer.beat_builder import IssuerConfig
from sidecar.core.issuer.events import Sign, Signed, SignFailed, WriteCommand
from sidecar.core.issuer.standby import claim
from sidecar.core.issuer.standby.claim import Claim

Reply = Mapping[str, tuple[bytes, ...]]

RENEW_BEATS = 4  # intervals from one date in the claim to the next
RUNNING_BEATS = 3 * RENEW_BEATS  # a process whose claim is not renewed for so long has ended
OTHERS_MAX = 256


@dataclass(frozen=True, slots=True)
class Process:
    """The identity of this process among those with its beat key.

    Attributes:
        id: 16 random bytes, hex.
        name: Host and process ID, for operators.
        sign: Signs with the beat key in use.
    """

    id: str
    name: str
    sign: Callable[[Sign], Signed | SignFailed]


class ClaimExchange:
    """The claims for one beat key.

    Attributes:
        key: Redis key of the claims.
        reserved: The highest number that this process has claimed, or 0.
        sign_failure: Why the claim could not be signed, or an empty string.
    """

    def __init__(self, domain: str, config: IssuerConfig, process: Process) -> None:
        self._domain, self._config, self._process = domain, config, process
        self.key = claim.claims_key(domain, config.key_id)
        self.reserved = 0
        self.sign_failure = ""
        self._raw = b""
        self._started_at: WallMs | None = None
        self._renewed: BootNs | None = None
        self._has_read = False
        self._others: dict[str, Claim] = {}
        self._seen_running: dict[str, BootNs] = {}
        self._ended: tuple[str, ...] = ()

    def reserve(self, number: int) -> None:
        """Claim the numbers up to this one with the next write."""
        self.reserved, self._renewed = number, None

    def write_commands(self, now: Now) -> tuple[WriteCommand, ...]:
        """Return the commands that write the own claim, and remove those of ended processes."""
        if self._renewed is None or self._beats_since(self._renewed, now) >= RENEW_BEATS:
            self._renew(now)
        if not self._raw:
            return ()
        ended, self._ended = self._ended, ()
        own: WriteCommand = ("HSET", self.key, self._process.id, self._raw)
        return (own, ("HDEL", self.key, *ended)) if ended else (own,)

    def _renew(self, now: Now) -> None:
        if self._started_at is None:
            self._started_at = now.wall
        body = Claim(
            type=claim.TYPE,
            domain=self._domain,
            process=self._process.id,
            name=self._process.name,
            reserved=self.reserved,
            started_at=max(0, self._started_at),
            renewed_at=max(0, now.wall),
        )
        result = self._process.sign(Sign(claim.PAYLOAD_TYPE, canonical.dump(body)))
        if isinstance(result, Signed):
            self._raw, self._renewed, self.sign_failure = result.envelope, now.boot, ""
        else:
            self._raw, self._renewed, self.sign_failure = b"", None, result.detail

    def count_copies(self, replies: Iterable[Reply]) -> int:
        """Return the number of replies that contain the own claim as it was written last."""
        return sum(self._raw in reply.get(self.key, ()) for reply in replies) if self._raw else 0

    def read(self, replies: Iterable[Reply], now: Now) -> list[Claim]:
        """Return the claims of other processes in some replies."""
        found: list[Claim] = []
        had_read = self._has_read
        for reply in replies:
            self._has_read = True
            raws = (raw for raw in reply.get(self.key, ()) if raw != self._raw)
            found += claim.open_claims(raws, self._domain, self._config.public)
        others = [other for other in found if other.process != self._process.id]
        for other in others:
            self._remember(other, now, had_read=had_read)
        # A claim may go only if the own one is higher, so the highest number stays on each peer.
        old = now.wall - RUNNING_BEATS * self._config.interval_ms
        ended = {one.process for one in others if one.reserved < self.reserved}
        self._ended = tuple(
            sorted(
                process
                for process in ended - {one.process for one in self.running(now)}
                if process in self._others and self._others[process].renewed_at < old
            )
        )
        return others

    def _remember(self, other: Claim, now: Now, *, had_read: bool) -> None:
        before = self._others.get(other.process)
        if before is not None and other.renewed_at <= before.renewed_at:
            return
        self._others[other.process] = other
        # A peer that was away still holds the claim of the process before this one.
        if had_read and (before is not None or other.renewed_at >= (self._started_at or 0)):
            self._seen_running[other.process] = now.boot
        if len(self._others) > OTHERS_MAX:
            oldest = next(iter(self._others))
            del self._others[oldest]
            self._seen_running.pop(oldest, None)

    def running(self, now: Now) -> list[Claim]:
        """Return the claims of the other processes that have renewed them lately."""
        return [
            self._others[process]
            for process, seen in self._seen_running.items()
            if self._beats_since(seen, now) < RUNNING_BEATS
        ]

    def _beats_since(self, then: BootNs, now: Now) -> float:
        return (now.boot - then) / NS_PER_MS / self._config.interval_ms
