"""Audit records in canonical bytes: decisions, their outcomes, and changes of state.

Rules:

* A record is one line of canonical JSON. `prev` is the SHA-256 of the previous record (64 zeros in
  the first one), and `seq` is the index of the record in the log, from 0. The same bytes are the
  leaf of the Merkle tree.
* A decision names everything that it was based on: epoch, beat, policy, trust document, and the
  remaining time of the lease. The hash covers all of it.
* Each request has exactly one end on record: its `deny` decision, or the one `outcome` that follows
  its `permit`.
* `parent_id` is the ID of the parent decision, if policy or profile require one and the token of
  the request was valid. A `deny` may contain the ID of a parent decision that was a denial or too
  old.
* A record never contains bodies or query strings. Of the headers it contains only the trace ID, and
  those that the signed policy lists (`core/rules/audit_policy.py`) or uses in an annotation.
  `subject_h` and `tenant_h` are keyed digests, if the policy requires them. `req_h` is reserved.
  `resp_h` counts the bytes of a WebSocket, or has the status of a gRPC call, because older releases
  read no record with a new field.
* Optional fields are omitted if they are not used. Records without a new field therefore have the
  same bytes as before the field existed.
* The fields are in alphabetical order, so that the fast encoder writes the canonical form. A
  property test compares the two encoders.
"""

from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.core import canonical
from sidecar.core.canonical import Count, FieldName, Integer, Name, Sha256, Strict
from sidecar.core.grpc_code import GrpcCode
from sidecar.core.reason import ProtocolError, Reason

VERSION = 1
MAX_BYTES = 60_000  # bytes; below the 65,535 of a C2SP entry bundle
PATH_MAX_BYTES = 512  # longer paths are truncated in the record; the request is not changed
FIRST_PREV = "0" * 64
AUTHZ_ANNOTATION = "ext-authz"  # marks a decision that another proxy asked for, and says how
MIRROR_ANNOTATION = "mirror"  # the request was a copy, so the decision affected no client
MODEL_ANNOTATION = "requested-model"  # the models that the request asked for, joined by commas
SERVED_MODEL_ANNOTATION = "served-model"  # their names in the route table, if these are others
TOOL_ANNOTATION = "requested-tool"  # the tools that the request calls, joined by commas
RPC_METHOD_ANNOTATION = "rpc-method"  # its JSON-RPC methods, joined by commas
CALLER_ANNOTATION = "verified-caller"  # the name that the client's certificate has proved
CALLER_WITHHELD = "(not recorded)"  # its value if the policy keeps the name out of records
RUNS_ANNOTATION = "runs"  # `runs` of the rule that has permitted the request
WEBSOCKET_ANNOTATION = "websocket-handshake"  # the request asked the sidecar for a WebSocket
GRPC_ANNOTATION = "grpc-call"  # the request was a gRPC call, and its path is the method
TEST_ANNOTATION = "test-request"  # the client says that the request is a test, and of which tool
# What went wrong with a request, besides the reason code: see `core/decision/problem_records.py`.
CAUSE_ANNOTATION = "denial-cause"
PROBLEM_ANNOTATION = "denial-problem"
RETRYABLE_ANNOTATION = "denial-retryable"
ADDRESS_ANNOTATION = "upstream-address"
PROBLEM_ANNOTATIONS = (
    CAUSE_ANNOTATION,
    PROBLEM_ANNOTATION,
    RETRYABLE_ANNOTATION,
    ADDRESS_ANNOTATION,
)
# The `resp_h` in the outcome of a gRPC call.
GRPC_STATUS_TEXTS = {code: f"grpc_status={code.value}" for code in GrpcCode}
_GRPC_CODES = {text: code for code, text in GRPC_STATUS_TEXTS.items()}

BootId = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{16}\Z")]  # 8 random bytes per process
OutcomeKind = Literal["permit", "abort", "error", "late"]
RolloutVariant = Literal["within", "otherwise"]  # whether an instance is in the percentage
Code = Annotated[str, msgspec.Meta(pattern=r"\AEG[0-9]{3}\Z")]


class EpochRef(Strict, frozen=True):
    """The epoch in force at the time of the decision."""

    seq: Count
    sha: Sha256


class BeatRef(Strict, frozen=True):
    """The beat that the lease was based on."""

    issuer: Sha256
    seq: Count
    sha: Sha256


class DecisionRecord(Strict, frozen=True, kw_only=True):
    """The decision about one request. It is written before the decision takes effect.

    A permit has a reason if the request was forwarded only because the epoch or the policy is in
    observe mode. Without this mode, the request would have been denied for this reason. `ts` is in
    milliseconds since 1970.

    Attributes:
        annotations: Values that the policy computes, by name.
        clause: Name of the condition or validation in the policy that denied the request or caused
            an error.
        rollout: Variant of the policy that this instance used, if the policy has a rollout.
    """

    annotations: dict[Name, str] | UnsetType = UNSET
    beat: BeatRef | None
    boot: BootId
    clause: Name | UnsetType = UNSET
    decision: Literal["permit", "deny"]
    decision_id: str
    epoch: EpochRef | None
    headers: dict[FieldName, str] | UnsetType = UNSET
    inst: str
    lease_ms_left: Integer | None
    method: str
    parent_id: str | None
    path: str
    policy_sha: Sha256 | None
    prev: Sha256
    reason: Code | None
    req_h: str | None
    rollout: RolloutVariant | UnsetType = UNSET
    route: str | None
    rule: str | None
    seq: Count
    subject_h: str | None
    tenant_h: str | UnsetType = UNSET
    trace_id: str | None
    trust_v: Integer | None
    ts: Count
    type: Literal["decision"]
    upstream: str | None
    v: Literal[1]

    @property
    def is_observed(self) -> bool:
        """Whether the request was let through only because of observe mode."""
        return self.decision == "permit" and self.reason is not None


