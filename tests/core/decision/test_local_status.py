"""The details of a status are read only for a report."""

from sidecar.core.decision.local_status import LocalStatus
from sidecar.core.objects.report import AuditHead


def test_details_are_added_to_the_counters_of_a_status() -> None:
    head = AuditHead(origin="log", size=1, root="0" * 64)
    status = LocalStatus({"evidence": 1}, details=lambda: ({"ok": 2}, head))
    assert status.read_details() == ({"evidence": 1, "ok": 2}, head)
    assert LocalStatus({"ok": 3}).read_details() == ({"ok": 3}, None)
