"""Planted bugs in how processes and regions catch up. The product once had most of them."""

from sidecar.authority.signing import missing_links
from sidecar.core.follower import epoch_demands
from sidecar.core.follower.earlier_keys import EarlierKeys
from sidecar.core.follower.state import FollowerState
from sidecar.core.issuer.next_trust import TrustSearch
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects import compaction
from sidecar.core.peers import high_water_marks
from tests.system.simulation.planted import Planted

UNTIDY = {"untidy": True, "absence_rate": 0.1, "faults_ms": 4000, "calm_ms": 3000}
NEWER_FILES = {**UNTIDY, "newer_file_rate": 1.0, "rotate_every_ms": 1200}
FALL_BACK = {**NEWER_FILES, "rotated": "epoch", "fall_back_rate": 1.0, "advance_every_ms": 700}
RESTARTED_PEERS = {**NEWER_FILES, "rotated": "root", "restart_peers_every_ms": 4000}
REGIONS = {**UNTIDY, "regions": 2, "miss_rate": 0.4, "absence_rate": 0.0}
COMPACTIONS = {
    **UNTIDY, "absence_rate": 0.3, "halt_every_ms": 700, "clear_every_ms": 500,
    "compact_every_ms": 700,
}  # fmt: skip
NO_FETCH = (TrustSearch._link_earlier, "if not self._lacks_earlier:", "if True:")

PLANTED_IN_CATCHING_UP = (
    Planted("revoked_epoch_kept", "With a newer trust.file, an epoch of revoked keys stays.", [
        (high_water_marks.has_fallen, "mark is None or _is_signed(mark, trust)", "True"),
    ], "C3", FALL_BACK),
    Planted("revoked_mark_kept", "With a newer trust.file, a sidecar keeps such a mark.", [
        (FollowerState._catch_up, "fallen=fallen", "fallen=False"),
    ], "C3", FALL_BACK, 1),
    Planted("revoked_epoch_signed", "With a newer trust.file, an authority names such an epoch.", [
        (IssuerState.__init__, "fallen=has_fallen(", "fallen=False and has_fallen("),
    ], "C3", FALL_BACK),
    Planted("scopes_compared_end_to_end", "A sidecar demands a removal that no step has made.", [
        (epoch_demands.check_removals, "() if was_open else ", ""),
    ], "C4", {**UNTIDY, "rescope_rate": 1.0, "advance_every_ms": 400}, 2),
    Planted("stored_documents_dropped", "With a newer trust.file, an authority drops the others.", [
        (IssuerState.__init__, "[] if stored is None", "[] if stored is None or self.dirty"),
        NO_FETCH,
    ], "C1", RESTARTED_PEERS),
    Planted("earlier_documents_not_fetched", "An empty state folder gets no earlier documents.", [
        NO_FETCH,
    ], "C1", {**RESTARTED_PEERS, "empty_state_rate": 1.0}),
    Planted("missed_epochs_not_written", "A command writes only the newest epoch to a region.", [
        (missing_links.find_missing_links, "in links.epochs if", "in links.epochs[-1:] if"),
    ], "C2", {**REGIONS, "advance_every_ms": 700}),
    Planted("missed_documents_not_written", "A command writes only the newest trust document.", [
        (missing_links.find_missing_links, "in links.trusts if", "in links.trusts[-1:] if"),
    ], "C2", {**REGIONS, "rotate_every_ms": 1200, "rotated": "root"}, 2),
    Planted("missed_halts_not_written", "No command brings a region the halts that it lacks.", [
        (missing_links.find_missing_links, "if order.sha256 in active]", "if False]"),
    ], "C2", {**REGIONS, "halt_every_ms": 1000}),
    # The simulation once found this bug.
    Planted("missed_drills_not_written", "A region lacks a drill that the floor counts.", [
        (missing_links.find_missing_links, "if order.sha256 not in active]",
         "if order.sha256 not in active and not order.body.is_drill]"),
    ], "C1", {**REGIONS, "drill_every_ms": 700, "rotate_every_ms": 1200, "rotated": "root"}),
    Planted("earlier_keys_not_read", "With a newer trust.file, orders of retired keys are lost.", [
        (EarlierKeys.keys_to_read, "if version else", "if False else"),
    ], "C1", {**NEWER_FILES, "rotated": "halt", "halt_every_ms": 700, "scoped_rate": 1.0}, 7),
    Planted("compaction_ends_all_halts", "A compaction also lists the halts in force.", [
        (compaction.plan, "halts = [*before.halts,",
         "halts = [*before.halts, *(one.body.halt_id for one in valid.active),"),
    ], "C2", {**COMPACTIONS, "clear_every_ms": 0, "drill_every_ms": 1000}),
    Planted("compaction_forgets_the_one_before", "A stored halt outlives its compacted clear.", [
        (compaction.plan, "halts = [*before.halts, ", "halts = ["),
    ], "C1", COMPACTIONS, 4),
)  # fmt: skip
