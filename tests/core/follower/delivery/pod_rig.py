"""A follower whose peers have accounts, and an authority that a test controls leaf by leaf."""

import hashlib
from dataclasses import dataclass, field
from typing import Any

import msgspec

from sidecar.core.follower import events as ev
from sidecar.core.log import merkle
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.peers import redis_keys
from tests.core.follower.rig import FIRST, PEERS, TRUST, Rig, beat, last_round, of_type
from tests.support import builders, covering
from tests.support.builders import now
from tests.support.fleet_groups import encode_group

WHO = covering.identity()


@dataclass
class AccountPeer:
    """A peer in memory. `permits` names the write commands of the sidecar's account."""

    permits: tuple[str, ...] = ("PSETEX",)
    is_full: bool = False
    values: dict[str, bytes] = field(default_factory=dict)
    asked: list[ev.ReadPeer] = field(default_factory=list)

    def answer(self, read: ev.ReadPeer) -> ev.PeerReplied:
        self.asked.append(read)
        found = self._get(read.before_writes)
        is_denied = any(write[0] not in self.permits for write in read.writes)
        is_accepted = not (is_denied or self.is_full)
        for name, key, middle, value in read.writes if is_accepted else ():
            self.values[redis_keys.field_name(key, middle) if name == "HSET" else key] = value
        found |= self._get((*read.strings, *(redis_keys.field_name(*at) for at in read.fields)))
        return ev.PeerReplied(read.peer, read.round, found, is_accepted, is_denied)

    def _get(self, keys: tuple[str, ...]) -> dict[str, tuple[bytes, ...]]:
        return {key: (self.values[key],) for key in keys if key in self.values}


class PodRig:
    """Runs rounds against three such peers."""

    def __init__(self, freshness: str = "nonce", who: Any = WHO, **options: Any) -> None:
        self.rig = Rig(freshness=freshness, identity=who, **options)
        self.peers = {peer: AccountPeer() for peer in PEERS}
        self.who, self.seq, self.epoch = who, 0, FIRST
        self.status = ev.NO_STATUS

    def run_round(self, ms: int, *, takes_ms: int = 0, nonce: bytes = b"") -> ev.RoundEnded:
        nonce = nonce or hashlib.sha256(f"{self.who.boot_id}{ms}".encode()).digest()
        commands = self.rig.handle(ev.RoundDue(0.5, nonce, self.status), now(ms))
        for command in commands:  # grows while peers are asked again
            if isinstance(command, ev.ReadPeer) and command.hashes:
                reply = self.peers[command.peer].answer(command)
                commands.extend(self.rig.handle(reply, now(ms + takes_ms)))
        return last_round(commands)

    def written(self, peer: str = PEERS[0]) -> tuple[report.Report, bytes]:
        """Return the report and the nonce under the keys of the pod on a peer."""
        keys, values = self.who.pod_keys("test", peer), self.peers[peer].values
        opened = report.open_report(values[keys.report], "test")
        nonce = values[keys.nonce][fleet_leaves.HINT_BYTES :]
        assert values[keys.nonce] == fleet_leaves.encode_entry(opened.sha256, nonce)
        return opened, nonce

    def leaf(self) -> bytes:
        """Return the leaf that an authority makes of what was written last."""
        opened, nonce = self.written()
        return fleet_leaves.leaf_hash(opened.sha256, nonce)

    def issue(self, ms: int, leaf: bytes, index: int = 0) -> None:
        """Write a beat with this leaf at the sidecar's index, and all groups, to every peer."""
        leaves = [merkle.leaf_hash(b"%d" % number) for number in range(40)]
        leaves[index] = leaf
        tree, self.seq = merkle.levels(leaves), self.seq + 1
        fleet = msgspec.structs.replace(covering.fleet([]), root=tree[-1][0].hex(), size=40)
        raw = beat(self.epoch, self.seq, ms, fleet=fleet)
        issuer = builders.open_beat(raw, TRUST).issuer
        values = {
            redis_keys.beat_key("test", issuer): raw,
            self.index_field(): fleet_leaves.encode_index(index),
            **{self.group_field(at): encode_group(tree, at) for at in range(3)},
        }
        for peer in self.peers.values():
            peer.values |= values

    def index_field(self) -> str:
        return redis_keys.field_name(redis_keys.index_key("test", ISSUER), self.who.instance)

    def group_field(self, number: int) -> str:
        return redis_keys.field_name(redis_keys.leaves_key("test", ISSUER), str(number))

    @property
    def conflicts(self) -> list[ev.Conflict]:
        return of_type(self.rig.commands, ev.Conflict)


ISSUER = builders.open_beat(beat(FIRST, 1), TRUST).issuer
