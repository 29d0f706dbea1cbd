"""Planted bugs in how sidecars write their own keys, and in how authorities read them."""

from sidecar.core.follower.pace import Pace
from sidecar.core.follower.reports import Reporter
from sidecar.core.issuer.fleet import Fleet
from sidecar.core.issuer.instances.fleet_tree import TreeBuilder
from sidecar.core.issuer.instances.member import Life
from sidecar.core.issuer.instances.places import Places
from sidecar.core.issuer.reading.pod_reads import PodReads
from sidecar.core.objects import fleet_leaves
from tests.system.simulation.planted import Planted

OWN_KEYS = {"accounts": "service", "freshness": "nonce", "faults_ms": 3000}
CROWD = {
    **OWN_KEYS, "hostile": "invented", "hostile_every_ms": 60, "instances_max": 4,
    "hostile_neighbour": True,
}  # fmt: skip
RESTARTS = {"authority_crash_every_ms": 500, "faults_ms": 700, "calm_ms": 3000}
REPLAY = {
    **OWN_KEYS, **RESTARTS, "hostile": "replay", "hostile_every_ms": 30, "hostile_neighbour": True,
    "peers": 1, "quorum": 1,
}  # fmt: skip

PLANTED_IN_PODS = (
    Planted("counted_from_the_newest_nonce", "A lease counts from a nonce that no beat covers.", [
        (Reporter._acknowledge, "= cover.nonce_at", "= self._latest.current_at"),
    ], "N3", OWN_KEYS),
    Planted("group_not_verified", "A leaf group need not lead to the root of the beat.", [
        (fleet_leaves.open_group, " if is_included else ()", ""),
    ], "N3", {**OWN_KEYS, "liars": 3, "lie": "cover", "attack_every_ms": 50}, 4),
    Planted("first_name_stays", "A copy of an old report hides the pod that made it.", [
        (PodReads._bind, "first is not None and self._is_confirmed(first.keys, member.report)",
         "first is not None"),
    ], "P3", REPLAY),
    Planted("older_report_wins", "The copy of an old report stays in the row of a pod.", [
        (Life.is_next, "is_newer(body, self.body)", "is_newer(self.body, body)"),
    ], "P2", {**REPLAY, "freshness": "clock"}),
    Planted("small_service_gets_no_place", "A full fleet takes no pod of another service.", [
        (Places.find_displaced, "if size > own + 1", "if False"),
    ], "P2", {
        **CROWD, "hostile_neighbour": False, "hostile_every_ms": 150,
        "cut": "all", "cut_every_ms": 5, "faults_ms": 700, "instances_max": 2, "calm_ms": 6000,
    }, 1),
    Planted("invented_instances_diverge", "Instances that no epoch lists count as diverged.", [
        (TreeBuilder.build, "diverged if roster else 0", "diverged"),
    ], "P3", {**CROWD, "hostile_every_ms": 400, "instances_max": 0, "faults_ms": 5000}),
    Planted("surplus_not_named", "A full fleet leaves pods out without naming them.", [
        (Fleet._leave_out, "self._places.leave_out(", "(lambda *_, **__: None)("),
    ], "F1", {**OWN_KEYS, "sidecars": 2, "instances_max": 1, "faults_ms": 500}),
    Planted("new_names_found_late", "An authority looks for new pods only in every ninth beat.", [
        (PodReads._is_new, "pod not in self._found",
         "pod not in self._found and self._read % 9 == 0"),
    ], "F1", {**OWN_KEYS, "faults_ms": 500}),
    Planted("rounds_too_rare", "A sidecar reads the orders only in every third poll interval.", [
        (Pace.set_limits, "self.poll_ms = poll_ms", "self.poll_ms = poll_ms = 3 * poll_ms"),
    ], "O1", {"ttl_ms": 4000, "interval_ms": 500, "timeout_ms": 40, "halt_every_ms": 900}),
)  # fmt: skip
