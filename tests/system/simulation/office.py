"""Simulate operators, who sign epochs, halts and clears, and an attacker without valid keys.

The operators write signed objects to each peer until it has accepted them. A command may miss a
whole region, though, and only a later command or `peers repair` brings it what it lacks.

The attacker holds a revoked key, an unknown key, and a key that can sign halts but no clears. Lying
peers serve the forged objects.
"""

from collections.abc import Callable, Sequence
from typing import Any, Literal

import msgspec

from sidecar.core import canonical, envelope
from sidecar.core.instant import NS_PER_MS, WallMs
from sidecar.core.objects import beat, compaction, epoch, fleet_leaves, halt, report, trust
from sidecar.core.objects.epoch import Activation, Epoch, Scope, Telemetry
from sidecar.core.objects.halt import NO_HALTS, Order
from sidecar.core.objects.halt import Scope as Stops
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.peers import redis_keys
from sidecar.core.rules import policy
from sidecar.core.rules.epoch_removals import EpochInventory, find_removals
from sidecar.core.rules.routes import NO_ROUTES
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders
from tests.system.simulation.catching_up.repair import repair
from tests.system.simulation.clocks import TRUE_EPOCH_NS
from tests.system.simulation.network import Network
from tests.system.simulation.peers import Library, SimulatedPeer
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World

REVOKED_NUMBER = 3  # beat key 3 is in the trust document, and revoked by it
HOSTILE_NUMBER = 50  # of the instance key of the hostile pod
MODELS, TENANTS = ("small", "large"), ("red", "blue")
ROUTES = builders.routes_bytes(
    routes=[
        {"name": "first", "paths": ["/v1/**"], "upstream": "model"},
        {"name": "second", "paths": ["/v2/**"], "upstream": "model"},
    ],
    attributes={"model": "x-model", "tenant": "x-tenant"},
)
# The scope of an epoch -> the likeliest next one. These steps list no name in `removes`, unlike
# most others. The sidecars belong to `model`, so the last scope leaves them out.
NEXT_SERVICES: dict[tuple[str, ...], tuple[str, ...]] = {
    (): ("model",), ("model",): ("embed", "model"), ("embed", "model"): (), ("embed",): (),
}  # fmt: skip

Change = Callable[[SimulatedPeer], None]
Kind = Literal["global", "service", "route", "model", "tenant", "instance", "drill"]


def make_trust(scenario: Scenario) -> Trust:
    """Return the first trust document, with two valid beat keys and a revoked one."""
    revoked = builders.signer(Role.BEAT, REVOKED_NUMBER).key_id
    return builders.make_trust(
        roles={**builders.ROLES, Role.BEAT: (REVOKED_NUMBER, scenario.beat_threshold)},
        revoked=(trust.Revoked(keyid=revoked, reason="stolen", at=builders.NOW),),
        quorum=trust.Quorum(
            n=scenario.peers, r=scenario.quorum, w=scenario.peers - scenario.quorum + 1
        ),
        limits=trust.Limits(
            ttl_max_ms=scenario.ttl_ms,
            skew_max_ms=scenario.skew_ms,
            drift_ppm=scenario.drift_ppm,
        ),
    )


