"""Watches the peers, and owns all connections of the console to them.

Each peer is read by a task of its own, so a peer that hangs does not delay the news of the others.
The connections can only read.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial

from sidecar.console.peer_view import View
from sidecar.core.envelope import KeyId
from sidecar.core.follower.events import ReadPeer, WriteCommand
from sidecar.core.instant import NS_PER_MS
from sidecar.core.objects import beat
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply
from sidecar.core.reason import ProtocolError
from sidecar.runtime.config.sections import PeerAddress
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.sync.peer_reads import READ_MAX_BYTES
from sidecar.runtime.sync.redis_client import Peer
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

PERIOD_S = 0.2
TIMEOUT_MS = 2_000

_READS = frozenset(("GETRANGE", "HGET", "HLEN", "HRANDFIELD", "HSTRLEN", "HVALS", "SCAN"))
_Values = Mapping[str, tuple[bytes, ...]]


@dataclass(frozen=True, slots=True)
class PeerStatus:
    """One peer, as the console sees it.

    Attributes:
        id: Its short name.
        is_up: Whether it has answered the last read.
        fault: The kind of the last failure, as in metrics; None if it is up or was not read yet.
        problem: That failure in a sentence.
        heard_ms: When the last read that it answered was sent, or None.
        round_trip_ms: How long that read took.
        beats: Key ID -> number of the beat that it had then. The signatures are not checked.
    """

    id: str
    is_up: bool = False
    fault: str | None = None
    problem: str | None = None
    heard_ms: int | None = None
    round_trip_ms: int | None = None
    beats: Mapping[str, int] = field(default_factory=dict)


class Reader:
    """A connection to one peer that only reads, and that several tasks may use at the same time.

    Args:
        address: The peer.
        last_error: Returns why the peer is known to be down, or None. Reads then fail at once.
        timeout_ms: Time limit of one read.
    """

    def __init__(
        self,
        address: PeerAddress,
        last_error: Callable[[], PeerError | None],
        timeout_ms: int = TIMEOUT_MS,
    ) -> None:
        self._peer = Peer(address, timeout_ms)
        self._last_error = last_error
        self._turn = asyncio.Lock()

    @property
    def id(self) -> str:
        """Short name of the peer."""
        return self._peer.id

    async def read(
        self, strings: tuple[str, ...], hashes: tuple[str, ...], max_bytes: int, tag: bytes = b""
    ) -> _Values:
        """Return the unverified values of keys; see `Peer.read`. Raises PeerError."""
        async with self._turn:
            if error := self._last_error():
                raise PeerError(error.fault, error.detail)
            return await self._peer.read(
                strings, hashes, max_bytes, tag + fresh_bytes(8).hex().encode()
            )

    async def execute(self, want: ReadPeer, tag: bytes) -> tuple[_Values, bool]:
        """Read keys and single fields of hashes; see `Peer.execute`. Raises PeerError."""
        if want.writes:
            await self.write(want.writes, tag)
        async with self._turn:
            if error := self._last_error():
                raise PeerError(error.fault, error.detail)
            return await self._peer.execute(want, tag + fresh_bytes(8).hex().encode())

    async def run(
        self,
        commands: Sequence[WriteCommand],
        max_bytes: int,
        tag: bytes,
        value_max_bytes: int | None = None,
    ) -> list[BatchReply]:
        """Run commands that only read; see `Peer.run`. Raises PeerError."""
        if any(command[0] not in _READS for command in commands):
            await self.write(commands, tag)
        async with self._turn:
            if error := self._last_error():
                raise PeerError(error.fault, error.detail)
            return await self._peer.run(commands, max_bytes, tag, value_max_bytes)

    async def write(self, commands: Sequence[WriteCommand], tag: bytes) -> None:  # noqa: ARG002
        """Raise PeerError, because the console changes nothing."""
        raise PeerError(PeerFault.DENIED, "the console does not write to peers")

    def close(self) -> None:
        """Close the connection."""
        self._peer.close()


class PeerWatcher:
    """Reads trust documents, beats, the newest epoch and halts five times a second.

    Args:
        addresses: The peers.
        trust: The document in `trust.file`.
        now: Reads the clocks.
        log: Gets failures of peers, and new trust documents.
        on_news: Called when a peer fails or returns, and when anything but a beat changes.

    Attributes:
        view: What the peers hold. It is replaced, never changed.
    """

    def __init__(
        self,
        addresses: Sequence[PeerAddress],
        trust: Trust,
        now: Clock,
        log: Log,
        on_news: Callable[[], None],
    ) -> None:
        self.view = View((trust,))
        self._addresses, self._now, self._log, self._on_news = addresses, now, log, on_news
        self._statuses = {address.id: PeerStatus(address.id) for address in addresses}
        self._errors: dict[str, PeerError] = {}
        self._readers: list[Reader] = []
        self._checked: dict[str, tuple[str, frozenset[bytes]]] = {}  # peer -> trust, orders

    @property
    def statuses(self) -> tuple[PeerStatus, ...]:
        """The state of each peer, in the order of the configuration."""
        return tuple(self._statuses.values())

    @property
    def has_quorum(self) -> bool:
        """Whether a read quorum of peers has answered its last read."""
        return sum(status.is_up for status in self.statuses) >= self.view.trust.body.quorum.r

    @property
    def heard_ms(self) -> int | None:
        """The last time since which a read quorum of peers has answered, or None."""
        times = [status.heard_ms for status in self.statuses if status.heard_ms is not None]
        needed = self.view.trust.body.quorum.r
        return sorted(times)[-needed] if len(times) >= needed else None

    @property
    def ttl_ms(self) -> int:
        """The longest lease that the newest beats permit, or else the trust document."""
        limit_ms = self.view.trust.body.limits.ttl_max_ms
        lengths = (seen.beat.body.ttl_ms for seen in self.view.beats.values())
        return min(limit_ms, max(lengths, default=limit_ms))

    def connect(self, timeout_ms: int = TIMEOUT_MS) -> tuple[Reader, ...]:
        """Return one more connection to each peer, for the functions of `peer_objects`.

        Call this once for each part. The connections open when they are first used.
        """
        readers = [
            Reader(one, partial(self._errors.get, one.id), timeout_ms) for one in self._addresses
        ]
        self._readers += readers
        return tuple(readers)

    async def run(self) -> None:
        """Read the peers until this task is cancelled, and then close all connections."""
        own = [Reader(address, lambda: None) for address in self._addresses]
        try:
            async with asyncio.TaskGroup() as tasks:
                for reader in own:
                    tasks.create_task(self._watch(reader))
        finally:
            for reader in (*own, *self._readers):
                reader.close()

    async def _watch(self, peer: Reader) -> None:
        while True:
            try:
                self._set_status(await self._read(peer), error=None)
            except PeerError as error:
                down = replace(self._statuses[peer.id], is_up=False)
                self._set_status(replace(down, fault=error.kind, problem=error.detail), error)
            await asyncio.sleep(PERIOD_S)

    async def _read(self, peer: Reader) -> PeerStatus:
        while True:
            sent, trust = self._now(), self.view.trust
            domain = trust.domain
            trusts = [redis_keys.trust_key(domain, trust.version + step) for step in (0, 1)]
            beats = {key: redis_keys.beat_key(domain, key) for key in trust.keys[Role.BEAT]}
            head, halts = redis_keys.head_key(domain), redis_keys.halts_key(domain)
            values = await peer.read((*trusts, *beats.values(), head), (halts,), READ_MAX_BYTES)
            now, view = self._now(), self.view
            for raw in values[trusts[0]]:
                view = view.with_rival_trust(raw, now.wall)
            for raw in values[trusts[1]]:
                view = view.with_trust(raw, now.wall)
            self._set_view(view)
            if view.trust is trust:  # otherwise there may be other beat keys, and a further version
                break
        raws = {issuer: raw for issuer, key in beats.items() for raw in values[key]}
        for raw in raws.values():
            view = view.with_beat(raw, now.wall)
        # Invalid orders would otherwise be verified again in each round.
        if self._checked.get(peer.id) != (checked := (trust.sha256, frozenset(values[halts]))):
            view, self._checked[peer.id] = view.with_orders(values[halts], now.wall), checked
        self._set_view(view)
        await self._read_epochs(peer, values[head])
        took_ms = (now.boot - sent.boot) // NS_PER_MS
        return PeerStatus(
            peer.id,
            is_up=True,
            heard_ms=sent.wall,
            round_trip_ms=took_ms,
            beats=_beat_numbers(raws),
        )

    async def _read_epochs(self, peer: Reader, heads: Sequence[bytes]) -> None:
        view = self.view
        marks = [seen.beat.body.epoch for seen in view.beats.values()]
        marks += filter(None, [view.trust.body.floors.epoch])
        digests = {mark.sha256 for mark in marks if not view.epoch or mark.seq >= view.epoch.seq}
        digests.update(raw[:64].decode("ascii", "replace") for raw in heads)
        digests.discard(view.epoch.sha256 if view.epoch else "")
        if digests:
            keys = tuple(redis_keys.epoch_key(view.trust.domain, sha256) for sha256 in digests)
            for raws in (await peer.read(keys, (), READ_MAX_BYTES)).values():
                for raw in raws:
                    self._set_view(self.view.with_epoch(raw, self._now().wall))

    def _set_view(self, view: View) -> None:
        before, self.view = self.view, view
        if view.trust is not before.trust:
            self._log.info(logs.TRUST, version=view.trust.version)
        for conflict in view.conflicts[len(before.conflicts) :]:
            self._log.error(logs.CONFLICT, problem=conflict)
        if view is not before and replace(view, beats=before.beats) != before:
            self._on_news()

    def _set_status(self, status: PeerStatus, error: PeerError | None) -> None:
        before, self._statuses[status.id] = self._statuses[status.id], status
        if error is None:
            self._errors.pop(status.id, None)
        else:
            self._errors[status.id] = error
        if (status.is_up, status.fault) == (before.is_up, before.fault):
            return
        if error is not None:
            self._log.warning(logs.PEER, peer=status.id, result=error.kind, problem=error.detail)
        elif before.fault is not None:
            self._log.info(logs.PEER, peer=status.id, result="ok")
        self._on_news()


def _beat_numbers(raws: Mapping[KeyId, bytes]) -> dict[str, int]:
    numbers: dict[str, int] = {}
    for issuer, raw in raws.items():
        with suppress(ProtocolError):
            numbers[issuer] = beat.parse_unverified(raw).seq
    return numbers
