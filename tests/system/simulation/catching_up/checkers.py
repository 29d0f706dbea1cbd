"""Check that catching up gives the same result as following along.

The state of a process that saw each step is calculated from what the operators signed, and not by
the code under test. Processes that ran all the time are compared with it too.

C1  after the calm, each sidecar has the newest trust document, the newest epoch and the halts in
    force, and serves unless a halt or the scope of that epoch forbids it
C2  after the calm, each authority has the same, and each beat key signs
C3  nobody signs, serves or starts under an epoch that its own trust document has ended
C4  no sidecar refuses the chain of epochs that operators have signed, even if the next epoch would
    open its gate again
"""

from sidecar.core.decision.snapshot import HoldKind
from sidecar.core.objects.halt import OrderSet
from sidecar.core.objects.trust import Role
from sidecar.core.reason import Reason
from tests.system.simulation.look import Look, violated
from tests.system.simulation.truth import WHOLE, Truth

REFUSALS_MAX = 1  # an epoch may reach a peer just after the sidecar has asked for it


def c3_the_epoch_was_not_dropped(truth: Truth, name: str, version: int, sha256: str) -> None:
    """C3: a document ends each epoch that its epoch keys have not signed, except its floor."""
    floor = truth.trusts[version].body.floors.epoch
    if (floor is None or floor.sha256 != sha256) and not truth.is_signed(sha256, version):
        seq = truth.by_sha[sha256].seq
        violated("C3", f"{name} uses epoch {seq}, which trust {version} has ended")


def c4_a_whole_chain_is_accepted(look: Look) -> None:
    """C4: a sidecar under the newest trust document that can fetch each epoch finds no break."""
    if look.seen.refusals > REFUSALS_MAX and look.trust.version == look.truth.trust.version:
        violated("C4", f"{look.name} refuses the chain up to epoch {look.truth.newest_epoch.seq}")


def find_difference(truth: Truth, version: int, orders: OrderSet) -> str:
    """Return how a trust version or the halts in force differ from the newest, or nothing."""
    if version != truth.trust.version:
        return f"is under trust {version}, not {truth.trust.version}"
    held, meant = ({one.body.halt_id for one in them.active} for them in (orders, truth.halts))
    if held != meant:
        return f"lacks {len(meant - held)} halts, and obeys {len(held - meant)} that have ended"
    return ""


def find_sidecar_difference(look: Look, instance: str, *, can_be_served: bool) -> str:
    """C1: return how a sidecar differs from one that saw each step, or nothing."""
    truth, snapshot = look.truth, look.snapshot
    difference = find_difference(truth, snapshot.trust_version, snapshot.orders)
    if difference:
        return difference
    lease, newest = snapshot.lease, truth.newest_epoch
    is_live = lease is not None and lease.is_live(look.now)
    if not truth.includes_the_service:
        return f"serves, although epoch {newest.seq} leaves it out" if is_live else ""
    if lease is not None and is_live and lease.epoch_sha256 != newest.sha256:
        return f"serves another epoch ({lease.epoch_seq}) than the newest ({newest.seq})"
    if _is_quarantined(look):
        return ""
    for hold in snapshot.holds:
        if hold.kind is not HoldKind.STICKY and not _waits_for_a_thief(look, hold.reason):
            return f"is held by {hold}"
    is_halted = any(
        order.body.scope.kind in WHOLE and order.body.scope.value in ("", "model", instance)
        for order in truth.halts.active
    )
    if is_halted and not snapshot.holds:
        return "is not held by a halt in force"
    if not is_live and can_be_served and not snapshot.holds:
        codes = [reason.code for reason in snapshot.faults]
        return f"has no lease under epoch {newest.seq} (faults {codes})"
    return ""


def _is_quarantined(look: Look) -> bool:
    """Return whether it has seen a conflict that a thief or an older state file has caused."""
    truth = look.truth
    has_cause = truth.stolen or truth.forked or bool(truth.restored)
    return has_cause and any(hold.evidence in look.seen.evidence for hold in look.snapshot.holds)


def _waits_for_a_thief(look: Look, reason: Reason) -> bool:
    """Return whether beats name a halt that a thief signed after its key was retired.

    An authority that had not read the newer trust document yet has accepted it. It names the halt
    until the key is revoked.
    """
    truth, newest = look.truth, look.truth.trust
    return reason is Reason.HALT_WITHHELD and any(
        not truth.readable(order, 1, newest.version)
        and truth.signers[order.sha256].isdisjoint({*newest.revoked, *newest.keys[Role.HALT]})
        for order in truth.orders.values()
    )
