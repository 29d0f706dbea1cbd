"""Runs the follower on asyncio: executes its commands, and returns the results as events.

* All events pass through one queue and one loop. An exception there ends the process, so that a
  follower with a bug can't keep the gate open.
* Each peer has its own task and one outstanding read, so a slow peer doesn't delay the others.
* Hints tell that something has changed. They only start the next round earlier: their content is
  ignored, and they start at most one round per `HINT_GAP_S`.
* Marks are stored in a separate thread, so that other blocked threads can't delay a lease.
* The follower evaluates all replies, not this module.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Protocol

from sidecar.clock import Clock
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.follower import events as ev
from sidecar.core.follower.delivery.report_writer import ReportWriter
from sidecar.core.follower.follower import Follower
from sidecar.core.lease import clock_watch
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Trust
from sidecar.core.peers.fault import PeerError, PeerProblem

HINT_GAP_S = 0.02
NONCE_BYTES = 32
WRITE_REPLY_BYTES = 256
LAST_REPORT_S = 0.3  # longest wait for the peers when the sidecar ends
RESUBSCRIBE_S = 1.0  # average pause before a new subscription


class PeerReader(Protocol):
    """A peer, as the driver uses it."""

    async def exchange(self, command: ev.ReadPeer, tag: bytes) -> ev.PeerReplied:
        """Write and read, and return the event for the follower.

        `tag` identifies the reply. This raises PeerError, also after the timeout of the peer.
        """

    def hints(self, channel: str) -> AsyncIterator[None]:
        """Yield at each message on the channel. Failures end the iteration or raise PeerError."""


class Saver(Protocol):
    """Stores bytes durably. It blocks, and failures raise OSError."""

    def save(self, body: bytes) -> None:
        """Return when the bytes survive a power loss."""


class FollowerDriver:
    """Runs one follower.

    Args:
        follower: The state machine to run.
        peers: The peers by ID, in the order that the follower uses.
        saver: Stores the marks.
        clock: Reads the boot-time clock and the wall clock.
        publish: Takes each new snapshot.
        notify: Takes notifications for logs and metrics.
        random_bytes: Returns the given number of random bytes.
        channel: The Redis channel for hints.
        local_status: Returns the state of other parts of the process, for reports to the authority.
    """

    def __init__(
        self,
        follower: Follower,
        peers: Mapping[PeerId, PeerReader],
        saver: Saver,
        *,
        clock: Clock,
        publish: Callable[[Snapshot], None],
        notify: Callable[[ev.Notification | PeerProblem], None],
        random_bytes: Callable[[int], bytes],
        channel: str,
        local_status: Callable[[], ev.LocalStatus] = ev.LocalStatus,
    ) -> None:
        self._follower = follower
        self._peers = peers
        self._saver = saver
        self._clock = clock
        self._publish = publish
        self._notify = notify
        self._random_bytes = random_bytes
        self._channel = channel
        self._local_status = local_status
        self._events: asyncio.Queue[ev.Event] = asyncio.Queue()
        self._reads: dict[PeerId, asyncio.Queue[ev.ReadPeer]] = {
            peer: asyncio.Queue() for peer in peers
        }
        self._stores: asyncio.Queue[ev.Store] = asyncio.Queue()
        self._disk = ThreadPoolExecutor(1, "marks")
        self._saving: asyncio.Future[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._check_timer: asyncio.TimerHandle | None = None

    @property
    def documents(self) -> tuple[Trust, Epoch | None]:
        """The trust document in force, and the last epoch that peers agreed on."""
        return self._follower.documents

    def publish_snapshot(self) -> None:
        """Publish the first snapshot, which has no lease: only halts, holds and exempt targets."""
        self._publish(self._follower.snapshot)

    async def run(self) -> None:
        """Follow the peers until this task is cancelled, then store the latest marks."""
        self.publish_snapshot()
        try:
            async with asyncio.TaskGroup() as tasks:
                for peer in self._peers:
                    tasks.create_task(self._read_loop(peer))
                    tasks.create_task(self._hint_loop(peer))
                tasks.create_task(self._store_loop())
                tasks.create_task(self._tick_loop())
                self._start_round()
                while True:
                    event = await self._events.get()
                    for command in self._follower.handle(event, self._clock()):
                        self._execute(command)
        finally:
            await self._store_final_state()
            await self._write_last_report()

    def feed(self, event: ev.Event) -> None:
        """Add an event that comes from this process and not from a peer."""
        self._events.put_nowait(event)

    def _execute(self, command: ev.Command) -> None:
        match command:
            case ev.ReadPeer():
                self._reads[command.peer].put_nowait(command)
            case ev.WakeAfter():
                self._schedule_round(command.delay_ms / 1000)
            case ev.CheckAfter():
                if self._check_timer is not None:
                    self._check_timer.cancel()
                loop, delay_s = asyncio.get_running_loop(), command.delay_ms / 1000
                self._check_timer = loop.call_later(delay_s, self.feed, ev.CheckDue())
            case ev.Store():
                self._stores.put_nowait(command)
            case ev.Publish():
                self._publish(command.snapshot)
            case ev.RoundEnded() | ev.Conflict() | ev.LifecycleTrace() | ev.TrustAdopted():
                self._notify(command)

    def _schedule_round(self, delay_s: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(delay_s, self._start_round)

    def _start_round(self) -> None:
        self._events.put_nowait(self._round_due())

    def _round_due(self) -> ev.RoundDue:
        # The nonce is drawn only now, so that no peer can know it in advance.
        return ev.RoundDue(self._jitter(), self._random_bytes(NONCE_BYTES), self._local_status())

    async def _write_last_report(self) -> None:
        """Tell the fleet that this sidecar was shut down, so that no command waits for it."""
        if not self._local_status().is_draining:
            return
        if writer := self._follower.make_report(self._round_due(), self._clock()):
            with suppress(TimeoutError):
                async with asyncio.timeout(LAST_REPORT_S):
                    await write_to_peers(self._peers, writer, self._random_bytes)

    def _jitter(self) -> float:
        return int.from_bytes(self._random_bytes(2)) / 0xFFFF

    async def _read_loop(self, peer: PeerId) -> None:
        while True:
            command = await self._reads[peer].get()
            try:
                reply = await self._peers[peer].exchange(command, self._random_bytes(16))
            except PeerError as error:
                self._notify(PeerProblem(peer, error.kind, error.detail))
                self._events.put_nowait(ev.PeerFailed(peer, command.round, error.kind))
            else:
                self._events.put_nowait(reply)

    async def _store_loop(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            store = await self._stores.get()
            self._saving = loop.run_in_executor(self._disk, self._saver.save, store.body)
            try:
                await asyncio.shield(self._saving)
            except OSError:
                self._events.put_nowait(ev.StoreFailed(store.generation))
            else:
                self._events.put_nowait(ev.Stored(store.generation))

    async def _store_final_state(self) -> None:
        # An older save must be finished first, or it could overwrite the final marks.
        if self._saving is not None:
            await asyncio.wait([self._saving])
        body = self._follower.final_state()
        if body is not None:
            with suppress(
                OSError
            ):  # after an earlier disk error, the gate is closed already (EG406)
                loop = asyncio.get_running_loop()
                await loop.run_in_executor(self._disk, self._saver.save, body)
        self._disk.shutdown(wait=False)

    async def _hint_loop(self, peer: PeerId) -> None:
        while True:
            try:
                async for _ in self._peers[peer].hints(self._channel):
                    self._events.put_nowait(
                        ev.PeerHinted(
                            self._jitter(),
                            self._random_bytes(NONCE_BYTES),
                            self._local_status(),
                            peer,
                        )
                    )
                    await asyncio.sleep(HINT_GAP_S)
            except PeerError:
                pass  # polling continues, and the subscription is renewed below
            await asyncio.sleep(RESUBSCRIBE_S * (0.5 + self._jitter()))

    async def _tick_loop(self) -> None:
        while True:
            self._events.put_nowait(ev.Ticked())
            await asyncio.sleep(clock_watch.PERIOD_MS / 1000)


async def write_to_peers(
    peers: Mapping[PeerId, PeerReader], writer: ReportWriter, random_bytes: Callable[[int], bytes]
) -> None:
    """Write the latest report to all peers, outside a round. Peers that fail are left out."""

    async def write(peer: PeerId) -> None:
        is_due = True  # true at most twice: a second denial in a row ends the attempts
        with suppress(PeerError):
            while is_due:
                command = ev.ReadPeer(peer, 0, (), (), WRITE_REPLY_BYTES, (), writer.commands(peer))
                reply = await peers[peer].exchange(command, random_bytes(16))
                is_due = writer.on_written(
                    peer, is_accepted=reply.writes_accepted, is_denied=reply.writes_denied
                )

    await asyncio.gather(*(write(peer) for peer in peers))
