"""A follower with timers, three peers in memory, and an authority that signs every 500 ms."""

import hashlib
import heapq
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any

import msgspec

from sidecar.core.follower import events as ev
from sidecar.core.log import merkle
from sidecar.core.objects import fleet_leaves, report, short_beat
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.peers import redis_keys
from tests.core.follower.delivery.pod_rig import ISSUER, WHO, AccountPeer
from tests.core.follower.rig import FIRST, FIRST_RAW, NEXT_RAW, PEERS, Rig, beat, make_objects
from tests.support import builders, covering
from tests.support.builders import now
from tests.support.fleet_groups import encode_group

HALTS = redis_keys.halts_key("test")
WHOLE, SHORT = redis_keys.beat_key("test", ISSUER), redis_keys.short_beat_key("test", ISSUER)
TIMEOUT_MS = 300


@dataclass
class TimedPeer(AccountPeer):
    """A peer with orders and a connection. It fails if it takes `TIMEOUT_MS`."""

    orders: list[bytes] = field(default_factory=list)
    connection: int = 1
    counts: bool = True
    takes_ms: int = 1

    def answer(self, read: ev.ReadPeer) -> ev.PeerReplied:
        reply = super().answer(read)
        values = {**reply.values, **dict.fromkeys(read.hashes, tuple(self.orders))}
        lengths = dict.fromkeys(read.lengths, len(self.orders)) if self.counts else {}
        return replace(reply, values=values, lengths=lengths, connection=self.connection)


class TimedRig:
    """Runs them. No hints are sent. The attributes say what the next beats are like."""

    def __init__(self, freshness: str = "clock", **beat_fields: Any) -> None:
        self.follower = Rig(freshness=freshness, identity=WHO).follower
        objects = make_objects(FIRST_RAW, NEXT_RAW)
        self.peers = {peer: TimedPeer(values=dict(objects)) for peer in PEERS}
        self.epoch, self.orders, self.beat_fields = FIRST, NO_HALTS, beat_fields
        self.signs = self.writes_short = True
        self.ms, self.seq, self.jitter = 0, 0, 0.5
        self.log: list[tuple[int, ev.Command]] = []
        self._queue: list[tuple[int, int, Callable[[], None]]] = []
        self._numbers, self._timers = count(), {}
        self._at(0, self._sign)
        self._execute(ev.WakeAfter(10))

    def steady(self) -> "TimedRig":
        """Run until rounds are steady and no proof is in doubt, and forget the commands."""
        self.run(4500)
        self.log.clear()
        return self

    def run(self, duration_ms: int) -> None:
        end = self.ms + duration_ms
        while self._queue[0][0] <= end:
            self.ms, _, action = heapq.heappop(self._queue)
            action()
        self.ms = end

    def feed(self, event: ev.Event) -> None:
        for command in self.follower.handle(event, now(self.ms)):
            self.log.append((self.ms, command))
            self._execute(command)

    def reads(self, peer: str | None = None) -> list[ev.ReadPeer]:
        return [read for read in self.of_type(ev.ReadPeer) if peer in (None, read.peer)]

    def of_type(self, kind: type) -> list[Any]:
        return [command for _, command in self.log if isinstance(command, kind)]

    def round_times(self) -> list[int]:
        return [ms for ms, command in self.log if isinstance(command, ev.RoundEnded)]

    def faults(self) -> set[Any]:
        return {fault for ended in self.of_type(ev.RoundEnded) for fault in ended.faults}

    def run_until_round_ends(self) -> None:
        before = len(self.round_times())
        while len(self.round_times()) == before:
            self.run(1)

    def _at(self, delay_ms: int, action: Callable[[], None]) -> None:
        heapq.heappush(self._queue, (self.ms + delay_ms, next(self._numbers), action))

    def _execute(self, command: ev.Command) -> None:
        match command:
            case ev.ReadPeer(peer=name):
                peer = self.peers[name]
                fails = peer.takes_ms >= TIMEOUT_MS
                reply = (
                    ev.PeerFailed(name, command.round, "timeout") if fails else peer.answer(command)
                )
                self._at(peer.takes_ms, lambda: self.feed(reply))
            case ev.Store():
                self._at(1, lambda: self.feed(ev.Stored(command.generation)))
            case ev.WakeAfter() | ev.CheckAfter():
                self._timers[type(command)] = command
                self._at(command.delay_ms, lambda: self._fire(command))

    def _fire(self, timer: ev.WakeAfter | ev.CheckAfter) -> None:
        if self._timers[type(timer)] is not timer:
            return
        if isinstance(timer, ev.CheckAfter):
            self.feed(ev.CheckDue())
        else:
            self.feed(ev.Ticked())
            self.feed(ev.RoundDue(self.jitter, hashlib.sha256(b"%d" % self.ms).digest()))

    def _sign(self) -> None:
        self._at(self.beat_fields.get("interval_ms", 500), self._sign)
        if not self.signs:
            return
        tree, self.seq = merkle.levels([self._leaf()]), self.seq + 1
        fleet = msgspec.structs.replace(covering.fleet([]), root=tree[-1][0].hex(), size=1)
        fields = {"fleet": fleet, "orders": self.orders, **self.beat_fields}
        raw = beat(self.epoch, self.seq, self.ms, **fields)
        index = redis_keys.field_name(redis_keys.index_key("test", ISSUER), WHO.instance)
        group = redis_keys.field_name(redis_keys.leaves_key("test", ISSUER), "0")
        values = {WHOLE: raw, index: b"0", group: encode_group(tree, 0)}
        if self.writes_short:
            values[SHORT] = short_beat.encode(raw)
        for peer in self.peers.values():
            peer.values |= values

    def _leaf(self) -> bytes:
        for name, peer in self.peers.items():
            keys = WHO.pod_keys("test", name)
            if peer.takes_ms < TIMEOUT_MS and keys.nonce in peer.values:
                opened = report.open_report(peer.values[keys.report], builders.DOMAIN)
                return fleet_leaves.leaf_hash(opened.sha256, peer.values[keys.nonce][8:])
        return merkle.leaf_hash(b"")
