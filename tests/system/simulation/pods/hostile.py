"""Simulate a stolen pod, which has its passwords, its instance key and all that it can read.

The option `hostile` says what it writes:

    junk       random bytes under any name that its account permits, and under some that it doesn't
    large      values that are far longer than a report or a nonce entry
    invented   valid reports of new keys, and many names for one instance, all kept alive
    replay     reports of other pods under its own names, with nonces of its own
    false      reports with its own signature and any content, also the name of another service
    mixed      all of these

Where a peer still has the shared account, the pod uses that as well. This peer then counts as
disturbed, because the shared account promises no isolation.

With `accomplice`, the first peer helps. It hands the pod the newest reports of the others, and
tells authorities false values of their keys: with `false`, always nonces that it has invented.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import msgspec

from sidecar.core import canonical
from sidecar.core.instant import NS_PER_MS
from sidecar.core.objects import fleet_leaves, report
from sidecar.core.objects.trust import Mark
from sidecar.core.peers import pod_keys, redis_keys
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.core.peers.replies import Refusal
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders
from tests.support.builders import DOMAIN
from tests.system.simulation.look import violated
from tests.system.simulation.office import HOSTILE_NUMBER, wall_of
from tests.system.simulation.peers import SimulatedPeer
from tests.system.simulation.pods import acl, commands
from tests.system.simulation.pods.rollout import OTHER_SERVICE, SERVICE
from tests.system.simulation.scenario import HOSTILE, Scenario
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World

if TYPE_CHECKING:
    from sidecar.core.follower.events import WriteCommand

NAME = "hostile"
ALIVE_MAX = 12  # names for which it keeps writing new nonces
LARGE = b"x" * 300_000

Signed = tuple[str, bytes]  # digest and envelope of a report


class HostilePod:
    """A pod that does what it can to the others. The network is no obstacle to it.

    Attributes:
        may_crowd_out: Whether it could invent instances of the service of the other pods.
        has_filled_hash: Whether it has written reports into the hash of the shared account.
    """

    def __init__(
        self, world: World, scenario: Scenario, truth: Truth, peers: Sequence[SimulatedPeer]
    ) -> None:
        self._world = world
        self._scenario = scenario
        self._truth = truth
        self._peers = peers
        self._service = SERVICE if scenario.hostile_neighbour else OTHER_SERVICE
        self._key = builders.instance_key(HOSTILE_NUMBER)
        self._alive: dict[PodKeys, Signed] = {}
        self._copies: dict[str, PodKeys] = {}  # instance -> where it writes that one's reports
        self._seq = self._copying_until_ns = 0
        self.uses_shared_account = True
        self.may_crowd_out = scenario.hostile_neighbour
        self.has_filled_hash = False
        if scenario.hostile_every_ms and scenario.accomplice:
            peers[0].misleads = self._mislead
            truth.on_report = self._copy

    def strike(self) -> None:
        """Do one hostile thing, and show that all its names are alive."""
        rng, kind = self._world.rng, self._scenario.hostile
        kind = (
            rng.choice([item for item in HOSTILE if item != "mixed"]) if kind == "mixed" else kind
        )
        self._world.say(NAME, kind)
        getattr(self, f"_{kind}")()
        while len(self._alive) > ALIVE_MAX:
            del self._alive[rng.choice(list(self._alive))]
        for keys, (sha256, raw) in self._alive.items():
            self._write(keys, raw, fleet_leaves.encode_entry(sha256, rng.randbytes(16)))

    def _junk(self) -> None:
        rng = self._world.rng
        for _ in range(rng.randint(1, 20)):
            name = rng.choice((rng.randbytes(16).hex(), "*" * 32, ":\x1b" * 16))
            entry = rng.randbytes(rng.choice((0, 23, 24, 24, 25)))
            keys = PodKeys(DOMAIN, self._service, name)
            self._write(keys, rng.randbytes(rng.randrange(300)), entry, rng.choice((1, 50, 10**9)))
        self._try_forbidden()

    def _try_forbidden(self) -> None:
        peer, user = self._world.rng.choice(self._peers), acl.service_user(self._service)
        if peer.accounts is None or user not in peer.accounts:
            return
        stranger = PodKeys(DOMAIN, OTHER_SERVICE if self._service == SERVICE else SERVICE, "0" * 32)
        own = PodKeys(DOMAIN, self._service, "0" * 32)
        lines: list[WriteCommand] = [
            ("SCAN", "0"), ("SET", own.report, b""), ("GET", stranger.report),
            ("PSETEX", stranger.nonce, "1000", b""), ("HVALS", redis_keys.reports_key(DOMAIN)),
            ("HSET", redis_keys.reports_key(DOMAIN), "x", b""), ("DEL", self._truth.halts_key),
            *(("PSETEX", key, "1", b"") for key in self._truth.beat_keys),
        ]  # fmt: skip
        for line in lines:
            if not isinstance(commands.answer(peer, user, line, NAME), Refusal):
                violated("P1", f"the account of a service permits {line[:2]}")

    def _large(self) -> None:
        rng = self._world.rng
        sha256, raw = self._report(self._key)
        entry = fleet_leaves.encode_entry(sha256, rng.randbytes(16))
        self._write(self._new_keys(), rng.choice((LARGE, raw + LARGE)), entry)
        self._write(self._new_keys(), raw, entry + LARGE)

    def _invented(self) -> None:
        rng = self._world.rng
        for _ in range(rng.randint(1, 3)):
            key = FileSigner(rng.randbytes(32)) if rng.random() < 0.8 else self._key
            self._alive[self._new_keys()] = self._report(key)

    def _replay(self) -> None:
        """Copy old reports. An accomplice passes on each new one for a while, and then none."""
        world, scenario = self._world, self._scenario
        if not scenario.accomplice:
            for instance, made in self._truth.first_reports.items():
                self._alive[self._copies.setdefault(instance, self._new_keys())] = made
        elif world.now_ns > self._copying_until_ns + 2 * scenario.ttl_ms * NS_PER_MS:
            beats = world.rng.randint(1, 6)
            self._copying_until_ns = world.now_ns + beats * scenario.interval_ms * NS_PER_MS

    def _copy(self, instance: str, signed: Signed) -> None:
        """Write the copy of a new report, even before its pod has reached the honest peers."""
        if self._world.now_ns < self._copying_until_ns:
            keys = self._copies.setdefault(instance, self._new_keys())
            self._alive[keys] = sha256, raw = signed
            self._write(keys, raw, fleet_leaves.encode_entry(sha256, self._world.rng.randbytes(16)))

    def _false(self) -> None:
        rng = self._world.rng
        lies: dict[str, Any] = {
            "service": rng.choice((SERVICE, OTHER_SERVICE)),
            "instance": report.instance_name(rng.choice((SERVICE, "0")), self._key.key_id),
            "boot_id": rng.randbytes(16).hex(),
            "seq": rng.choice((1, 2**52)),
            "sent_at": rng.choice((0, 2**52)),
            "epoch": Mark(seq=rng.randrange(1, 1000), sha256="f" * 64),
            "audit": report.AuditHead(origin="log", size=rng.randrange(9), root="f" * 64),
        }
        chosen = {name: lies[name] for name in rng.sample(list(lies), rng.randint(1, len(lies)))}
        keys = self._copies.setdefault(NAME, self._new_keys())
        self._alive[keys] = self._report(self._key, **chosen)

    def _report(self, key: FileSigner, **changes: Any) -> Signed:
        self._seq += 1
        said = {
            "instance": report.instance_name(self._service, key.key_id), "public": key.public.hex(),
            "service": self._service, "seq": self._seq, "sent_at": wall_of(self._world),
        }  # fmt: skip
        body = msgspec.structs.replace(builders.report_body(HOSTILE_NUMBER), **(said | changes))
        payload = canonical.dump(body)
        return canonical.digest(payload), sign(report.PAYLOAD_TYPE, payload, key)

    def _new_keys(self) -> PodKeys:
        return PodKeys(DOMAIN, self._service, self._world.rng.randbytes(16).hex())

    def _write(
        self, keys: PodKeys, raw: bytes, entry: bytes, life_ms: int = pod_keys.NONCE_LIFETIME_MS
    ) -> None:
        rng, user = self._world.rng, acl.service_user(self._service)
        for peer in self._peers:
            if user in (peer.accounts or ()):
                commands.answer(peer, user, ("PSETEX", keys.report, str(life_ms), raw), NAME)
                commands.answer(peer, user, ("PSETEX", keys.nonce, str(life_ms), entry), NAME)
            has_shared = peer.accounts is None or acl.SHARED in peer.accounts
            if has_shared and self.uses_shared_account and rng.random() < 0.2:
                field = rng.choice((keys.name, *self._truth.first_reports))
                peer.put_field(redis_keys.reports_key(DOMAIN), field, raw)
                peer.troubled_ns, self.may_crowd_out = self._world.now_ns, True
                self.has_filled_hash = True

    def _mislead(self, key: str, value: bytes) -> bytes:
        """Return a false value of a pod's key: an earlier one, another pod's, or a new one."""
        rng, peer = self._world.rng, self._peers[0]
        if self._scenario.hostile == "false":
            return value[:8] + rng.randbytes(16) if key.endswith(":nonce") else value
        same_kind = [name for name in peer.keys(commands.POD) if name[-6:] == key[-6:]]
        match rng.randrange(5):
            case 0:
                return rng.choice(peer.history(key))
            case 1:
                return peer.history(rng.choice(same_kind))[-1]
            case 2:
                return value[:8] + peer.history(rng.choice(same_kind))[-1][8:]
            case 3:
                return value[:8] + rng.randbytes(16)
        return rng.choice((b"", value))
