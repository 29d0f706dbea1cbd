"""An issuer with peers in memory, shared by several tests."""

import itertools
from collections import deque
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase
from typing import Any

from sidecar.core.follower.events import (
    PeerFailed,
    PeerReplied,
    ReadPeer,
    Store,
    Stored,
    StoreFailed,
)
from sidecar.core.instant import Now
from sidecar.core.issuer import events
from sidecar.core.issuer import governance as governed
from sidecar.core.issuer import state as issued
from sidecar.core.issuer.beat_builder import IssuerConfig
from sidecar.core.issuer.events import Condition, Entry, Record, Sign, Tell, WriteCommand, WritePeer
from sidecar.core.issuer.governance import GovernanceTracker
from sidecar.core.issuer.issuer import Issuer
from sidecar.core.issuer.standby.claim import claims_key
from sidecar.core.issuer.standby.claim_exchange import Process
from sidecar.core.issuer.standby.election import SKIP_MAX
from sidecar.core.issuer.state import State
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects.beat import Beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import LogHead, Mark, Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.peers.fault import PeerFault
from sidecar.core.peers.replies import BatchReply, Refusal, TooLong
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders
from tests.support.builders import NOW

TRUST = builders.make_trust()
KEY = builders.signer(Role.BEAT)
LOG_KEY = builders.signer(Role.LOG)
PEERS = tuple(PeerId(name) for name in ("a", "b", "c"))
SETTING = IssuerConfig(KEY.key_id, KEY.public, PEERS, ttl_ms=4000, interval_ms=500)
DOMAIN = TRUST.domain

HEAD = redis_keys.head_key(DOMAIN)
HALTS = redis_keys.halts_key(DOMAIN)
BEAT = redis_keys.beat_key(DOMAIN, KEY.key_id)
REPORTS = redis_keys.reports_key(DOMAIN)
PROOFS = redis_keys.proofs_key(DOMAIN, KEY.key_id)
CLAIMS = claims_key(DOMAIN, KEY.key_id)

GOVERNANCE = governed.origin(DOMAIN, LOG_KEY.key_id)

PROCESSES = itertools.count(1)

Watch = Callable[[events.Command], None]


class Memory:
    """A peer in memory, with strings and hashes."""

    def __init__(self) -> None:
        self.strings: dict[str, bytes] = {}
        self.hashes: dict[str, dict[str, bytes]] = {}
        self.denied: set[str] = set()  # commands that the account may not use
        self.asked: list[WriteCommand] = []

    def read(self, command: ReadPeer) -> dict[str, tuple[bytes, ...]]:
        self.run(command.writes)
        found: dict[str, tuple[bytes, ...]] = {
            key: (self.strings[key],) if key in self.strings else () for key in command.strings
        }
        found |= {key: tuple(self.hashes.get(key, {}).values()) for key in command.hashes}
        return found

    def ask(self, command: events.AskPeer) -> list[BatchReply]:
        self.asked += command.commands
        return [_cut(self._reply(*line), command.value_max_bytes) for line in command.commands]

    def _reply(self, name: Any, key: Any, *rest: Any) -> BatchReply:
        if name in self.denied:
            return Refusal(PeerFault.DENIED)
        fields = self.hashes.get(key, {})
        field = "".join(map(_text, rest[:1]))
        replies: dict[str, Callable[[], BatchReply]] = {
            "HVALS": lambda: list(fields.values()),
            "HLEN": lambda: len(fields),
            "HGET": lambda: fields.get(field),
            "HSTRLEN": lambda: len(fields.get(field, b"")),
            "HRANDFIELD": lambda: [one.encode() for one in fields][: int(field)],
            "GETRANGE": lambda: self.strings.get(key, b"")[: int(rest[1]) + 1],
            "SCAN": lambda: self._scan(int(key), rest[1], int(rest[3])),
            "UNLINK": lambda: len([self.strings.pop(_text(one), None) for one in (key, *rest)]),
        }
        if name in replies:
            return replies[name]()
        self.run([(name, key, *rest)])
        return 0

    def _scan(self, cursor: int, pattern: str, count: int) -> BatchReply:
        keys = list(self.strings)[cursor : cursor + count]
        following = cursor + count if cursor + count < len(self.strings) else 0
        return [b"%d" % following, [key.encode() for key in keys if fnmatchcase(key, pattern)]]

    def write(self, command: WritePeer) -> bytes | None:
        replaced = None
        for line in command.commands:
            if line[0] == "SET" and "GET" in line[3:]:
                replaced = self.strings.get(str(line[1]))
            self.run([line])
        return replaced

    def run(self, commands: Iterable[WriteCommand]) -> None:
        for name, key, *rest in commands:
            values = [part.encode() if isinstance(part, str) else part for part in rest]
            fields = self.hashes.setdefault(str(key), {})
            if name == "SET":
                self.strings[str(key)] = values[0]
            elif name == "HSET":
                pairs = zip(values[::2], values[1::2], strict=True)
                fields.update({field.decode(): value for field, value in pairs})
            elif name == "HDEL":
                for field in values:
                    fields.pop(field.decode(), None)
            elif name == "DEL":
                fields.clear()