class OutcomeRecord(Strict, frozen=True):
    """The outcome of a permitted request.

    Each permit has exactly one, with the same `decision_id`.

    The outcome is `permit` if the response was relayed completely. It is `abort` if the gate or the
    client ended the exchange, or if it never started. It is `error` if the upstream or the sidecar
    failed. It is `late` if the process was paused and wrote to the upstream after the lease had
    ended. In that case the upstream connection was closed and nothing was relayed.

    If another proxy carries the request (`listen.authz`), the outcome `permit` has the status 0 and
    says only that the proxy got the permit. `late` says that the proxy may have got it too late.

    Attributes:
        dur_us: Time from the decision to the end of the request, in microseconds.
        reason: Reason for the outcome; null if the response was relayed completely or the client
            left.
        resp_h: For a WebSocket, the bytes that each side has sent. For a gRPC call, the status
            that the client received, if any. Otherwise null.
        sent: Whether any part of the request was written to the upstream, or another proxy got the
            permit.
        status: HTTP status that the client received; 0 if it received none.
    """

    boot: BootId
    decision_id: str
    dur_us: Count
    inst: str
    outcome: OutcomeKind
    prev: Sha256
    reason: Code | None
    resp_h: str | None
    sent: bool
    seq: Count
    status: Count
    ts: Count
    type: Literal["outcome"]
    v: Literal[1]

    @property
    def is_delegated(self) -> bool:
        """Whether another proxy got the permit, so that status and duration are unknown."""
        return self.outcome == "permit" and not self.status

    @property
    def grpc_code(self) -> GrpcCode | None:
        """The status of a gRPC call, whose HTTP status is 200 even if it has failed."""
        return _GRPC_CODES.get(self.resp_h or "")


StateType = Literal[
    "start",
    "stop",
    "transition",
    "sync",
    "lifecycle",
    "trust",
    "epoch",
    "beat",
    "halt",
    "clear",
    "conflict",
    "recovered",
    "gap",
    "runtime",
    "prune",
]


class StateChangeRecord(Strict, frozen=True):
    """A record of any other event. `detail` describes the change."""

    boot: BootId
    detail: dict[str, object]  # Json; msgspec cannot resolve the recursive alias
    inst: str
    prev: Sha256
    seq: Count
    ts: Count
    type: StateType
    v: Literal[1]


Record = DecisionRecord | OutcomeRecord | StateChangeRecord


_DECISION = msgspec.json.Decoder(DecisionRecord)
_OUTCOME = msgspec.json.Decoder(OutcomeRecord)
_OUTCOME_END = b'"type":"outcome","v":1}'
_ENCODER = msgspec.json.Encoder(order="deterministic")


def decision_id(boot: str, seq: int) -> str:
    """Return the ID of a decision: the boot ID and the index of its record.

    The record can therefore be found without a search.
    """
    return f"{boot}-{seq}"


def check_names(boot_id: str, instance: str) -> None:
    """Check that records with this boot ID and this instance name can be read back.

    Raises:
        ProtocolError: One of them is not valid in a record.
    """
    sample = OutcomeRecord(
        boot=boot_id,
        decision_id="",
        dur_us=0,
        inst=instance,
        outcome="permit",
        prev=FIRST_PREV,
        reason=None,
        resp_h=None,
        sent=False,
        seq=0,
        status=0,
        ts=0,
        type="outcome",
        v=1,
    )
    parse(canonical.dump(sample))


def parse(line: bytes) -> Record:
    """Parse one record from untrusted bytes, without its newline.

    Raises:
        ProtocolError: NONCANONICAL, OVERSIZE or TYPE_CONFUSION.
    """
    if len(line) <= MAX_BYTES and (common := _parse_common(line)) is not None:
        return common
    return parse_any(line)


def _parse_common(line: bytes) -> DecisionRecord | OutcomeRecord | None:
    """Parse a decision or an outcome, or return None for any other input.

    The line is accepted if encoding the parsed record returns the same bytes: the fields are in
    alphabetical order, and their types permit only values with a canonical form. The result is the
    same as that of `parse_any`, in less than half of the time.
    """
    decoder = _OUTCOME if line.endswith(_OUTCOME_END) else _DECISION
    try:
        parsed = decoder.decode(line)
        return parsed if _ENCODER.encode(parsed) == line else None
    except (ValueError, RecursionError):
        return None


def parse_any(line: bytes) -> Record:
    """Parse a record of any kind, and report the exact problem of an invalid one.

    Raises:
        ProtocolError: NONCANONICAL, OVERSIZE or TYPE_CONFUSION.
    """
    value = canonical.parse(line, MAX_BYTES)
    if not isinstance(value, dict):
        raise ProtocolError(Reason.TYPE_CONFUSION, "a record must be a JSON object")
    if value.get("type") == "decision":
        return canonical.convert(value, DecisionRecord)
    if value.get("type") == "outcome":
        return canonical.convert(value, OutcomeRecord)
    return canonical.convert(value, StateChangeRecord)
