"""Check the invariants of nonces, clock steps and partial halts.

N1: the deadlines of a lease by nonce hold in true time, whatever the wall clocks show. N2: its
report is real. N3: it counts from a nonce that was drawn before its beat was issued.
I20: a clock step ends the leases that depend on the clock. W: a partial halt denies
the matching requests and no others.
"""

from sidecar.core.decision.gate import Decision, Denial, Permit
from sidecar.core.instant import NS_PER_MS, Now
from sidecar.core.lease.lease import Lease
from sidecar.core.objects.halt import Order
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from tests.system.simulation.look import Look, violated
from tests.system.simulation.scenario import Scenario
from tests.system.simulation.seen import Seen
from tests.system.simulation.truth import WHOLE, Made

TICK_MS = 100  # how much longer than half a ttl a sidecar may take to compare its clocks again
STEP_MS = 250  # how far they may part in between: what sidecars here are told


def n2_a_report_of_ours_is_behind_it(look: Look, lease: Lease) -> None:
    """N2: the beat of a lease by nonce covers an earlier report of the same process."""
    if look.scenario.freshness == "clock":
        return
    made = look.report_behind(lease)
    if made is None:
        violated("N2", f"{look.name} leans on a beat that covers no report of this process")
    n3_it_counts_from_the_covered_nonce(look, lease, made)
    n1_deadlines_hold_in_true_time(look, lease, made)


def n3_it_counts_from_the_covered_nonce(look: Look, lease: Lease, made: Made) -> None:
    """N3: the lease ends at most a ttl after the nonce was drawn that its beat covers.

    The sidecar's own boot clock measures both, so this holds whatever has happened to its clocks.
    """
    over_ms = (lease.deadline - made.now.boot) / NS_PER_MS - look.scenario.ttl_ms
    if over_ms > 0:
        violated("N3", f"{look.name} counts its lease from {over_ms:.6f} ms after its nonce")


def n1_deadlines_hold_in_true_time(look: Look, lease: Lease, made: Made) -> None:
    """N1: neither deadline is later than the signature plus ttl, in true time.

    The boot deadline always, unless the machine stood still with its clocks; the wall deadline
    unless somebody has set the clock since the report, or beats have proved it wrong before.
    """
    clocks = look.clocks
    set_ns = clocks.set_ns if look.wall_sound else look.true_ns
    end_ns = look.truth.beats[lease.beat.sha256].signed_ns + look.scenario.ttl_ms * NS_PER_MS
    for clock, there_ns, disturbed_ns in (
        ("boot", clocks.true_of_boot(lease.deadline), clocks.stood_still_ns),
        ("wall", clocks.true_of_wall(lease.wall_deadline), set_ns),
    ):
        if disturbed_ns < made.true_ns and there_ns > end_ns:
            late_ms = (there_ns - end_ns) / NS_PER_MS
            violated("N1", f"{look.name}: {clock} deadline {late_ms:.6f} ms after signing + ttl")


def ticked(seen: Seen, now: Now, true_ns: int, scenario: Scenario) -> None:
    """Before the clocks are compared, calculate whether one has jumped since the last time."""
    before, seen.ticked = seen.ticked, now
    if before is None:
        return
    boot_ms = (now.boot - before.boot) / NS_PER_MS
    apart_ms = abs(now.wall - before.wall - boot_ms)
    has_stepped = apart_ms > STEP_MS and scenario.freshness != "nonce"
    if has_stepped or boot_ms > TICK_MS + scenario.ttl_ms / 2:
        seen.stepped_ns = true_ns
        seen.forget(true_ns)


def i20_a_step_ends_a_lease(look: Look) -> None:
    """I20: no permit under a lease from before a noticed clock step."""
    sent = look.seen.lease_sent
    if look.seen.stepped_ns >= 0 and sent is not None and sent.true_ns < look.seen.stepped_ns:
        violated("I20", f"{look.name} permits under a lease from before a step of its clock")


def w_scoped_orders(look: Look, decision: Decision, head: RequestHead, instance: str) -> None:
    """W: a partial halt denies the matching requests and no others."""
    if not isinstance(decision, Permit) and not _for_a_scope(decision):
        return
    named = [item for item in _in_force(look) if _names(item, head, instance)]
    scoped = [item.body.scope for item in named if item.body.scope.kind not in WHOLE]
    if isinstance(decision, Permit) and scoped:  # what stops a whole sidecar is S4
        violated("W", f"{look.name} permits what {scoped[0]} names")
    if isinstance(decision, Denial) and not named:
        violated("W", f"{look.name} denies for an order that names something else")


def _for_a_scope(decision: Decision) -> bool:
    return isinstance(decision, Denial) and decision.reason is Reason.HALT_SCOPED


def _in_force(look: Look) -> tuple[Order, ...]:
    lease = look.snapshot.lease
    if lease is None:
        return look.seen.active
    pinned = look.truth.active.get(lease.beat.body.halts.sha256, ())
    return (*look.seen.active, *(o for o in pinned if o.body.halt_id not in look.seen.cleared))


def _names(order: Order, head: RequestHead, instance: str) -> bool:
    scope, said = order.body.scope, dict(head.headers)
    match scope.kind:
        case "route":
            return scope.value == ("first" if head.path.startswith(b"/v1/") else "second")
        case "model":
            return said.get(b"x-model", scope.value.encode()) == scope.value.encode()
        case "tenant":
            return said.get(b"x-tenant", scope.value.encode()) == scope.value.encode()
        case "instance":
            return scope.value == instance
        case "service":
            return scope.value == "model"
        case "drill":
            return False
        case _:
            return True
