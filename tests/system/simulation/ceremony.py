"""Rotate trust documents as the holders of the root keys do.

* There may be one new version or several in a row, at any time. A key is retired, or revoked
  because it was stolen. Its owner gets the new key a while later.
* After a theft, all stolen keys are revoked, the floor names the last intended epoch, and operators
  sign the next one. The fleet must then recover, whatever the attacker has signed.
* Untidy operators also renew the document without changing a key, write a draft without the peers
  so that it keeps its floors, and end their own latest epochs with `--replace --floor-epoch`.
"""

from collections.abc import Sequence

import msgspec

from sidecar.authority.signing import trust_edits
from sidecar.authority.signing.trust_floors import FleetState, next_floors
from sidecar.core import canonical
from sidecar.core.envelope import KeyId
from sidecar.core.instant import NS_PER_MS
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Role, TrustBody
from sidecar.core.peers import redis_keys
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders
from tests.system.simulation.authority import SimulatedAuthority
from tests.system.simulation.office import Office, wall_of
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.thief import Thief
from tests.system.simulation.truth import Truth
from tests.system.simulation.world import World

NEW_FROM = 100  # keys that come are numbered apart from the first ones
RENEWAL_RATE = 0.15  # of the trust documents of untidy operators
ROLES = {
    "beat": (Role.BEAT,), "epoch": (Role.EPOCH,), "root": (Role.ROOT,), "halt": (Role.HALT,),
    "any": (Role.BEAT, Role.EPOCH, Role.ROOT, Role.HALT, Role.RESUME),
}  # fmt: skip


