"""The reason codes of all denials.

A reason has the same code in response headers, metrics, audit records, log lines and commands. The
first digit of the code groups the reasons: 1 to 8 are the eight validations in
`core/decision/validations.py`, 9 is control, and 0 is the HTTP exchange itself, where the client or
the upstream is at fault.

The columns are code, slug, title, HTTP status of the sidecar's own response, and whether a client
can retry the same request. `explain/advice.yaml` has a longer text for each code.
"""

from enum import Enum


class Reason(Enum):
    """The reason for a denied request, a rejected object or a hold."""

    # fmt: off
    # 0: the HTTP exchange. The client or the upstream is at fault.
    REQUEST_MALFORMED = ("EG001", "request-malformed", "Request is malformed", 400, False)
    REQUEST_TARGET_TOO_LONG = ("EG002", "target-too-long", "Request target is too long", 414, False)
    REQUEST_HEAD_TOO_LARGE = ("EG003", "head-too-large", "Request head is too large", 431, False)
    REQUEST_BODY_TOO_LARGE = ("EG004", "body-too-large", "Request body is too large", 413, False)
    REQUEST_TIMEOUT = ("EG005", "request-timeout", "Request took too long to arrive", 408, True)
    METHOD_NOT_ALLOWED = ("EG006", "method-not-allowed", "Method is not allowed", 405, False)
    METHOD_UNKNOWN = ("EG007", "method-unknown", "Method is not implemented", 501, False)
    VERSION_UNSUPPORTED = (
        "EG008", "version-unsupported", "HTTP version is not supported", 505, False)
    CODING_UNSUPPORTED = (
        "EG009", "coding-unsupported", "Transfer coding is not supported", 501, False)
    EXPECTATION_UNSUPPORTED = (
        "EG010", "expectation-unsupported", "Expectation is not supported", 417, False)
    UPGRADE_UNSUPPORTED = ("EG011", "upgrade-unsupported", "Upgrade is not supported", 501, False)
    CONNECTION_LIMIT = ("EG012", "connection-limit", "Too many connections", 503, True)
    ANSWER_UNREAD = ("EG013", "answer-unread", "Client does not read the response", 408, False)
    CERTIFICATE_ENDED = (
        "EG014", "certificate-ended", "Client certificate is no longer trusted", 403, False)
    UPSTREAM_UNREACHABLE = ("EG020", "upstream-unreachable", "Upstream is unreachable", 502, True)
    UPSTREAM_INVALID = ("EG021", "upstream-invalid", "Upstream sent an invalid response", 502, True)
    UPSTREAM_TIMEOUT = ("EG022", "upstream-timeout", "Upstream did not respond in time", 504, True)

    # 1: runtime synchronization continuity.
    NOT_SYNCED = ("EG101", "not-synced", "No epoch has been verified yet", 503, True)
    LEASE_EXPIRED = ("EG102", "lease-expired", "Lease has expired", 503, True)
    BEAT_STALE = ("EG103", "beat-stale", "Beat is too old", 503, True)
    BEAT_FROM_FUTURE = ("EG104", "beat-from-future", "Beat is dated in the future", 503, True)
    CLOCK_STEP = ("EG105", "clock-step", "Wall clock jumped", 503, True)
    CLOCK_REGRESSION = ("EG106", "clock-regression", "Wall clock was set back", 503, True)
    SUSPEND_GAP = ("EG107", "suspend-gap", "Process was paused", 503, True)
    NONCE_MISSING = ("EG108", "nonce-missing", "No beat covers this sidecar", 503, True)
    EPOCH_EXPIRED = ("EG109", "epoch-expired", "Epoch has expired", 503, False)
    EPOCH_NOT_YET_VALID = ("EG110", "epoch-not-yet-valid", "Epoch is not valid yet", 503, True)

    # 2: governance policy coordination.
    POLICY_MISSING = ("EG201", "policy-missing", "Policy is missing", 503, True)
    POLICY_DIGEST_MISMATCH = (
        "EG202", "policy-digest-mismatch", "Policy has the wrong digest", 503, False)
    POLICY_INVALID = ("EG203", "policy-invalid", "Policy is invalid", 503, False)
    POLICY_DENY = ("EG204", "policy-deny", "Policy does not permit this request", 403, False)
    PROFILE_UNSUPPORTED = (
        "EG205", "profile-unsupported", "Requirement of the epoch is not met", 503, False)
    EPOCH_SUPERSEDED = ("EG206", "epoch-superseded", "Epoch has been superseded", 503, True)
    PARENT_DENIED = ("EG207", "parent-denied", "Parent decision is not accepted", 403, False)

    # 3: execution routing consistency.
    ROUTE_DIGEST_MISMATCH = (
        "EG301", "route-digest-mismatch", "Route table has the wrong digest", 503, False)
    ROUTE_UNKNOWN = ("EG302", "route-unknown", "No route for this request", 403, False)
    UPSTREAM_MISMATCH = (
        "EG303", "upstream-mismatch", "Route leads to another upstream", 403, False)
    REGION_NOT_AUTHORIZED = (
        "EG304", "region-not-authorized", "Epoch does not include this region", 503, False)
    SERVICE_NOT_AUTHORIZED = (
        "EG305", "service-not-authorized", "Epoch does not include this service", 503, False)
    NOT_REDIRECTED = ("EG306", "not-redirected", "Connection was not redirected", 403, False)

    # 4: runtime integrity verification.
    CODE_DIGEST_MISMATCH = ("EG401", "code-digest-mismatch", "Code is not approved", 503, False)
    CONFIG_DIGEST_MISMATCH = (
        "EG402", "config-digest-mismatch", "Configuration is not approved", 503, False)
    MODEL_DIGEST_MISMATCH = (
        "EG403", "model-digest-mismatch", "Model or file is not approved", 503, False)
    INTEGRITY_STALE = ("EG404", "integrity-stale", "Integrity was not measured recently", 503, True)
    STATE_CORRUPT = ("EG405", "state-corrupt", "Stored state is corrupt", 503, False)
    STATE_UNWRITABLE = ("EG406", "state-unwritable", "State cannot be stored", 503, True)

    # 5: telemetry synchronization continuity.
    TELEMETRY_UNACKED = ("EG501", "telemetry-unacked", "Reports are not acknowledged", 503, True)
    TELEMETRY_GAP = ("EG502", "telemetry-gap", "An older report was acknowledged", 503, True)
    TELEMETRY_BACKPRESSURE = (
        "EG503", "telemetry-backpressure", "Too few peers accept reports", 503, True)
    REPORT_MISMATCH = ("EG504", "report-mismatch", "Report was made by another process", 503, False)

    # 6: cryptographic synchronization validation.
    SIG_INVALID = ("EG601", "sig-invalid", "Signature is not valid", 503, False)
    THRESHOLD_NOT_MET = ("EG602", "threshold-not-met", "Too few valid signatures", 503, False)
    KEY_UNKNOWN = ("EG603", "key-unknown", "Signing key lacks the required role", 503, False)
    KEY_REVOKED = ("EG604", "key-revoked", "Signing key is revoked or expired", 503, False)
    TRUST_CHAIN_BREAK = (
        "EG605", "trust-chain-break", "Trust document breaks the chain", 503, False)
    TRUST_EXPIRED = ("EG606", "trust-expired", "Trust document has expired", 503, False)
    TRUST_WITHHELD = ("EG607", "trust-withheld", "Newer trust document is missing", 503, True)
    NONCANONICAL = ("EG608", "noncanonical", "Object is not in canonical form", 503, False)
    TYPE_CONFUSION = ("EG609", "type-confusion", "Object has the wrong type", 503, False)
    OVERSIZE = ("EG610", "oversize", "Object is larger than its limit", 503, False)
    NONCE_PROOF_INVALID = (
        "EG611", "nonce-proof-invalid", "Proof of the report is not valid", 503, False)

    # 7: immutable audit synchronization.
    AUDIT_CHAIN_BREAK = ("EG701", "audit-chain-break", "Audit log is damaged", 503, False)
    AUDIT_UNWRITABLE = ("EG702", "audit-unwritable", "Audit log cannot be written", 503, True)
    AUDIT_BACKPRESSURE = ("EG703", "audit-backpressure", "Audit log is falling behind", 503, True)
    CHECKPOINT_STALE = ("EG704", "checkpoint-stale", "Audit checkpoint is overdue", 503, True)
    CHECKPOINT_UNACKED = (
        "EG705", "checkpoint-unacked", "Audit cosignatures are overdue", 503, True)
    AUDIT_INCONSISTENT = ("EG706", "audit-inconsistent", "Audit log was rewritten", 503, False)
    AUDIT_TRUNCATED = ("EG707", "audit-truncated", "Audit log lost records", 503, False)
    AUDIT_BUDGET_FULL = (
        "EG708", "audit-budget-full", "Audit log has used up its disk budget", 503, True)

    # 8: distributed runtime consistency.
    QUORUM_LOST = ("EG801", "quorum-lost", "Too few peers agree", 503, True)
    ROLLBACK = ("EG802", "rollback", "Peer serves an older state", 503, False)
    EQUIVOCATION = ("EG803", "equivocation", "Signed objects contradict each other", 503, False)
    EPOCH_CHAIN_BREAK = ("EG804", "epoch-chain-break", "Epoch breaks the chain", 503, False)
    PEER_DIVERGENCE = ("EG805", "peer-divergence", "Peers serve different epochs", 503, True)
    FAST_FORWARD = ("EG806", "fast-forward", "Number is too far ahead", 503, False)
    FLEET_DIVERGENCE = ("EG807", "fleet-divergence", "Too many sidecars differ", 503, True)
    AUTHORITY_CONFLICT = (
        "EG808", "authority-conflict", "Authorities contradict each other", 503, False)

    # 9: control.
    HALT_GLOBAL = ("EG901", "halt-global", "A signed halt is in force", 503, False)
    HALT_SCOPED = ("EG902", "halt-scoped", "A signed partial halt is in force", 503, False)
    QUARANTINED = ("EG903", "quarantined", "Quarantined because of a conflict", 503, False)
    DRAINING = ("EG904", "draining", "Sidecar is shutting down", 503, True)
    STARTING = ("EG905", "starting", "Sidecar is starting", 503, True)
    INTERNAL_ERROR = ("EG906", "internal-error", "Internal error", 503, True)
    HALT_WITHHELD = ("EG907", "halt-withheld", "A signed halt or clear is missing", 503, True)
    MIRROR_ONLY = ("EG908", "mirror-only", "A mirror forwards no requests", 503, False)

    # fmt: on

    def __init__(self, code: str, slug: str, title: str, status: int, retryable: bool) -> None:  # noqa: FBT001
        self.code = code
        self.slug = slug
        self.title = title
        self.status = status
        self.retryable = retryable

    @property
    def validation(self) -> int:
        """The first digit of the code: 1 to 8 for a validation, 9 for control, 0 for HTTP."""
        return int(self.code[2])

    @property
    def urn(self) -> str:
        """The problem type of this reason, as in RFC 9457."""
        return f"urn:epochgate:reason:{self.code}"


BY_CODE = {reason.code: reason for reason in Reason}


class ProtocolError(Exception):
    """Input from outside is invalid. `core` raises no other exception for wrong input.

    Attributes:
        reason: The reason code.
        detail: One line for operators; it is never sent to clients.
    """

    def __init__(self, reason: Reason, detail: str) -> None:
        super().__init__(f"{reason.code} {reason.title}: {detail}")
        self.reason = reason
        self.detail = detail
