"""Keep the list of instances of an authority up to date.

Rules:

* The keeper only looks at the reports that the issuer has verified. It has tasks, connections and a
  thread of its own, so no beat waits for it. Any failure is a condition and ends nothing else.
* A time is covered if the reports were read from so many peers that each sidecar with a lease has
  written to one of them. Reports stay on the peers for a while, so a short pause loses no instance.
* A replica that waits reads the reports too, and keeps its own list in its own state folder.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Protocol

from sidecar.authority.fleet import FleetReader
from sidecar.authority.instances import day_list
from sidecar.authority.instances.checkpoint_reader import CheckpointReader, Watch
from sidecar.authority.instances.day_list import DAY_MS, Previous
from sidecar.authority.instances.list_folder import ListFolder
from sidecar.authority.instances.tracker import DayTracker
from sidecar.core.envelope import KeyId, PublicKey
from sidecar.core.instant import Now
from sidecar.core.issuer.events import Condition
from sidecar.core.issuer.fleet import Fleet, Member
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.trust import Trust
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.host.signer import Signer
from sidecar.runtime.sync.peer_reads import PeerLike

LOOK_S = 0.5
LOOK_INSTANCES = 8192  # a larger fleet is looked at less often, because each look walks all of it
CHECKPOINTS_S = 1.0
PEER_TIMEOUT_MS = 700  # two reads fit into LAST_READ_S, also if a peer is silent
LAST_READ_S, LAST_WRITE_S = 1.5, 3.0  # the longest delays of a clean stop
LAST_SEARCH_MS = 300
BYTES_PER_S = 100_000  # what a long list may cost the disk on average
FIRST_REPORT_LATE_MS = 1_000


class DriverLike(Protocol):
    """What the list needs of the issuer."""

    @property
    def trust(self) -> Trust:
        """The trust document in force."""

    @property
    def fleet(self) -> Fleet:
        """The instances that report."""

    def pod_keys(self, key_id: KeyId) -> Mapping[PeerId, PodKeys]:
        """Return the keys under which an instance writes on each peer, if it has its own."""

    def set_condition(self, condition: Condition, detail: str) -> None:
        """Report a condition; an empty detail ends it."""


@dataclass(frozen=True, slots=True)
class Keys:
    """The functions that return the log key in use, and all log keys. The second one may block."""

    current: Callable[[], Signer]
    known: Callable[[], Mapping[KeyId, PublicKey]]


class InstanceKeeper:
    """Follows the fleet of one authority.

    Args:
        folder: The stored lists.
        driver: The issuer.
        peers: Connections that the issuer does not use.
        keys: The log keys.
        clock: Both clocks.
        complain: Gets the damage of a stored list.
    """

    def __init__(
        self,
        folder: ListFolder,
        driver: DriverLike,
        peers: Sequence[PeerLike],
        keys: Keys,
        *,
        clock: Clock,
        complain: Callable[[OSError], None],
    ) -> None:
        self._folder, self._driver, self._peers, self._keys = folder, driver, peers, keys
        self._clock, self._complain = clock, complain
        self._tracker = DayTracker(driver.trust.domain, day_list.day_of(clock().wall))
        self._ended: list[DayTracker] = []  # earlier days whose last state is not stored yet
        self._checkpoints = CheckpointReader(peers, driver.trust.domain)
        self._disk = ThreadPoolExecutor(1, "instances")
        self._opened: tuple[str, Previous | None] = "", None  # a day, and the list before it
        self._since_ms = self._until_ms = int(clock().wall)  # the covered time that is growing
        self._is_reading = False
        self._present: dict[str, Member] = {}  # the instances of the last look
        self._file_bytes = 0

    async def run(self) -> None:
        """Follow the fleet and write the list until cancelled; then call `finish`."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._repeat(self.read_checkpoints, lambda: CHECKPOINTS_S))
            tasks.create_task(self._repeat(self.write, lambda: self.write_period_s))
            while True:
                await asyncio.sleep(LOOK_S * max(1, len(self._present) / LOOK_INSTANCES))
                with self._as_condition():
                    self.look()

    async def finish(self) -> None:
        """Read the peers once more and write the list. The issuer must have ended."""
        fleet, watches = self._driver.fleet, self._checkpoints.watches
        reader = FleetReader(self._peers, self._tracker.domain, fleet=fleet, time_ms=LAST_SEARCH_MS)
        with self._as_condition(), suppress(TimeoutError):
            async with asyncio.timeout(LAST_READ_S):
                await reader.read(self._clock())
                self.look()
                for member in fleet.members:
                    if member.name in watches:
                        watches[member.name].pods |= reader.core.keys_of(member.key_id)
                        self._note_last_entry(member, self._clock())
                for watch in watches.values():
                    watch.is_urgent = True
                await self.read_checkpoints()
        with self._as_condition():
            async with asyncio.timeout(LAST_WRITE_S):
                await self.write()
        self._disk.shutdown(wait=False)
        for peer in self._peers:
            peer.close()

    @property
    def write_period_s(self) -> float:
        """The time between two writes."""
        period_ms = max(day_list.WRITE_PERIOD_MS, 1000 * self._file_bytes / BYTES_PER_S)
        return min(period_ms, day_list.WRITE_PERIOD_MAX_MS) / 1000

    def look(self) -> None:
        """Add the reports that the issuer has read since the last call."""
        fleet, now, watches = self._driver.fleet, self._clock(), self._checkpoints.watches
        read, quorum = fleet.last_read, self._driver.trust.body.quorum
        self._is_reading = read is not None and read.replies > quorum.n - quorum.r
        until_ms = read.until_ms if read is not None and self._is_reading else self._until_ms
        if abs(until_ms - self._until_ms) > fleet.keep_ms // 2:
            self._since_ms = self._until_ms = until_ms
        before, present = self._present, {member.name: member for member in fleet.members}
        self._present = present
        for member in fleet.members:
            body, watch = member.report.body, watches.get(member.name)
            if watch is not None and watch.body is body:
                if member.life.changed_at > member.seen_at:
                    watch.alive_ms = now.wall - member.silent_ms(now.boot)
                continue
            seen_ms = now.wall - member.age_ms(now.boot)
            # After a slow read, a new instance may have run ever since the read before it.
            first_ms = min(seen_ms, self._until_ms + FIRST_REPORT_LATE_MS)
            if self._tracker.add_report(body, first_ms, seen_ms):
                watch = watches.setdefault(member.name, Watch(body, seen_ms))
                watch.body, watch.seen_ms, watch.is_gone = body, seen_ms, False
                watch.pods |= self._driver.pod_keys(member.key_id)
        for name in watches.keys() - present.keys():
            if name in before:
                self._note_last_entry(before[name], now)
            watches[name].is_urgent |= not watches[name].is_gone
            watches[name].is_gone = True
        self._tracker.leave_out(fleet.take_refused(), now.wall)
        if until_ms > self._until_ms:
            self._until_ms = until_ms
            self._tracker.cover(self._since_ms, self._until_ms)
        detail = f"the list of instances of {self._tracker.day} is full, and leaves out some"
        self._driver.set_condition(
            Condition.INSTANCES_SURPLUS, detail if self._tracker.surplus else ""
        )

    def _note_last_entry(self, member: Member, now: Now) -> None:
        """List an instance that ends up to its last nonce entry, which follows its last report."""
        if member.alive_at > member.seen_at:
            alive_ms = now.wall - member.silent_ms(now.boot)
            self._tracker.add_report(member.report.body, alive_ms, alive_ms)

    async def read_checkpoints(self) -> None:
        """Add the checkpoints that are due, if the peers answer."""
        if self._is_reading:
            await self._checkpoints.read(lambda: self._tracker, self._clock().wall)

    async def write(self) -> None:
        """Store the list. After midnight, store it for the last time and begin the next one.

        Raises:
            OSError: it was not stored.
        """
        now_ms = self._clock().wall
        # A clock that is set back a little must not reopen a list that the next one names.
        if not -DAY_MS <= now_ms - day_list.start_of(self._tracker.day) < DAY_MS:
            self._begin_day(day_list.day_of(now_ms))
        while self._ended:
            await self._store(self._ended[0])
            del self._ended[0]
        await self._store(self._tracker)
        self._driver.set_condition(Condition.INSTANCES_UNWRITTEN, "")

    def _begin_day(self, day: str) -> None:
        self._ended.append(self._tracker)
        self._tracker, self._since_ms = DayTracker(self._tracker.domain, day), self._until_ms
        for watch in self._checkpoints.watches.values():
            self._tracker.add_report(watch.body, watch.seen_ms, watch.seen_ms)

    async def _store(self, tracker: DayTracker) -> None:
        loop, key, now_ms = asyncio.get_running_loop(), self._keys.current(), self._clock().wall
        if self._opened[0] != tracker.day:
            stored, previous, damage = await loop.run_in_executor(
                self._disk,
                lambda: self._folder.open_day(
                    tracker.day,
                    tracker.domain,
                    {**self._keys.known(), key.key_id: key.public},
                    now_ms,
                ),
            )
            self._opened = tracker.day, previous
            if stored is not None:
                tracker.merge(stored)
            if damage:
                self._complain(OSError(damage))
        body = tracker.body(self._opened[1])
        self._file_bytes = await loop.run_in_executor(self._disk, self._folder.write, body, key)

    async def _repeat(
        self, step: Callable[[], Awaitable[None]], period_s: Callable[[], float]
    ) -> None:
        while True:
            await asyncio.sleep(period_s())
            with self._as_condition():
                await step()

    @contextmanager
    def _as_condition(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001 (no fault of the list may stop the beats)
            problem = getattr(error, "strerror", None) or repr(error)
            detail = f"{self._folder.path}: {problem}"
            self._driver.set_condition(Condition.INSTANCES_UNWRITTEN, detail)
