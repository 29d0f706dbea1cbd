"""Planted bugs in order checks, short beats, and reports that are written only when due."""

from sidecar.core.follower.delivery.report_schedule import ReportSchedule
from sidecar.core.follower.reading.beat_forms import BeatForms
from sidecar.core.follower.reading.order_counts import OrderCounts
from sidecar.core.follower.reading.peer_reads import PeerReads
from sidecar.core.follower.reply_verifier import ReplyVerifier
from sidecar.core.follower.reports import Reporter
from sidecar.core.issuer.instances.member import Member
from sidecar.core.issuer.reading.fleet_reader import FleetReader
from sidecar.core.objects import short_beat
from tests.system.simulation.planted import Planted

# Rounds follow the beats, with three order checks in between.
STEADY = {
    "accounts": "service", "ttl_ms": 4000, "interval_ms": 500, "poll_ms": 125, "timeout_ms": 60,
    "delay_ms": 1.0, "faults_ms": 4000, "calm_ms": 1000,
}  # fmt: skip
ORDERS = {**STEADY, "halt_every_ms": 900, "scoped_rate": 1.0, "few_copies": True}
FALSE_SHORT_BEATS = {**STEADY, "liars": 3, "lie": "short-beats", "faults_ms": 12_000}
ROWS = {**STEADY, "calm_ms": 10_000}  # rows are checked after two ttl without a fault
LONG = {**STEADY, "poll_ms": 250, "faults_ms": 36_000}

PLANTED_IN_ROUNDS = (
    Planted("no_order_checks", "A sidecar reads orders only in its rounds.", [
        (PeerReads.check_orders, "for peer in self._peers", "for peer in ()"),
    ], "O1", ORDERS),
    Planted("check_asks_one_peer", "An order check asks too few peers.", [
        (PeerReads.check_orders, "for peer in self._peers", "for peer in self._peers[:1]"),
    ], "O1", ORDERS, 7),
    Planted("number_kept", "A number of orders is compared with one from another connection.", [
        (OrderCounts.is_unchanged, "self._counts.get(event.peer) == (event.connection, count)",
         "self._counts.get(event.peer, (0, -1))[1] == count"),
    ], "O1", {**ORDERS, "order_loss_rate": 1.0}),
    Planted("refusal_means_no_change", "A peer that tells no number has no new orders.", [
        (OrderCounts.is_unchanged, "self._refused_on[event.peer] = event.connection",
         "return True"),
    ], "O1", {**ORDERS, "accounts": "first"}),
    Planted("short_beat_not_verified", "The signature of a short beat is not checked.", [
        (ReplyVerifier.open_short_beat, "opened = self._beats.get(raw)",
         "from hashlib import sha256\n"
         "    digest = sha256(sealed.unverified_payload).hexdigest()\n"
         "    opened = self._beats[raw] = Beat(digest, body, sealed)"),
    ], "I4", FALSE_SHORT_BEATS, 6),
    Planted("other_envelope_rebuilt", "A short beat becomes an envelope with other bytes.", [
        (BeatForms.complete, "beat, last.raw = found",
         "last.raw = found[1] + b' '; beat = self._verifier._beats[last.raw] = found[0]"),
    ], "B1", STEADY),
    Planted("short_beat_of_other_content", "An authority puts a wrong field into short beats.", [
        (short_beat.encode, "fleet.diverged", "fleet.size"),
    ], "B2", STEADY),
    Planted("whole_beat_never_read_again", "A short beat that was left behind hides whole ones.", [
        (BeatForms.keys_to_read, "is_steady and last.has_short", "last.has_short"),
        (BeatForms.complete, " or found[0].seq <= last.seq", ""),
    ], "L1", {**STEADY, "downgrade_every_ms": 4000, "calm_ms": 4000}, 8),
    Planted("changes_wait_for_the_next_report", "New orders and epochs make no report due.", [
        (ReportSchedule.is_due, " or summary.major != last.major", ""),
        (ReportSchedule.is_due, "_has_minor_change(summary, last) and", "False and"),
    ], "F2", {**ROWS, "halt_every_ms": 1500, "scoped_rate": 1.0}, 3),
    Planted("no_regular_report", "Without a change, no report is ever due.", [
        (ReportSchedule.is_due, " or now_ms >= self._next_ms", ""),
    ], "F3", LONG),
    Planted("no_entry_without_a_report", "A round without a report writes the old nonce again.", [
        (Reporter.make_report,
         "writer.set_entry(fleet_leaves.encode_entry(latest.sha256, entry_nonce))", "pass"),
    ], "F2", ROWS),
    Planted("nonces_are_no_sign_of_life", "A pod is silent unless it has a new report.", [
        (Member.alive_at, "max(self.seen_at, self.life.changed_at)", "self.seen_at"),
    ], "F2", ROWS),
    Planted("evicted_report_not_repeated", "A report that the peers have evicted stays lost.", [
        (Reporter._note_lack, "self.writer.repeat_report()", "pass"),
    ], "F1", {**STEADY, "evict_every_ms": 100, "authority_crash_every_ms": 1000,
              "calm_ms": 10_000}),
    Planted("nonces_always_from_one_peer", "An authority reads all nonces from the first peer.", [
        (FleetReader._begin_nonces, "rotated(peers, after)", "peers"),
    ], "P3", {"accounts": "service", "freshness": "nonce", "hostile": "false",
              "hostile_every_ms": 500, "accomplice": True, "faults_ms": 3000}),
)  # fmt: skip