class Root:
    """The holders of the root keys.

    Args:
        world: Time and randomness.
        scenario: What is rotated.
        truth: Learns each document.
        office: Publishes them.
        authorities: Get new keys.
        thief: Whose loot is revoked.
    """

    def __init__(
        self,
        world: World,
        scenario: Scenario,
        truth: Truth,
        office: Office,
        authorities: Sequence[SimulatedAuthority],
        thief: Thief,
    ) -> None:
        self._world = world
        self._scenario = scenario
        self._truth = truth
        self._office = office
        self._authorities = authorities
        self._thief = thief
        self._made = NEW_FROM

    def rotate(self) -> None:
        """Publish one version, or several in a row."""
        rng = self._world.rng
        for _ in range(rng.choice((1, 1, 1, 2, 3))):
            role = rng.choice(ROLES[self._scenario.rotated])
            if self._scenario.untidy and self._rotate_untidily(role):
                continue
            stolen = rng.random() < self._scenario.revoke_rate
            key = rng.choice(self._truth.held[role])
            loot = [item for item in self._thief.loot if item in self._truth.held[role]]
            self._replace({role: loot if stolen and loot else [key]}, stolen=stolen)

    def _rotate_untidily(self, role: Role) -> bool:
        """Sometimes publish a renewal or fall back to an earlier epoch; return whether it did."""
        rng, truth = self._world.rng, self._truth
        if rng.random() < RENEWAL_RATE:
            self._replace({}, stolen=False)
            return True
        floor = truth.trust.body.floors.epoch
        earlier = [  # `--floor-epoch` takes only an epoch that the document in force verifies
            trust.Mark(seq=seq, sha256=one.sha256)
            for seq, one in list(truth.epochs.items())[:-1]
            if (floor is not None and seq == floor.seq)
            or (
                truth.is_signed(one.sha256, truth.trust.version)
                and (floor is None or seq > floor.seq)
            )
        ]
        if role is not Role.EPOCH or not earlier or rng.random() >= self._scenario.fall_back_rate:
            return False
        self._replace({role: truth.held[role]}, stolen=True, floor=rng.choice(earlier[-2:]))
        return True

    def recover(self) -> None:
        """Revoke the keys that the thief has used, if any."""
        held = self._truth.held
        loot = {
            role: [key for key in self._thief.loot if key in held[role]]
            for role in (Role.BEAT, Role.EPOCH, Role.HALT)
        }
        if self._thief.struck and any(loot.values()):
            self._replace({role: keys for role, keys in loot.items() if keys}, stolen=True)

    def _replace(
        self,
        leaving: dict[Role, list[FileSigner]],
        *,
        stolen: bool,
        floor: trust.Mark | None = None,
    ) -> None:
        truth = self._truth
        before, body = dict(truth.held), truth.trust.body
        for role, keys in leaving.items():
            coming = [self._new(role) for _ in keys]
            pairs = dict(zip([key.key_id for key in keys], coming, strict=True))
            truth.held[role] = [pairs.get(key.key_id, key) for key in truth.held[role]]
            truth.ever[role] += coming
            body = self._edited(body, role, keys, coming, stolen=stolen)
        roots = {key.key_id: key for key in (*before[Role.ROOT][:2], *truth.held[Role.ROOT][:2])}
        self._publish(body, list(roots.values()), floor)
        what = ", ".join(role.value for role in leaving) or "renewed"
        named = truth.trust.body.floors.epoch
        self._world.say(
            "root",
            f"trust {truth.trust.version}: {what}, stolen: {stolen}, floor: {named and named.seq}",
        )
        delay_ms = self._world.rng.random() * self._scenario.ttl_ms
        self._world.after(int(delay_ms * NS_PER_MS), self.hand_over)
        if self._scenario.untidy:
            self._office.settle_void_orders()
        if self._needs_an_epoch() or (stolen and Role.EPOCH in leaving and floor is None):
            self._office.advance()

    def _needs_an_epoch(self) -> bool:
        """Return whether new sidecars can't verify the newest epoch. The commands warn of that."""
        truth = self._truth
        is_signed = truth.is_signed(truth.newest_epoch.sha256, truth.trust.version)
        return truth.trust.body.floors.epoch is None and not is_signed

    def _new(self, role: Role) -> FileSigner:
        self._made += 1
        return builders.signer(role, self._made)

    def _edited(
        self,
        body: TrustBody,
        role: Role,
        keys: list[FileSigner],
        coming: list[FileSigner],
        *,
        stolen: bool,
    ) -> TrustBody:
        body = trust_edits.add_keys(body, role, [key.public for key in coming])
        for key in keys:
            if stolen:
                body = trust_edits.revoke_key(body, key.key_id, "stolen", wall_of(self._world))
            else:
                body = trust_edits.retire_keys(body, role, (key.key_id,))
        return body

    def _publish(self, body: TrustBody, roots: list[FileSigner], floor: trust.Mark | None) -> None:
        truth, now = self._truth, wall_of(self._world)
        body = msgspec.structs.replace(
            body, version=truth.trust.version + 1, prev_sha256=truth.trust.sha256, issued_at=now
        )
        floors = body.floors if self._keeps_floors(body) else self._floors(body)
        body = trust_edits.set_floors(
            body, msgspec.structs.replace(floors, epoch=floor or floors.epoch)
        )
        raw = sign(trust.PAYLOAD_TYPE, canonical.dump(body), *roots)
        self._office.publish_trust(truth.trust_signed(raw, self._world.now_ns))

    def _keeps_floors(self, body: TrustBody) -> bool:
        """Return whether a draft is written without the peers.

        Operators need the floors against a thief, and when a revocation makes orders void.
        """
        scenario, truth = self._scenario, self._truth
        revoked = {item.keyid for item in body.revoked} - truth.trust.revoked
        voids = any(truth.signers[order.sha256] & revoked for order in truth.orders.values())
        if not scenario.old_floors_rate or scenario.theft_every_ms or voids:
            return False
        return self._world.rng.random() < scenario.old_floors_rate

    def _floors(self, body: TrustBody) -> trust.Floors:
        truth = self._truth
        newest = truth.newest_epoch
        _, raw = truth.epochs_by_key[redis_keys.epoch_key(truth.trust.domain, newest.sha256)]
        beats: dict[KeyId, int] = {}
        for said, seq in truth.numbers:
            issuer = KeyId(said)
            beats[issuer] = max(seq, beats.get(issuer, 0))
        present = FleetState(newest, raw, beats, truth.pinned.orders)
        after = trust.build_unsigned(body)
        return next_floors(present, truth.trust.body.floors, after, wall_of(self._world))

    def hand_over(self) -> None:
        """Give an authority whose key was removed its new key."""
        for authority in self._authorities:
            key = self._truth.held[Role.BEAT][authority.number - 1]
            if authority.key_id != key.key_id:
                authority.hand(key)
