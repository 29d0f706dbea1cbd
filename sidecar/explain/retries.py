"""The reason codes for which the situation decides whether a retry can help, in words.

`core/decision/explanation.py` and `gate/proxy/upstream/failures.py` make that decision.
"""

from collections.abc import Mapping

from sidecar.core.reason import Reason

_BY_CAUSE = "Not if the cause needs an operator, such as an expired epoch or an invalid policy."

RETRY_NOTES: Mapping[Reason, str] = {
    Reason.UPSTREAM_INVALID: "Only if the upstream closed the connection. An invalid response "
    "would be computed and refused again.",
    Reason.UPSTREAM_TIMEOUT: "Only for GET and HEAD without a body. The service may still be "
    "working on any other request, and a retry would add the same work.",
    Reason.NOT_SYNCED: _BY_CAUSE,
    Reason.LEASE_EXPIRED: _BY_CAUSE,
    Reason.EPOCH_SUPERSEDED: _BY_CAUSE,
    Reason.ROUTE_UNKNOWN: "Yes for a running request that was cut because its route now leads to "
    "another upstream.",
    Reason.THRESHOLD_NOT_MET: "Yes as the cause of a lapsed lease, because a missing authority can "
    "return.",
    Reason.KEY_REVOKED: "Yes after a new trust document has ended the lease, unless the next beats "
    "have a refused key too.",
    Reason.AUDIT_UNWRITABLE: "Only while the disk is full. After other errors, the sidecar needs a "
    "restart.",
    Reason.ROLLBACK: "Yes as the cause of a lapsed lease, because the next beat repairs the peers.",
    Reason.INTERNAL_ERROR: "Not if the evaluation of the policy failed for this request.",
}
