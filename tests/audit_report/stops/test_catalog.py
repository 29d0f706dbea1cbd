"""Join halts and conflicts with their clears."""

from sidecar.audit_report.stops.catalog import Catalog
from tests import builders

TRUST = builders.make_trust()
HALT = builders.make_order(TRUST)
CLEAR = builders.make_order(TRUST, clears=HALT.body.halt_id)


def test_a_clear_of_a_halt_does_not_end_a_quarantine_with_the_same_id():
    catalog = Catalog()
    catalog.add_signed(CLEAR, None)
    catalog.add_signed(HALT, None)
    catalog.add_conflict(HALT.body.halt_id, "chat", builders.NOW + 1)
    stops = [(stop.kind, len(stop.clears)) for stop in catalog.all_stops()]
    assert stops == [("halt", 1), ("quarantine", 0)]
