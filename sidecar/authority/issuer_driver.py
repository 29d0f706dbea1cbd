"""Run one `Issuer`: execute its commands, and report the results to it as events.

Rules:

* Each connection has its own task (`peer_lanes.py`), so a slow peer delays no other.
* Each command is answered by an event, even if it fails. Otherwise the issuer would wait without
  limit and sign no more beats.
* The state is stored in a thread of its own, so a beat does not wait for other work in the threads
  of the event loop.
* The clocks are read for each event, so the issuer decides with the current time.
* The governance log is written by an object that the caller passes in. This module does not know
  its format.
* The rules of the protocol are in `core/issuer`, not here.
"""

import asyncio
import os
import socket
from collections.abc import Callable, Container, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Protocol, assert_never

from msgspec.structs import replace

from sidecar.authority.full_collections import FullCollections
from sidecar.authority.peer_lanes import PeerCommand, PeerLanes
from sidecar.authority.state_file import StateStore
from sidecar.core.envelope import KeyId
from sidecar.core.follower import events
from sidecar.core.follower.events import ReadPeer, Store, WakeAfter
from sidecar.core.issuer import events as issuing
from sidecar.core.issuer.beat_builder import IssuerConfig
from sidecar.core.issuer.events import (
    AskPeer,
    BeatEnded,
    Entry,
    Record,
    Sign,
    Tell,
    WritePeer,
)
from sidecar.core.issuer.fleet import Fleet
from sidecar.core.issuer.governance import GovernanceTracker
from sidecar.core.issuer.issuer import Issuer
from sidecar.core.issuer.standby.claim_exchange import Process
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.beat import FleetSummary as Covered
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import LogHead, Trust
from sidecar.core.peers.content_store import ContentStore
from sidecar.core.peers.fault import PeerError
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.runtime.config.sections import AuthorityConfig
from sidecar.runtime.host import signer
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync.peer_reads import PeerLike


class RecordError(Exception):
    """The governance log could not be written.

    The message names the log, the problem and the solution.
    """


class GovernanceLogLike(Protocol):
    """The interface of a governance log."""

    @property
    def tracker(self) -> GovernanceTracker:
        """The content of the log so far."""

    async def record(self, entries: Sequence[Entry]) -> LogHead:
        """Append entries. Return the signed head over all entries after it is on the disk.

        Raises:
            RecordError: the entries could not be written, or not yet.
        """


@dataclass(slots=True)
class IssuerStatus:
    """The figures of an authority for status page and metrics.

    Attributes:
        beats: Number of beats signed and sent to the peers since the start.
        committed: Number of beats that enough peers stored.
        seq: Number of the latest beat.
        epoch_seq: Number of the epoch that the latest beat names.
        issued_at: Time of the latest beat, in milliseconds since 1970.
        acks: Number of peers that stored the latest beat.
        fleet_summary: The fleet in the latest beat; None before the first beat. It counts diverged
            instances even if the beat does not.
        left_out: Service -> names of its instances that the full fleet leaves out.
        reports_verified: Number of reports verified since the start.
        trust_version: Version of the trust document in force.
        failures: (peer, kind) -> number of failed reads and writes.
        peers: Peer -> its latest `result`, its `last_success` (milliseconds since 1970), and the
            `problem` in words if it failed.
        conditions: Conditions that need attention: name -> detail.
        clock_offset_ms: How far the wall clock is ahead of others; None if none is known.
    """

    beats: int = 0
    committed: int = 0
    seq: int = 0
    epoch_seq: int = 0
    issued_at: int = 0
    acks: int = 0
    fleet_summary: Covered | None = None
    left_out: Mapping[str, Sequence[str]] = field(default_factory=dict)
    reports_verified: int = 0
    trust_version: int = 0
    failures: dict[tuple[str, str], int] = field(default_factory=dict)
    peers: dict[str, dict[str, object]] = field(default_factory=dict)
    conditions: dict[str, str] = field(default_factory=dict)
    clock_offset_ms: int | None = None

    @property
    def is_ready(self) -> bool:
        """Whether the authority has published a beat, or is ready to take over from another."""
        return self.committed > 0 or issuing.Condition.STANDBY.value in self.conditions


