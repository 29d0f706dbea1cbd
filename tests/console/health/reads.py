"""Reads of the peers with made-up reports, at times that a test chooses."""

from sidecar.console.health import census
from sidecar.console.health.monitor import Observation
from sidecar.console.health.reading import Reading, Replies
from sidecar.console.health.sightings import Tracker
from sidecar.core.issuer.fleet import INSTANCES_MAX, KEEP_MIN_MS, Fleet
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Mark
from tests.core.issuer.fleet_updates import update
from tests.support import builders
from tests.support.builders import NOW, now

SERVING = {
    "state": "running", "lease_ms_left": 3000, "epoch": Mark(seq=1, sha256="e" * 64),
    "policy_sha256": "a" * 64, "routes_sha256": "b" * 64,
}  # fmt: skip


def report(number, at_ms, **changes):
    """Return a report that a serving sidecar has signed at this time."""
    fields = {**SERVING, "seq": 1 + at_ms, "sent_at": NOW + at_ms, **changes}
    return builders.report_bytes(number, **fields)


def closed(*reasons):
    return {"state": "contained", "reasons": reasons, "lease_ms_left": 0}


class Reads:
    """Begins with an unverified read at time 0, as the console does."""

    def __init__(self, *first):
        self.reading = Reading(Replies(now(), {"p1": first}, {"p2": "down"}))
        self.fleet = Fleet(builders.DOMAIN, KEEP_MIN_MS, 2 * INSTANCES_MAX)
        self.tracker = Tracker()
        self.observation = None

    def read(self, at_ms, *reports, second_peer=()):
        """Return the entries after a read of these reports."""
        replies = Replies(now(at_ms), {"p1": reports, "p2": second_peer}, {})
        update(self.fleet, replies.by_peer.values(), replies.sent)
        instances = self.reading.add(replies, self.fleet.members)
        sightings = self.tracker.add(instances, replies.sent, self.reading.pause_ms)
        self.observation = Observation(replies.sent, sightings)
        return self.entries(at_ms)

    def entries(self, at_ms, orders=NO_HALTS, halted_at_ms=0):
        """Return the entries of the last read at a later time."""
        seen_at = now(halted_at_ms).boot
        return census.list_entries(self.observation, orders, lambda _: seen_at, now(at_ms).boot)


def kinds(entries):
    return [entry.kind for entry in entries]


def fleet_of(*changes):
    """Return the entries of sidecars that differ from a serving one in these fields."""
    return Reads().read(300, *(report(n, 300, **one) for n, one in enumerate(changes, start=1)))
