"""Check the invariants of trust documents.

T1: no trust document is older than a stored one. T2: nothing is based only on signatures of keys
without the role. T3: sidecars and authorities store a document before they use it.
"""

import msgspec

from sidecar.core.issuer import state as issued
from sidecar.core.lease.lease import Lease
from sidecar.core.objects import beat
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role
from sidecar.core.peers import high_water_marks
from tests.system.simulation.look import Look, violated
from tests.system.simulation.truth import Truth

_MARKS = msgspec.json.Decoder(high_water_marks.Marks)


def check_trust(look: Look) -> None:
    """Check the trust document in force when a snapshot is published."""
    seen, version = look.seen, look.snapshot.trust_version
    if version < seen.stored_version:
        violated("T1", f"{look.name} is under trust {version}, has stored {seen.stored_version}")
    if version < seen.version:
        violated("T1", f"{look.name} goes back to trust {version} from {seen.version}")
    if version != seen.version:
        t3_stored_before_used(look, version)
        seen.adopted(look.truth.trusts[seen.version], look.truth.trusts[version], look.true_ns)
    t2_orders_were_signed_by_those_who_may(look)
    if seen.since > 1:
        seen.read_earlier_keys(look.truth, look.snapshot.orders)


def check_lease(look: Look, lease: Lease) -> None:
    """Check the trust document in force when a lease is published."""
    if look.snapshot.trust_version < look.seen.stored_version:
        violated("T1", f"{look.name} has stored trust {look.seen.stored_version}, grants under "
                 f"{look.snapshot.trust_version}")  # fmt: skip
    said = lease.beat.body.trust
    if (said.version, said.sha256) != (look.trust.version, look.trust.sha256):
        violated("T1", f"{look.name} leans on a beat under trust {said.version}")
    t2_signers_have_their_role(look, lease)


def t2_signers_have_their_role(look: Look, lease: Lease) -> None:
    """T2: the issuers of a lease have their role under the current trust document."""
    if not look.trust.keys[Role.BEAT].keys() >= set(lease.issuers):
        violated("T2", f"{look.name} leans on a beat of a key without the role")
    if not may_enter(look, look.truth.by_sha[lease.epoch_sha256]):
        violated("T2", f"{look.name} serves epoch {lease.epoch_seq} without keys of role epoch")


def may_enter(look: Look, epoch: Epoch) -> bool:
    """Return whether an epoch has enough valid signatures or is known by its digest."""
    doc = look.trust
    floor = doc.body.floors.epoch
    if floor is not None and epoch.seq <= floor.seq:
        return epoch.sha256 == floor.sha256
    held = look.truth.signers[epoch.sha256] & doc.keys[Role.EPOCH].keys()
    return len(held) >= doc.role_keys(Role.EPOCH).threshold or epoch.sha256 in look.seen.served


def t2_root_signed_it(truth: Truth, name: str, version: int, sha256: str) -> None:
    """T2: an adopted trust document was signed by the holders of the root keys."""
    made = truth.trusts.get(version)
    if made is None or made.sha256 != sha256:
        violated("T2", f"{name} adopts trust {version} that root did not sign")


def t2_orders_were_signed_by_those_who_may(look: Look) -> None:
    """T2: an accepted order was signed with keys that had the role then."""
    seen = look.seen
    for order in look.snapshot.orders.with_drills:
        if order.sha256 not in seen.taken:
            seen.taken.add(order.sha256)
            judge = look.truth.permitted if look.clocks.wild else look.truth.readable
            if not judge(order, 1, seen.version):
                violated("T2", f"{look.name} takes an order of keys without the role")


def t3_stored_before_used(look: Look, version: int) -> None:
    """T3: a trust document is stored before it is used."""
    stored = None if look.disk is None else _MARKS.decode(look.disk[high_water_marks.DIGEST_LINE :])
    if stored is None or stored.trust.version < version:
        violated("T3", f"{look.name} uses trust {version} before it is stored")


def check_signing(truth: Truth, name: str, body: beat.BeatBody, state: issued.State | None) -> None:
    """Check the trust document of an authority before it signs."""
    version = body.trust.version
    if truth.trusts[version].sha256 != body.trust.sha256:
        violated("T2", f"{name} signs under a document that root did not sign")
    if body.issuer not in truth.trusts[version].keys[Role.BEAT]:
        violated("T2", f"{name} signs without the role beat")
    a4_the_epoch_counts(truth, name, body)
    if state is None or state.trust is None or state.trust.version != version:
        violated("T3", f"{name} signs under trust {version}, which it has not stored")
    if body.issuer not in truth.restored and version < truth.versions_by.get(
        (name, body.issuer), 0
    ):
        violated("T1", f"{name} goes back to trust {version}")
    truth.versions_by[name, body.issuer] = version


def a4_the_epoch_counts(truth: Truth, name: str, body: beat.BeatBody) -> None:
    """A4: the epoch in a beat was valid when it was adopted, or is the signed floor."""
    doc, known = truth.trusts[body.trust.version], truth.vouched_by.setdefault(body.issuer, set())
    signers = truth.signers.get(body.epoch.sha256, frozenset())
    enough = len(signers & doc.keys[Role.EPOCH].keys()) >= doc.role_keys(Role.EPOCH).threshold
    floor = doc.body.floors.epoch
    if not enough and body.epoch.sha256 not in known and floor != body.epoch:
        violated("A4", f"{name} vouches for an epoch of keys without the role")
    known.add(body.epoch.sha256)


def lowest(truth: Truth, name: str, body: beat.BeatBody) -> int:
    """Return the lowest epoch number that an authority may name now.

    Where a document replaced keys of role epoch, what they drove ahead falls back to its floor.
    """
    latest = truth.named_by.get((name, body.issuer), 0)
    floor = truth.trusts[body.trust.version].body.floors.epoch
    replaced = body.trust.version > 1 and any(
        truth.trusts[version].has_other_keys(truth.trusts[version + 1], Role.EPOCH)
        for version in range(1, body.trust.version)
    )
    return min(latest, floor.seq) if floor is not None and replaced else latest