class IssuerDriver:
    """One authority replica.

    Args:
        config: State folder, and interval and lifetime of beats.
        trust: The pinned trust document. The state may contain a newer one that follows it.
        key: The beat key of this replica.
        peers: Peers to read and write. Their timeout is `config.beat.publish_ms`.
        clock: Both clocks.
        on_event: Called with each condition that begins or ends, and with the result of each beat.
        spares: Further connections to the peers, for the reports (`peer_lanes.py`).
        governance_log: The governance log, or None if none is kept.
        on_peer_status: Called with a peer and its status (`IssuerStatus.peers`) when it changes.

    Attributes:
        status: The figures for status page and metrics.
        collections: Hears of each beat; the process runs it.

    Raises:
        StateError: the stored state cannot be used, or contradicts the pinned trust document.
            Nothing was published.
    """

    def __init__(
        self,
        config: AuthorityConfig,
        trust: Trust,
        key: Signer,
        peers: Sequence[PeerLike],
        clock: Clock,
        on_event: Callable[[Tell | BeatEnded], None],
        *,
        spares: Sequence[PeerLike] = (),
        governance_log: GovernanceLogLike | None = None,
        on_peer_status: Callable[[str, Mapping[str, object]], None] = lambda _peer, _known: None,
    ) -> None:
        self._peers = {
            PeerId(peer.id): PeerLanes(
                peer, [s for s in spares if s.id == peer.id], self._on_result
            )
            for peer in peers
        }
        self._keys = {key.key_id: key}
        self._conditions = issuing.ConditionTracker()
        self._clock = clock
        self._on_event = on_event
        self._governance_log = governance_log
        self._on_peer_status = on_peer_status
        self._errors: dict[PeerId, dict[type, PeerError]] = {peer: {} for peer in self._peers}
        self._store = StateStore(config.state_dir)
        issuer_config = IssuerConfig(
            key.key_id,
            key.public,
            tuple(self._peers),
            config.beat.ttl_ms,
            config.beat.interval_ms,
        )
        process = Process(
            fresh_bytes(16).hex(), f"process {os.getpid()} on {socket.gethostname()}", self._sign
        )
        try:
            state = self._store.load(trust.domain)
            tracker = None if governance_log is None else governance_log.tracker
            trust = self._store.trust_in_force(trust, state, key.key_id, clock().wall)
            self._issuer = Issuer(trust, issuer_config, state, process, tracker)
        except BaseException:
            self._store.close()
            raise
        self._disk = ThreadPoolExecutor(1, "state")
        self._wake: asyncio.TimerHandle | None = None
        self._events: asyncio.Queue[issuing.Event] = asyncio.Queue()
        self._saves: asyncio.Queue[Store] = asyncio.Queue()
        self._records: asyncio.Queue[Record] = asyncio.Queue()
        self.collections = FullCollections()
        self.status = IssuerStatus(trust_version=self._issuer.trust.version)

    @property
    def fleet(self) -> Fleet:
        """The instances that report."""
        return self._issuer.fleet

    @property
    def covered_instances(self) -> Container[str]:
        """Names of the instances that the latest beat covers."""
        return () if self._issuer.tree is None else self._issuer.tree

    @property
    def trust(self) -> Trust:
        """The trust document in force."""
        return self._issuer.trust

    @property
    def epoch(self) -> Epoch | None:
        """The epoch that beats name, or None."""
        return self._issuer.state.epoch

    @property
    def envelopes(self) -> list[bytes]:
        """The trust documents and the orders in the state."""
        state = self._issuer.state
        return [*state.documents.values(), *(order.raw for order in state.seen_orders)]

    @property
    def content_store(self) -> ContentStore:
        """The epochs that were read, and the objects that they name."""
        return self._issuer.content_store

    @property
    def key(self) -> Signer:
        """The beat key in use."""
        return self._keys[self._issuer.key_change.config.key_id]

    def pod_keys(self, key_id: KeyId) -> Mapping[PeerId, PodKeys]:
        """Return the keys under which an instance writes, for each peer on which they are known."""
        return self._issuer.reports.keys_of(key_id)

    def offer_key(self, key: Signer) -> None:
        """Sign with this beat key as soon as sidecars accept it."""
        self._keys = {self.key.key_id: self.key, key.key_id: key}
        self._issuer.key_change.offer(key.public)

    def set_clock_offset(self, ahead_ms: int | None, *, is_right: bool) -> None:
        """Take the result of comparing the wall clock with others."""
        self.status.clock_offset_ms = ahead_ms
        self._issuer.election.has_right_clock = is_right

    def set_condition(self, condition: issuing.Condition, detail: str) -> None:
        """Report a condition that the issuer does not know of; an empty detail ends it."""
        for command in self._conditions.set(condition, detail):
            self._execute(command)

    async def run(self) -> None:
        """Sign and publish beats until cancelled."""
        try:
            async with asyncio.TaskGroup() as tasks:
                for lanes in self._peers.values():
                    lanes.start(tasks)
                tasks.create_task(self._save_loop())
                if self._governance_log is not None:
                    tasks.create_task(self._record_loop(self._governance_log))
                self._events.put_nowait(issuing.BeatDue())
                while True:
                    event = await self._events.get()
                    for command in self._issuer.handle(event, self._clock()):
                        self._execute(command)
        finally:
            if self._wake is not None:
                self._wake.cancel()
            for lanes in self._peers.values():
                lanes.close()
            self._disk.shutdown(wait=False)
            self._store.close()

    def _execute(self, command: issuing.Command) -> None:
        match command:
            case ReadPeer() | AskPeer() | WritePeer():
                self._peers[command.peer].put(command)
            case Store():
                self._saves.put_nowait(command)
            case Record():
                self._records.put_nowait(command)
            case Sign():
                self._events.put_nowait(self._sign(command))
            case WakeAfter(delay_ms=delay_ms):
                if self._wake is not None:
                    self._wake.cancel()
                loop = asyncio.get_running_loop()
                due = issuing.BeatDue()
                self._wake = loop.call_later(delay_ms / 1000, self._events.put_nowait, due)
            case Tell() | BeatEnded():
                self._update_status(command)
                self.collections.on_event(command)
                self._on_event(command)
            case _:  # pragma: no cover
                assert_never(command)

    def _sign(self, command: Sign) -> issuing.Signed | issuing.SignFailed:
        try:
            sealed = signer.sign(command.payload_type, command.payload, self.key)
        except Exception as error:  # noqa: BLE001 (a remote key may raise any error)
            return issuing.SignFailed(f"{type(error).__name__}: {error}")
        return issuing.Signed(sealed)

    def _on_result(
        self, command: PeerCommand, event: issuing.Event, error: PeerError | None
    ) -> None:
        if error is not None:
            key = (str(command.peer), error.kind)
            self.status.failures[key] = self.status.failures.get(key, 0) + 1
        if not isinstance(command, AskPeer):  # a pod can make those fail on a healthy peer
            self._update_peer_status(command, error)
        self._events.put_nowait(event)

    def _update_peer_status(self, command: ReadPeer | WritePeer, error: PeerError | None) -> None:
        """Update the status of a peer after a command.

        If the last write failed, the status stays bad until a write succeeds, even if reads
        succeed.
        """
        peer, errors = str(command.peer), self._errors[command.peer]
        errors.pop(type(command), None)
        if error is not None:
            errors[type(command)] = error
        status = self.status.peers.setdefault(peer, {"result": None, "last_success": None})
        before = status["result"], status.pop("problem", None)
        for failed in errors.values():
            status |= {"result": failed.kind, "problem": failed.detail}
        if not errors:
            status |= {"result": "ok", "last_success": self._clock().wall}
        if before != (status["result"], status.get("problem")):
            self._on_peer_status(peer, status)

    async def _save_loop(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            command = await self._saves.get()
            try:
                await loop.run_in_executor(self._disk, self._store.save, command.body)
            except OSError:
                self._events.put_nowait(events.StoreFailed(command.generation))
            else:
                self._events.put_nowait(events.Stored(command.generation))

    async def _record_loop(self, governance_log: GovernanceLogLike) -> None:
        while True:
            command = await self._records.get()
            try:
                head = await governance_log.record(command.entries)
            except RecordError as error:
                self._events.put_nowait(issuing.RecordFailed(str(error)))
            else:
                self._events.put_nowait(issuing.Recorded(head))

    def _update_status(self, event: Tell | BeatEnded) -> None:
        counts = self.status
        counts.trust_version = self.trust.version
        if isinstance(event, Tell):
            counts.conditions.pop(event.condition.value, None)
            if not event.over:
                counts.conditions[event.condition.value] = event.detail
            return
        assert self._issuer.tree is not None, "built with the beat"
        counts.fleet_summary = replace(event.fleet, diverged=self._issuer.tree.diverged)
        counts.reports_verified, counts.left_out = self.fleet.verified, self.fleet.surplus
        counts.beats += 1
        counts.committed += event.committed
        counts.seq, counts.epoch_seq = event.seq, event.epoch_seq
        counts.issued_at, counts.acks = event.issued_at, event.acks