class Office:
    """The operators, who sign and publish epochs and orders.

    Attributes:
        latches: Evidence ids that sidecars told about; cleared like halts.
    """

    def __init__(
        self, world: World, networks: Sequence[Network], scenario: Scenario, truth: Truth
    ) -> None:
        self.latches: dict[str, None] = {}
        self._world = world
        self._networks = networks
        self._scenario = scenario
        self._truth = truth
        self._orders = 0
        self._published: list[Change] = []
        self._incomplete: Sequence[Network] = ()
        self._will_repair = False

    def advance(self) -> None:
        """Sign and publish the next epoch with a new policy, and sometimes for other services."""
        truth, rng = self._truth, self._world.rng
        prev = truth.newest_epoch if truth.epochs else None
        immediate = rng.random() < self._scenario.immediate_rate
        services = None
        if self._scenario.rescope_rate and rng.random() < self._scenario.rescope_rate:
            likely = NEXT_SERVICES[() if prev is None else prev.predicate.scope.services]
            services = likely if rng.random() < 0.75 else rng.choice(list(NEXT_SERVICES))
        raw, blob, rule = next_epoch(
            truth, self._scenario, prev, issued_at=self._wall(), immediate=immediate,
            services=services,
        )  # fmt: skip
        made = truth.epoch_signed(raw, (blob, ROUTES), rule, self._world.now_ns)
        scope = "" if services is None else f" for {' and '.join(services) or 'all services'}"
        self._world.say("office", f"epoch {made.seq}{scope}{', immediate' if immediate else ''}")
        domain = truth.trust.domain

        def change(peer: SimulatedPeer) -> None:
            for content in (blob, ROUTES):
                peer.put(redis_keys.blob_key(domain, canonical.digest(content)), content)
            peer.put(redis_keys.epoch_key(domain, made.sha256), raw)
            peer.put(redis_keys.head_key(domain), truth.newest_epoch.sha256.encode())
            peer.announce()

        self._publish(change)

    def halt(self) -> None:
        """Sign and publish a halt of everything or of a part."""
        scope = Stops(kind="global", value="")
        if self._world.rng.random() < self._scenario.scoped_rate:
            kind, value = self._world.rng.choice(self._scopes)
            scope = Stops(kind=kind, value=value)
        self._order(None, scope)

    def drill(self) -> None:
        """Sign and publish a drill, as `halt-check` does, or as earlier releases did."""
        fields = {"transient": True} if self._world.rng.random() < 0.5 else {}
        self._order(None, Stops(kind="drill", value=""), **fields)

    def compact(self) -> None:
        """Sign and publish a compaction, if a halt has ended."""
        truth = self._truth
        self.complete()  # the command has to read all regions
        void = self._list_void_orders()
        valid = [
            one for one in truth.orders.values() if one.body.action == "halt" or one not in void
        ]
        known = NO_HALTS.union(truth.orders.values())
        if known.orders != known.active:
            numbers = (truth.trust.body.floors.halt, truth.pinned.seq)
            content = compaction.plan(
                NO_HALTS.union(valid), truth.trust.version, numbers, NO_HALTS.union(void)
            )
            self._order(None, action="clear", compaction=content)

    def _list_void_orders(self) -> list[Order]:
        truth = self._truth
        return [
            one for one in truth.orders.values() if not truth.readable(one, 1, truth.trust.version)
        ]

    @property
    def _scopes(self) -> list[tuple[Kind, str]]:
        return [
            ("route", "first"), ("route", "second"), ("service", "model"), ("service", "other"),
            ("instance", report.instance_name("model", builders.instance_key(1).key_id)),
            ("drill", ""), *(("model", name) for name in MODELS),
            *(("tenant", name) for name in TENANTS),
        ]  # fmt: skip

    def clear(self) -> None:
        """Sign and publish a clear for one halt or latched hold."""
        halts = [order.body.halt_id for order in self._truth.halts.active]
        cleared = self._truth.halts.cleared
        ended = [*halts, *(item for item in self.latches if item not in cleared)]
        if ended:
            self._order(self._world.rng.choice(ended))

    def clear_everything(self) -> None:
        """Sign and publish clears for all halts and latched holds."""
        while (before := self._orders) >= 0:
            self.clear()
            if self._orders == before:
                return

    def settle_void_orders(self) -> None:
        """Clear each halt whose halt or clear can't be verified any more, and compact again."""
        truth, void = self._truth, self._list_void_orders()
        settled = {order.body.clears for order in truth.halts.orders if order not in void}
        named = (
            one.body.clears or one.body.halt_id
            for one in truth.halts.orders
            if one in void and not one.body.is_drill
        )
        for halt_id in dict.fromkeys(named):
            if halt_id not in settled:
                self._order(halt_id)
        if NO_HALTS.union(truth.orders.values()).compacted_by in void:
            self.compact()

    def _order(self, clears: str | None, scope: Stops | None = None, **fields: Any) -> None:
        self._orders += 1
        truth = self._truth
        body = builders.order_body(
            truth.trust, number=self._orders, clears=clears, issued_at=self._wall()
        )
        body = msgspec.structs.replace(body, scope=scope or body.scope, **fields)
        keys = truth.held[Role.HALT][:1] if body.action == "halt" else truth.held[Role.RESUME][:2]
        raw = sign(halt.PAYLOAD_TYPE, canonical.dump(body), *keys)
        order = truth.order_signed(raw, self._world.now_ns)
        what = f"halt of {body.scope.kind}" if clears is None else f"clear of {clears[:8]}"
        self._world.say("office", "compaction" if "compaction" in fields else what)
        field = redis_keys.order_field(order.sha256)

        def change(peer: SimulatedPeer) -> None:
            peer.put_field(truth.halts_key, field, order.raw)
            peer.announce(truth.halts_key, order.raw)  # also a clear, which must not count

        reached = self._reach(change)
        if clears is not None:
            self._repair(reached, (order,))
        for network in reached:
            self._write(network, change, self._choose_peers(network))

    def _choose_peers(self, network: Network) -> list[SimulatedPeer]:
        """Return the peers of a region that get an order. Some may crash before they do."""
        rng, peers = self._world.rng, list(network.peers.values())
        if network.faulty and self._scenario.few_copies:
            peers = rng.sample(peers, self._truth.trust.body.quorum.w)
        if network.faulty and self._scenario.order_loss_rate:
            for peer in peers:
                if rng.random() < self._scenario.order_loss_rate:
                    self._world.say(peer.name, "crashes and loses an order")
                    peer.lose_newest(self._truth.halts_key)
        return peers

    def twin(self) -> None:
        """Sign another beat with a used number and a copied key of an authority.

        As from an old backup: with other content, or even for another epoch with the same number.
        """
        rng = self._world.rng
        signed = list(self._truth.beats.values())
        if not signed:
            return
        first = rng.choice(signed[-3:]).beat
        key = self._keys[first.body.issuer]
        body = msgspec.structs.replace(first.body, issued_at=self._wall(), interval_ms=1)
        if rng.random() < 0.5:
            forked = trust.Mark(seq=first.body.epoch.seq, sha256=canonical.digest(b"forked"))
            body = msgspec.structs.replace(body, epoch=forked)
        raw = sign(beat.PAYLOAD_TYPE, canonical.dump(body), key)
        covers = self._truth.beats[first.sha256].covers
        self._truth.beat_signed(raw, self._world.now_ns, own=False, covers=covers)
        peer = rng.choice([one for network in self._networks for one in network.peers.values()])
        self._world.say("office", f"a twin of beat {first.seq} at {peer.name}")
        peer.put_beat(redis_keys.beat_key(self._truth.trust.domain, first.body.issuer), raw)

    @property
    def _keys(self) -> dict[str, FileSigner]:
        """Return all beat keys that authorities have had."""
        return {key.key_id: key for key in self._truth.ever[Role.BEAT]}

    def republish(self) -> None:
        """Write all objects again, because all peers may have lost them."""
        for change in self._published:
            for network in self._networks:
                self._write(network, change)

    def publish_trust(self, document: Trust) -> None:
        """Publish a trust document."""

        def change(peer: SimulatedPeer) -> None:
            peer.put(redis_keys.trust_key(document.domain, document.version), document.raw)
            peer.announce()

        self._publish(change)

    def _publish(self, change: Change) -> None:
        """Publish an epoch or a trust document, and copy to the peers what else they lack."""
        reached = self._reach(change)
        for network in reached:
            self._write(network, change)
        self._repair(reached)

    def _reach(self, change: Change) -> list[Network]:
        """Return the regions that a command reaches. One of them has everything so far."""
        self._published.append(change)
        rng, networks = self._world.rng, self._networks
        may_miss = len(networks) > 1 and networks[0].faulty and bool(self._truth.beats)
        may_miss = may_miss and len(self._incomplete) < len(networks)
        if not may_miss or rng.random() >= self._scenario.miss_rate:
            return list(networks)
        missed = rng.choice(self._incomplete or networks)
        self._set_incomplete((missed,))
        self._world.say("office", f"the command misses region {networks.index(missed) + 1}")
        if rng.random() < 0.3:
            later_ms = rng.random() * 2 * self._scenario.ttl_ms
            self._world.after(int(later_ms * NS_PER_MS), self.complete)
        return [network for network in networks if network is not missed]

    def complete(self) -> None:
        """Run `epochgate peers repair` if a command has missed a region or reported a failure."""
        if self._truth.incomplete:
            self._world.say("office", "peers repair")
            self._repair(self._networks)

    def _repair(self, reached: Sequence[Network], clears: Sequence[Order] = ()) -> None:
        """Copy the missing links. A single region has none, because each write is retried."""
        if len(reached) == 1:
            return
        peers = [peer for network in reached for peer in network.peers.values()]
        failures = repair(peers, self._truth.trusts[1], self._wall(), clears)
        for failure in failures:
            self._world.say("office", failure)
        if failures and not self._will_repair:
            self._will_repair = True
            self._world.after(self._scenario.ttl_ms * NS_PER_MS // 2, self._repair_again)
        if failures or self._truth.incomplete:
            self._set_incomplete(self._networks if failures else ())

    def _repair_again(self) -> None:
        self._will_repair = False
        self.complete()

    def is_incomplete(self, network: Network) -> bool:
        """Return whether a region may lack something that a command has published elsewhere."""
        return network in self._incomplete

    def _set_incomplete(self, networks: Sequence[Network]) -> None:
        self._incomplete = networks
        self._truth.incomplete, self._truth.troubled_ns = bool(networks), self._world.now_ns

    def _write(self, network: Network, change: Change, peers: Sequence[SimulatedPeer] = ()) -> None:
        """Write to some or all peers of a region, and retry until each has accepted.

        With several regions it is written at once, because the repair follows at once.
        """
        for peer in peers or network.peers.values():
            if len(self._networks) > 1:
                change(peer)
            else:
                self._until_taken(network, peer, change)

    def _until_taken(self, network: Network, peer: SimulatedPeer, change: Change) -> None:
        network.write(
            "office",
            peer.name,
            change,
            lambda: None,
            lambda _: self._until_taken(network, peer, change),
        )

    def _wall(self) -> WallMs:
        return wall_of(self._world)


def next_epoch(
    truth: Truth,
    scenario: Scenario,
    prev: Epoch | None,
    *,
    issued_at: WallMs,
    immediate: bool = False,
    evil: bool = False,
    keys: Sequence[FileSigner] = (),
    services: tuple[str, ...] | None = None,
) -> tuple[bytes, bytes, str]:
    """Return the envelope of an epoch, its policy, and the name of the only rule.

    Without `services`, it is for the same services as the epoch before.
    """
    before = () if prev is None else prev.predicate.scope.services
    services = before if services is None else services
    seq = 1 if prev is None else prev.seq + 1
    rule = f"{'evil' if evil else 'epoch'}-{seq}"
    blob = policy_blob(rule)
    said = builders.epoch_predicate(
        truth.trust,
        prev,
        policy_blob=blob,
        routes_blob=ROUTES,
        issued_at=issued_at,
        not_before=0,
        not_after=builders.NOW + 300 * builders.DAY_MS,
        activation=Activation(mode="immediate" if immediate else "lease", supersedes=True),
        telemetry=Telemetry(
            max_unacked_ms=scenario.unacked_ms, max_diverged=_max_diverged(scenario)
        ),
        removes=find_removals(*(EpochInventory(one, NO_ROUTES, "") for one in (before, services))),
        scope=Scope(services=services, regions=(), tenants=(), instances=_roster(scenario)),
    )
    signers = keys or truth.held[Role.EPOCH][:2]
    return sign(epoch.PAYLOAD_TYPE, epoch.encode_statement(said), *signers), blob, rule


def _max_diverged(scenario: Scenario) -> int | None:
    """Return a limit that the hostile pod could exceed if the instances that it invents counted."""
    return 1 if scenario.hostile_every_ms and not scenario.roster else None


def _roster(scenario: Scenario) -> tuple[str, ...]:
    hostile = (HOSTILE_NUMBER,) if scenario.hostile_every_ms else ()
    numbers = (*scenario.sidecar_numbers, *hostile) if scenario.roster else ()
    return tuple(sorted(builders.instance_key(number).key_id for number in numbers))


def policy_blob(rule: str) -> bytes:
    """Return a policy with one rule."""
    return canonical.encode({
        "_type": policy.TYPE,
        "name": "chat",
        "rules": [{
            "name": rule, "action": "permit", "methods": ["POST"], "paths": ["/**"],
            "headers": [], "in_flight": "cut",
        }],
    })  # fmt: skip


def wall_of(world: World) -> WallMs:
    """Return the wall time at a true time."""
    return WallMs((TRUE_EPOCH_NS + world.now_ns) // NS_PER_MS)


class Attacker:
    """Signs beats and orders with invalid keys, for lying peers to serve."""

    def __init__(self, world: World, truth: Truth, library: Library) -> None:
        self._world = world
        self._truth = truth
        self._library = library
        self._unknown = FileSigner(b"\x66" * 32)
        self._revoked = builders.signer(Role.BEAT, REVOKED_NUMBER)

    def attack(self) -> None:
        """Forge an object of each kind."""
        if self._truth.epochs:
            self._beat()
            self._order(None, self._revoked)
            self._trust()
            self._proof()
            active = self._truth.halts.active
            if active:
                self._order(active[0].body.halt_id, self._truth.held[Role.HALT][0])

    def _beat(self) -> None:
        trusted, rng = self._truth.trust, self._world.rng
        domain = trusted.domain
        epoch = self._truth.epochs[rng.choice(list(self._truth.epochs))]
        for number, key in ((1, self._unknown), (REVOKED_NUMBER, self._revoked)):
            body = builders.beat_body(
                trusted,
                epoch,
                number=number,
                orders=rng.choice((NO_HALTS, self._truth.halts)),
                seq=rng.randrange(1, 10_000),
                issued_at=wall_of(self._world),
            )
            raw = _sealed_as(body.issuer, beat.PAYLOAD_TYPE, canonical.dump(body), key)
            self._library.forge(redis_keys.beat_key(domain, body.issuer), raw)
            self._library.forge(redis_keys.beat_key(domain, builders.signer(Role.BEAT).key_id), raw)

    def _proof(self) -> None:
        """Forge proofs that the newest beats cover the newest reports."""
        newest = {signed.beat.issuer: signed.beat for signed in self._truth.beats.values()}
        latest = {made.process[0]: (sha256, made) for sha256, made in self._truth.reports.items()}
        for issuer, of in newest.items():
            for sha256, made in latest.values():
                said = report.Proof(beat=of.sha256, report=sha256, index=0, path=())
                key = redis_keys.proofs_key(self._truth.trust.domain, issuer)
                field = redis_keys.field_name(key, made.instance)
                self._library.forge(field, canonical.dump(said))
            leaves = [
                fleet_leaves.leaf_hash(sha256, self._truth.nonce_of[sha256])
                for sha256, _ in latest.values()
            ]
            key = redis_keys.leaves_key(self._truth.trust.domain, issuer)
            self._library.forge(redis_keys.field_name(key, "0"), b"".join(leaves))

    def _trust(self) -> None:
        """Forge the next trust document with too few root keys and with former ones."""
        truth, newest = self._truth, self._truth.trust
        held = truth.held[Role.ROOT]
        gone = [key for key in truth.ever[Role.ROOT] if key not in held]
        for version in {newest.version, max(1, newest.version - 1)}:
            before = truth.trusts[version]
            body = msgspec.structs.replace(
                before.body, version=version + 1, prev_sha256=before.sha256,
                issued_at=wall_of(self._world),
            )  # fmt: skip
            # With a key that still counts under this version, the document would be valid.
            former = [key for key in gone if key.key_id not in before.keys[Role.ROOT]]
            raw = sign(trust.PAYLOAD_TYPE, canonical.dump(body), held[0], *former[:3])
            self._library.forge(redis_keys.trust_key(before.domain, version + 1), raw)

    def _order(self, clears: str | None, key: FileSigner) -> None:
        body = builders.order_body(
            self._truth.trust,
            number=self._world.rng.randrange(1, 1000),
            clears=clears,
            issued_at=wall_of(self._world),
        )
        raw = sign(halt.PAYLOAD_TYPE, canonical.dump(body), key)
        self._library.forge(self._truth.halts_key, raw)


def _sealed_as(issuer: str, kind: str, payload: bytes, key: FileSigner) -> bytes:
    """Return an envelope that names one key and was signed with another."""
    signature = key.sign(envelope.pae(kind, payload))
    return envelope.assemble(kind, payload, {envelope.KeyId(issuer): signature})
