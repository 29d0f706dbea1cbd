"""The results of the eight validations, as far as a report tells them."""

from sidecar.console.health.census import Entry
from sidecar.core.reason import Reason

NAMES = (
    "Synchronization", "Policy", "Routing", "Runtime integrity", "Telemetry", "Signatures",
    "Audit log", "Consistency of the fleet",
)  # fmt: skip
HOLDS, FAILS, NOT_KNOWN = "+", "-", "?"
_NUMBERS = range(1, len(NAMES) + 1)


def results(entry: Entry) -> str:
    """Return one character for each validation; see `core/decision/validations.py`."""
    if entry.kind in ("unknown", "ended"):
        return NOT_KNOWN * len(NAMES)
    body = entry.instance.body
    if entry.kind == "serving" and not entry.instance.reasons:
        return HOLDS * len(NAMES)
    failing = {int(code[2]) for code in entry.instance.reasons}
    # These three also fail if there is nothing to validate, for which a report names no reason.
    needed = (
        (Reason.NOT_SYNCED, body.lease_ms_left), (Reason.POLICY_MISSING, body.policy_sha256),
        (Reason.ROUTE_DIGEST_MISMATCH, body.routes_sha256),
    )  # fmt: skip
    failing.update(reason.validation for reason, value in needed if not value)
    return "".join(FAILS if number in failing else HOLDS for number in _NUMBERS)
