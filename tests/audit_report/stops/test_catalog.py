"""Join halts and conflicts with their clears."""

from sidecar.audit_report.stops.catalog import Catalog
from sidecar.core.objects.halt import NO_HALTS
from tests.support import builders
from tests.support.orders import compacted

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


def test_a_compaction_is_no_stop_and_ends_a_halt_only_if_its_clear_is_void():
    for is_void in (False, True):
        catalog, compaction = Catalog(), compacted(NO_HALTS.union([HALT, CLEAR]))
        catalog.add_signed(HALT, None)
        catalog.add_signed(CLEAR, None, is_void=is_void)
        catalog.add_signed(compaction, None)
        (stop,) = catalog.all_stops()
        valid = [clear.sha256 for clear in stop.clears.values() if not clear.is_void]
        assert valid == [(compaction if is_void else CLEAR).sha256]