def _text(word: str | bytes) -> str:
    return word if isinstance(word, str) else word.decode()


def _cut(reply: BatchReply, max_bytes: int) -> BatchReply:
    if isinstance(reply, list):
        return [_cut(item, max_bytes) for item in reply]
    return TooLong(len(reply)) if isinstance(reply, bytes) and len(reply) > max_bytes else reply


class Book:
    """A governance log in memory."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self.broken = ""

    def opened(self) -> GovernanceTracker:
        names = {governed.entry_name(entry.kind, entry.detail) for entry in self.entries}
        return GovernanceTracker(GOVERNANCE, LOG_KEY.key_id, names)

    @property
    def head(self) -> LogHead:
        size = len(self.entries)
        return LogHead(origin=GOVERNANCE, size=size, root=f"{size:064x}")

    def record(self, command: Record) -> events.Recorded | events.RecordFailed:
        if self.broken:
            return events.RecordFailed(self.broken)
        self.entries += command.entries
        return events.Recorded(self.head)

    def told(self) -> list[tuple[str, object]]:
        """Return kind and number of each entry."""
        return [(entry.kind, entry.detail["number"]) for entry in self.entries]


class World:
    """An issuer whose commands are run at once, in order."""

    def __init__(
        self,
        state: State | None = None,
        *,
        empty: bool = False,
        governed: bool = False,
        skip: int = 0,
    ) -> None:
        self.skip = skip
        self.book = Book() if governed else None
        self.start(TRUST, SETTING, state)
        self.keys = {KEY.key_id: KEY}
        self.peers = {peer: Memory() for peer in PEERS}
        self.down: set[PeerId] = set()
        self.readonly: set[PeerId] = set()
        self.disk: bytes | None = None
        self.disk_full = False
        self.ms = 0
        self.log: list[events.Command] = []
        self.here: Mark | None = None  # the epoch that instances hold
        self.before: Watch = lambda command: None
        if not empty:
            self.put_epoch(FIRST)

    def put_epoch(self, made: Epoch, peers: tuple[PeerId, ...] = PEERS, **raws: bytes) -> None:
        for peer in peers:
            self.here = Mark(seq=made.seq, sha256=made.sha256)
            strings = self.peers[peer].strings
            strings[HEAD] = made.sha256.encode()
            strings[redis_keys.epoch_key(DOMAIN, made.sha256)] = raws.get("raw", RAW[made.sha256])
            strings[redis_keys.blob_key(DOMAIN, made.predicate.policy.sha256)] = builders.POLICY
            strings[redis_keys.blob_key(DOMAIN, made.predicate.routes.sha256)] = builders.ROUTES

    def put_order(self, peer: PeerId, raw: bytes, name: str = "x") -> None:
        self.peers[peer].hashes.setdefault(HALTS, {})[name] = raw

    def put_report(self, number: int, *peers: PeerId, **changes: Any) -> None:
        said = {"trust": builders.trust_ref(TRUST), "epoch": self.here, **changes}
        raw = builders.report_bytes(number, **said)
        for peer in peers or PEERS:
            held = self.peers[peer].hashes.setdefault(REPORTS, {})
            held[builders.report_body(number).instance] = raw

    def put_trust(self, made: Trust, *peers: PeerId) -> None:
        for peer in peers or PEERS:
            self.peers[peer].strings[redis_keys.trust_key(DOMAIN, made.version)] = made.raw

    @property
    def key(self) -> FileSigner:
        return self.keys[self.issuer.key_change.config.key_id]

    def offer(self, key: FileSigner) -> None:
        self.keys[key.key_id] = key
        self.issuer.key_change.offer(key.public)

    def restart(self) -> None:
        """Start a new process from the disk."""
        state = None if self.disk is None else issued.decode(self.disk, DOMAIN, KEY.key_id)
        trust = issued.trust_in_force(TRUST, state, NOW)
        self.start(trust, SETTING, state)

    def start(self, trust: Trust, config: IssuerConfig, state: State | None) -> None:
        """Start a new process, which skips `self.skip` numbers."""
        number = next(PROCESSES)
        process = Process(f"{number * SKIP_MAX + self.skip:032x}", f"process {number}", self._sign)
        self.issuer = Issuer(
            trust, config, state, process, self.book.opened() if self.book else None
        )

    def _sign(self, command: Sign) -> events.Signed:
        key = self.keys.get(self.issuer.key_change.config.key_id, KEY)
        return events.Signed(sign(command.payload_type, command.payload, key))

    def beat(self) -> Beat | None:
        """Run one beat to its end, and return it if one was signed."""
        start = len(self.log)
        self.ms += SETTING.interval_ms
        todo: deque[events.Event] = deque([events.BeatDue()])
        while todo:
            for command in self.issuer.handle(todo.popleft(), self.now()):
                self.before(command)
                self.log.append(command)
                answer = self.answer(command)
                if answer is not None:
                    todo.append(answer)
                self.ms += 1
        signed = [command for command in self.log[start:] if isinstance(command, Sign)]
        assert len(signed) <= 1
        if not signed:
            return None
        raw = sign(signed[0].payload_type, signed[0].payload, self.key)
        return builders.open_beat(raw, self.issuer.trust)

    def must_beat(self) -> Beat:
        made = self.beat()
        assert made is not None, self.told()
        return made

    def let_beats_age(self) -> None:
        """Let so much time pass that a new process does not wait for the one before it."""
        self.ms += 2 * SETTING.interval_ms

    def now(self) -> Now:
        return builders.now(self.ms)

    def answer(self, command: events.Command) -> events.Event | None:
        match command:
            case ReadPeer() | events.AskPeer() if command.peer in self.down:
                return PeerFailed(command.peer, command.round, "timeout")
            case events.AskPeer():
                replies = self.peers[command.peer].ask(command)
                return events.PeerAnswered(command.peer, command.round, replies)
            case ReadPeer():
                found = self.peers[command.peer].read(command)
                return PeerReplied(command.peer, command.round, found)
            case WritePeer() if command.peer in self.down | self.readonly:
                return PeerFailed(command.peer, command.round, "refused")
            case WritePeer():
                replaced = self.peers[command.peer].write(command)
                return events.PeerWrote(command.peer, command.round, replaced)
            case Store() if self.disk_full:
                return StoreFailed(command.generation)
            case Store():
                self.disk = command.body
                return Stored(command.generation)
            case Sign():
                return events.Signed(sign(command.payload_type, command.payload, self.key))
            case Record():
                assert self.book is not None, "nothing is recorded without a log"
                return self.book.record(command)
            case _:
                return None

    def told(self) -> list[Condition]:
        return [command.condition for command in self.log if isinstance(command, Tell)]


RAW: dict[str, bytes] = {}


def make_epoch(prev: Epoch | None = None, **changes: Any) -> Epoch:
    raw = builders.epoch_bytes(TRUST, prev, **changes)
    made = builders.open_epoch(raw, TRUST)
    RAW[made.sha256] = raw
    return made


FIRST = make_epoch()
SECOND = make_epoch(FIRST)
THIRD = make_epoch(SECOND)
RIVAL = make_epoch(FIRST, reason="rival")
