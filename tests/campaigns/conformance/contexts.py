"""A sidecar under a shipped profile, simulated without processes.

Its own configuration restricts nothing, so every restriction comes from the profile. It has as many
peers as the profile demands.
"""

from collections.abc import Sequence

from sidecar.core import canonical
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.follower import events as ev
from sidecar.core.follower.follower import Follower
from sidecar.core.follower.follower_config import FollowerConfig
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.lease.quorum import PeerId
from sidecar.core.objects import report
from sidecar.core.objects.trust import Limits, Quorum, Role
from sidecar.core.peers import redis_keys
from sidecar.core.rules import profile
from sidecar.policy.manifests import loader
from tests.support import builders, covering
from tests.support.paths import ROOT

FOLDER = ROOT / "policies" / "profiles"
LOOSE = LeaseTerms(60_000, 100, 2000, "clock")
POLL_MS = 2000
WHO = covering.identity()


class Context:
    """The simulated sidecar; each round continues where the last one ended.

    Args:
        name: Name of the profile's folder.
        witnesses: Number of witness keys in the trust document.
    """

    def __init__(self, name: str, witnesses: int = 2) -> None:
        raw = loader.load_profile(FOLDER / name / "profile.yaml")
        rules = loader.load_policy(FOLDER / name / "policy.yaml")
        table = loader.load_routes(FOLDER / name / "routes.yaml")
        self.profile = profile.parse(raw)
        self.peers = [PeerId(f"p{number}") for number in range(self.profile.peers)]
        self.trust = builders.make_trust(
            limits=Limits(ttl_max_ms=60_000, skew_max_ms=100, drift_ppm=2000),
            quorum=Quorum(n=len(self.peers), r=2, w=len(self.peers) - 1),
            roles={**builders.ROLES, Role.WITNESS: (witnesses, 1)},
        )
        sealed = builders.epoch_bytes(
            self.trust, policy_blob=rules, routes_blob=table,
            profile=builders.profile_ref(raw, name),
        )  # fmt: skip
        self.epoch = builders.open_epoch(sealed, self.trust)
        self.objects = {
            redis_keys.blob_key("test", canonical.digest(blob)): blob
            for blob in (raw, rules, table)
        }
        self.objects[redis_keys.epoch_key("test", self.epoch.sha256)] = sealed
        config = FollowerConfig(
            "model", "here", tuple(self.peers), 2, LOOSE, POLL_MS, identity=WHO, parent_key=True
        )
        self.follower = Follower(self.trust, config, None)
        self.gate: Snapshot = self.follower.snapshot
        self.poll_ms = 0
        self._round = 0

    def serve(self, ms: int, *, covered: bool = True, peers: int | None = None) -> Snapshot:
        """Run a round in which some peers (by default all) serve a beat of that time."""
        self._round += 1
        reads = self._feed(ev.RoundDue(0.5, bytes(32)), ms)
        raw, proof = self._beat(ms, reads if covered else ())
        key = redis_keys.beat_key("test", builders.signer(Role.BEAT).key_id)
        objects = {key: (raw,), redis_keys.halts_key("test"): ()}
        if proof is not None:
            proofs = redis_keys.proofs_key("test", builders.signer(Role.BEAT).key_id)
            objects[redis_keys.field_name(proofs, WHO.instance)] = (proof,)
        for number, peer in enumerate(self.peers):
            is_served = peers is None or number < peers
            event = (
                ev.PeerReplied(peer, self._round, objects, writes_accepted=True)
                if is_served
                else ev.PeerFailed(peer, self._round, "timeout")
            )
            self._feed(event, ms)
        return self.gate

    def _beat(self, ms: int, reads: Sequence[ev.ReadPeer]) -> tuple[bytes, bytes | None]:
        writes = [write[3] for read in reads for write in read.writes]
        raws = [raw for raw in writes if isinstance(raw, bytes)]
        newest = report.open_report(raws[0], "test") if raws else None
        reports = [] if newest is None else [newest.sha256]
        fields = {"seq": self._round, "issued_at": builders.now(ms).wall, "ttl_ms": 60_000}
        fields["interval_ms"] = 6000  # too long for rounds to follow, so they show `poll`
        fleet = covering.fleet(reports)
        raw = builders.beat_bytes(self.trust, self.epoch, fleet=fleet, **fields)
        if newest is None:
            return raw, None
        sha256 = builders.open_beat(raw, self.trust).sha256
        return raw, covering.proof(sha256, reports, newest.sha256)

    def _feed(self, event: ev.Event, ms: int) -> list[ev.ReadPeer]:
        """Handle an event and everything that follows from it; return the requested reads."""
        reads = []
        for command in self.follower.handle(event, builders.now(ms)):
            match command:
                case ev.Publish(snapshot=snapshot):
                    self.gate = snapshot
                case ev.ReadPeer(strings=(key,), hashes=()):
                    objects = {key: (self.objects[key],)} if key in self.objects else {}
                    self._feed(ev.PeerReplied(command.peer, command.round, objects), ms)
                case ev.ReadPeer():
                    reads.append(command)
                case ev.Store():
                    self._feed(ev.Stored(command.generation), ms)
                case ev.WakeAfter():
                    self.poll_ms = command.delay_ms
                case _:
                    pass
        return reads
