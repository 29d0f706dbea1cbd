r"""Writes each decision to the audit log before the decision takes effect.

This is the only part of the audit log on the hot path.

* `record_decision` returns the decision ID once the kernel has the record. If the record cannot be
  written, it first places a hold at the gate and then returns None; the request must not be
  forwarded.
* While the disk is full, nothing is permitted. The outcomes of earlier permits wait in memory, in
  their order in the log, and are written once there is room.
* While the log has no space, and beyond their share of the space (`denial_share.py`), denials are
  only counted, and their clients get no decision ID. Each permit has a record of its own.
* The query, bodies and headers are never recorded, except the trace ID, the requested model, and
  the headers that the signed policy lists or turns into annotations. A path is truncated, and its
  non-ASCII bytes are written as `\xNN`, so that a record cannot send control sequences to a
  terminal. Subject and tenant are recorded as keyed digests. The verified name of the caller is
  an annotation, unless the policy says otherwise.
* Each permit gets exactly one outcome, when its exchange has ended.
* Fields that stay the same from request to request are computed once per snapshot. The records
  of a usual permit are written from templates (`templates.py`), with the same bytes.
"""

from base64 import b64encode
from collections.abc import Callable, Mapping
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from sidecar.audit.format.counted_denials import TYPE as COUNT_TYPE
from sidecar.audit.format.counted_denials import DenialCounter
from sidecar.audit.write.annotations import (
    NO_POLICY_FIELDS,
    PolicyFields,
    invocation_names,
    policy_fields,
    with_problem,
)
from sidecar.audit.write.denial_share import DenialShare
from sidecar.audit.write.holds import DISK_FULL, UNWRITABLE, lacks_space
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.templates import DecisionTemplate, OutcomeTemplate
from sidecar.core import canonical
from sidecar.core.canonical import Json
from sidecar.core.decision.gate import Denial, Permit
from sidecar.core.decision.snapshot import CLOSED, Hold, Snapshot
from sidecar.core.instant import NS_PER_MS, NS_PER_US, Now
from sidecar.core.lease.lease import Lease
from sidecar.core.log import record
from sidecar.core.log.merkle import leaf_hash
from sidecar.core.log.record import (
    BeatRef,
    DecisionRecord,
    EpochRef,
    OutcomeKind,
    OutcomeRecord,
    StateChangeRecord,
    StateType,
)
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.request import caller_names
from sidecar.core.request.head import RequestHead, single_value
from sidecar.core.rules import audit_policy, effective_limits
from sidecar.core.rules.routes import Route

METHOD_MAX_BYTES: Final = 32
TRACE_ID_MAX: Final = 64  # characters; a W3C trace ID has 32
TEMPLATES_MAX: Final = 128  # of each kind; records that would need more are encoded in full

# Listed headers, subject digest and tenant digest of a request, for policies that record them.
RequestFields = tuple[dict[str, str] | UnsetType, str | None, str | UnsetType]
NO_REQUEST_FIELDS: Final[RequestFields] = (UNSET, None, UNSET)

# Denials that were counted before one of these records are written before it, so that a reader
# finds them under the halt, the state and the epoch that caused them.
_ENDS_COUNT: Final = frozenset({"epoch", "halt", "transition"})
_MIRROR_MARK: Final = (record.MIRROR_ANNOTATION, "true")

_encode: Final = msgspec.json.Encoder().encode
_path_max: Final = record.PATH_MAX_BYTES


class Recorder:
    """Writes decisions, outcomes and state changes to a journal.

    Args:
        journal: A recovered journal. A journal that was not recovered behaves like one that failed.
        boot_id: 8 random bytes in hex; new for each process.
        instance: Name of this log in records and receipts.
        place_hold: Places a hold at the gate.
        call_soon: Calls a function at the end of the event loop's current iteration.
        digest_key: Key of the digests of subjects and tenants.
        records_model: Whether decisions name the requested model.

    Attributes:
        denials: Counts the denials while the log has no space.
        share: Limits the records of denials, and counts the denials beyond that limit.
        state_bytes: Size of the records that this process has written about no request.

    Raises:
        ProtocolError: the boot ID or the instance name is not valid in a record.
    """

    __slots__ = (
        "_beat",
        "_boot",
        "_call_soon",
        "_decision_templates",
        "_digest_key",
        "_epoch",
        "_instance",
        "_is_write_scheduled",
        "_journal",
        "_lacks_space",
        "_outcome_templates",
        "_place_hold",
        "_policy_sha",
        "_reads_parents",
        "_receipts",
        "_recording",
        "_records_headers",
        "_records_model",
        "_rollout",
        "_snapshot",
        "_trust",
        "denials",
        "share",
        "state_bytes",
    )

    def __init__(
        self,
        journal: Journal,
        boot_id: str,
        instance: str,
        place_hold: Callable[[Hold], None],
        call_soon: Callable[[Callable[[], None]], object],
        digest_key: bytes,
        *,
        records_model: bool = True,
    ) -> None:
        self._journal, self._digest_key, self._records_model = journal, digest_key, records_model
        # decision ID -> leaf hash, until the receipt is sent or the exchange ends
        self._receipts: dict[str, bytes] = {}
        # by HTTP status and gRPC status
        self._outcome_templates: dict[tuple[int, str | None], OutcomeTemplate] = {}
        self._boot = boot_id
        self._instance = instance
        self._place_hold = place_hold
        self._cache_snapshot(CLOSED)
        self._call_soon = call_soon
        self._is_write_scheduled = False
        self.denials = DenialCounter()
        self.share = DenialShare({} if journal.recovery is None else journal.recovery.denial_bytes)
        self.state_bytes = 0
        # Fail now if these values are invalid, not when the journal is read.
        record.check_names(boot_id, instance)

    def record_decision(
        self,
        decision: Permit | Denial,
        head: RequestHead | None,
        trace_id: str | None,
        now: Now,
    ) -> str | None:
        """Write a decision.

        Args:
            decision: The decision of the gate.
            head: The request head, or None if the request could not be parsed.
            trace_id: The W3C trace ID of the request, or None.
            now: The clock readings that the decision was made with.

        Returns:
            The decision ID; None without a record, and then the request must not be forwarded.
        """
        snapshot = decision.snapshot
        if snapshot is not self._snapshot:
            self._cache_snapshot(snapshot)
        if isinstance(decision, Denial) and not self._admit(decision, head, now):
            return None
        decision_id = f"{self._boot}-{self._journal.seq}"  # `record.decision_id`, without the call
        is_denied = isinstance(decision, Denial)
        if isinstance(decision, Permit) and head is not None and self._is_usual(decision):
            line = self._fill_permit(decision, head, trace_id, now)
        else:
            line = _encode(self._decision_record(decision, head, trace_id, now))
        if is_denied and not _is_mirrored(head):
            self.share.add_record(self._journal.segment_number, len(line) + 1)
        if self._recording.receipts:
            self._receipts[decision_id] = leaf_hash(line)
        if self._append(line):
            return decision_id
        self._handle_unwritten(decision_id, line, denied=is_denied)
        return None

    def _decision_record(
        self, decision: Permit | Denial, head: RequestHead | None, trace_id: str | None, now: Now
    ) -> DecisionRecord:
        seq, rule, lease = self._journal.seq, decision.rule, decision.snapshot.lease
        route, reason = _route_and_reason(decision)
        headers, subject, tenant = (
            self._request_fields(head) if self._records_headers and head else NO_REQUEST_FIELDS
        )
        annotations, clause = self._annotations(decision, head)
        if isinstance(decision, Denial):
            annotations = with_problem(annotations, decision, now)
        return DecisionRecord(
            annotations=annotations,
            beat=self._beat,
            boot=self._boot,
            clause=clause,
            decision="deny" if route is None else "permit",
            decision_id=record.decision_id(self._boot, seq),
            epoch=self._epoch,
            headers=headers,
            inst=self._instance,
            lease_ms_left=_lease_ms_left(lease, now),
            method="" if head is None else _printable(head.method, METHOD_MAX_BYTES),
            parent_id=head.parent.decision_id or None if self._reads_parents and head else None,
            path="" if head is None else self._path(head),
            policy_sha=self._policy_sha,
            prev=self._journal.prev,
            reason=None if reason is None else reason.code,
            req_h=None,
            rollout=self._rollout,
            route=None if route is None else route.name,
            rule=None if rule is None else rule.name,
            seq=seq,
            subject_h=subject,
            tenant_h=tenant,
            trace_id=_checked_trace_id(trace_id),
            trust_v=self._trust,
            ts=now.wall,
            type="decision",
            upstream=None if route is None else route.upstream.name,
            v=1,
        )

    def _is_usual(self, permit: Permit) -> bool:
        """Return whether snapshot, route and rule give all fields that a template has fixed."""
        if self._records_headers or self._reads_parents or permit.observed is not None:
            return False
        return permit.verdict is None or permit.verdict.clause is None

    def _fill_permit(
        self, permit: Permit, head: RequestHead, trace_id: str | None, now: Now
    ) -> bytes:
        key = (permit.route.name, None if permit.rule is None else permit.rule.name)
        template = self._decision_templates.get(key)
        if template is None:
            sample = self._decision_record(permit, head, trace_id, now)
            if len(self._decision_templates) < TEMPLATES_MAX:
                self._decision_templates[key] = DecisionTemplate(sample)
            return _encode(sample)
        return template.fill(
            self._annotations(permit, head)[0],
            _lease_ms_left(permit.snapshot.lease, now),
            _printable(head.method, METHOD_MAX_BYTES),
            self._path(head),
            self._journal.prev,
            self._journal.seq,
            trace_id=_checked_trace_id(trace_id),
            ts=now.wall,
        )

    def _path(self, head: RequestHead) -> str:
        return _printable(head.path, _path_max) if self._recording.paths else ""

    def _admit(self, denial: Denial, head: RequestHead | None, now: Now) -> bool:
        """Return whether a denial gets a record. If it does not, count it."""
        code, rule = denial.reason.code, None if denial.rule is None else denial.rule.name
        if self._lacks_space:
            self.denials.add(code, now.wall, rule)
            return False
        return _is_mirrored(head) or self.share.admit(code, rule, now)

    def _annotations(self, decision: Permit | Denial, head: RequestHead | None) -> PolicyFields:
        verdict = decision.verdict
        if head is None:
            return policy_fields(verdict, head=None)
        names = invocation_names(
            decision, head, records_model=self._records_model, reads_path=self._recording.paths
        )
        if head.caller and (caller := caller_names.of_request(head)):
            shown = caller if self._recording.caller == "name" else record.CALLER_WITHHELD
            names += ((record.CALLER_ANNOTATION, shown),)
        if head.is_grpc:
            names += ((record.GRPC_ANNOTATION, "true"),)
        if verdict is None and not head.annotations and not names:
            return NO_POLICY_FIELDS
        return policy_fields(verdict, head, names)

    def _handle_unwritten(self, decision_id: str, line: bytes, *, denied: bool) -> None:
        """Close the gate. A permit without a record is not valid; a denial waits for room."""
        self._receipts.pop(decision_id, None)
        if denied:
            self._defer_until_room(line)
        else:
            self._close_gate()

    @property
    def counted_denials(self) -> int:
        """Return the number of denials of this process that got no record of their own."""
        return self.denials.total + self.share.counter.total

    def record_counted_denials(self, now: Now) -> None:
        """Write the numbers of all denials that were only counted, if there are any."""
        self.record_count(self.share.counter, now)
        self.record_count(self.denials, now)

    def record_count(self, counter: DenialCounter, now: Now) -> None:
        """Write one record for the denials of one counter, if there are any."""
        if (detail := counter.take_detail()) is not None:
            line = self._encode_state_change(COUNT_TYPE, detail, now.wall)
            self.share.add_count(self._journal.segment_number, len(line) + 1, now)
            # After an error, the sequencer or the next record closes the gate. Doing it here would
            # record that change before the one which has ended this count.
            if not self._append(line) and self._journal.is_full:
                self._journal.defer(line)

    def receipt(self, decision_id: str) -> bytes:
        """Return and forget a receipt, with which a client can check that the log has a record.

        Args:
            decision_id: ID of a decision under a policy that grants receipts.

        Returns:
            `name index base64`: the name of the log, the index of the record and its leaf hash.
            Empty if there is no receipt.
        """
        leaf = self._receipts.pop(decision_id, None)
        if leaf is None:
            return b""
        index = decision_id.rpartition("-")[2]
        return f"{self._instance} {index} {b64encode(leaf).decode()}".encode()

    def when_durable(self, then: Callable[[], None]) -> None:
        """Call `then` once all records so far are on the disk; never, if writing them fails."""
        self._journal.when_durable(then)

    def record_outcome(
        self,
        decision_id: str,
        kind: OutcomeKind,
        reason: Reason | None,
        now: Now,
        *,
        dur_ns: int,
        sent: bool,
        status: int,
        traffic: str | None = None,
    ) -> None:
        """Write how a permitted exchange ended. Call it once for each permit.

        The outcomes `late` and those of requests that never reached the upstream are written at
        once, because they prove that the permit had no effect. All others are written at the end of
        the event loop's current iteration, or together with the next decision.

        Args:
            decision_id: ID of the permit.
            kind: How the exchange ended.
            reason: The reason for this end, if there is one.
            now: Both clocks.
            dur_ns: Time from the decision to the end; nanoseconds.
            sent: Whether anything was written to the upstream.
            status: HTTP status that the client received, or 0.
            traffic: For a WebSocket, the bytes that each side has sent; for a gRPC call, its
                status as in `record.GRPC_STATUS_TEXTS`.
        """
        journal, dur_us = self._journal, dur_ns // NS_PER_US
        if self._receipts:
            self._receipts.pop(decision_id, None)
        is_usual = kind == "permit" and sent and reason is None
        template = self._outcome_templates.get((status, traffic)) if is_usual else None
        if template is not None:
            line = template.fill(decision_id, dur_us, journal.prev, journal.seq, now.wall)
        else:
            outcome = OutcomeRecord(
                boot=self._boot,
                decision_id=decision_id,
                dur_us=dur_us,
                inst=self._instance,
                outcome=kind,
                prev=journal.prev,
                reason=None if reason is None else reason.code,
                resp_h=traffic,
                sent=sent,
                seq=journal.seq,
                status=status,
                ts=now.wall,
                type="outcome",
                v=1,
            )
            line = _encode(outcome)
            recurs = traffic is None or outcome.grpc_code is not None  # unlike counts of bytes
            if is_usual and recurs and len(self._outcome_templates) < TEMPLATES_MAX:
                self._outcome_templates[status, traffic] = OutcomeTemplate(outcome)
        if kind == "late" or not sent:
            if not self._append(line):
                self._defer_until_room(line)
        else:
            self._defer_outcome(line)

    def record_state_change(self, type: StateType, detail: Mapping[str, Json], now: Now) -> bool:  # noqa: A002
        """Write a change of state.

        Args:
            type: Type of the record.
            detail: What changed. The whole record has at most `record.MAX_BYTES` bytes.
            now: Both clocks.

        Returns:
            True if the record was written, or will be once there is room. If False, the gate is
            held.

        Raises:
            ProtocolError: the detail is NONCANONICAL or OVERSIZE and could never be read back.
                Nothing was written.
        """
        if type in _ENDS_COUNT and self.share.has_room_for_count:
            self.record_count(self.share.counter, now)
        line = self._encode_state_change(type, detail, now.wall)
        if len(line) > record.MAX_BYTES:
            raise ProtocolError(Reason.OVERSIZE, f"{type} record of {len(line)} bytes")
        if "decision_id" not in detail:
            self.state_bytes += len(line) + 1
        return self._append(line) or self._defer_until_room(line)

    def _encode_state_change(
        self, kind: StateType, detail: Mapping[str, Json], wall_ms: int
    ) -> bytes:
        return canonical.dump(
            StateChangeRecord(
                boot=self._boot,
                detail=dict(detail),
                inst=self._instance,
                prev=self._journal.prev,
                seq=self._journal.seq,
                ts=wall_ms,
                type=kind,
                v=1,
            )
        )

    def _append(self, line: bytes) -> bool:
        try:
            self._journal.append(line)
        except OSError:
            return False
        return True

    def _defer_until_room(self, line: bytes) -> bool:
        """Defer a record until there is room, and close the gate.

        Returns:
            False if writing has ended, so that the record is lost.
        """
        if self._journal.is_full:
            self._journal.defer(line)
        # Close the gate last: closing it writes a record too, which would take this record's place.
        self._close_gate()
        return self._journal.is_full

    def _close_gate(self) -> None:
        self._place_hold(DISK_FULL if self._journal.is_full else UNWRITABLE)

    def _defer_outcome(self, line: bytes) -> None:
        try:
            self._journal.defer(line)
        except OSError:
            self._close_gate()
            return
        if not self._is_write_scheduled:
            self._is_write_scheduled = True
            self._call_soon(self._write_deferred)

    def _write_deferred(self) -> None:
        self._is_write_scheduled = False
        try:
            self._journal.write_deferred()
        except OSError:
            self._close_gate()

    def _cache_snapshot(self, snapshot: Snapshot) -> None:
        lease, epoch = snapshot.lease, snapshot.epoch
        self._snapshot = snapshot
        self._lacks_space = lacks_space(snapshot)
        self._trust = snapshot.trust_version or None
        self._policy_sha = snapshot.policy.sha256 or None
        self._recording = effective_limits.audit_policy(
            snapshot.policy.audit_policy, snapshot.profile
        )
        self._records_headers = self._recording.records_headers
        # by the names of route and rule
        self._decision_templates: dict[tuple[str, str | None], DecisionTemplate] = {}
        self._rollout = snapshot.policy.rollout_variant or UNSET
        self._reads_parents = snapshot.parent_requirement is not None
        self._beat: BeatRef | None = None
        self._epoch: EpochRef | None = None
        if lease is not None:
            self._epoch = EpochRef(seq=lease.epoch_seq, sha=lease.epoch_sha256)
            beat = lease.beat
            self._beat = BeatRef(issuer=beat.issuer, seq=beat.seq, sha=beat.sha256)
        elif epoch is not None:
            self._epoch = EpochRef(seq=epoch.seq, sha=epoch.sha256)

    def _request_fields(self, head: RequestHead) -> RequestFields:
        recording, caller = self._recording, caller_names.of_request(head).encode()
        subject = caller if recording.caller == "digest" else _value(head, recording.subject)
        # The record must name the tenant that halts and budgets were applied to.
        is_tenant = recording.tenant is not None and self._snapshot.routes.tenant_is_caller
        tenant = caller if is_tenant else _value(head, recording.tenant)
        return (
            _listed_headers(head, recording.headers) if recording.headers else UNSET,
            self._digest(b"subject", subject),
            self._digest(b"tenant", tenant) or UNSET,
        )

    def _digest(self, kind: bytes, value: bytes | None) -> str | None:
        return audit_policy.keyed_digest(self._digest_key, kind, value) if value else None


def _value(head: RequestHead, header: bytes | None) -> bytes | None:
    return None if header is None else single_value(head.headers, header)


def _route_and_reason(decision: Permit | Denial) -> tuple[Route | None, Reason | None]:
    if isinstance(decision, Permit):
        return decision.route, decision.observed
    return None, decision.reason


def _is_mirrored(head: RequestHead | None) -> bool:
    # A mirror forwards nothing. All its decisions are denials, and they may take the whole log.
    return head is not None and _MIRROR_MARK in head.annotations


def _listed_headers(head: RequestHead, names: tuple[bytes, ...]) -> dict[str, str]:
    # Canonical JSON needs sorted names. If a header occurs several times, the first value counts.
    lines = (*head.headers, *head.removed)  # Policies evaluate removed headers too.
    values = {name: value for name, value in reversed(lines) if name in names}
    return {
        name.decode(): _printable(values[name], audit_policy.VALUE_MAX_BYTES)
        for name in sorted(values)
    }


def _lease_ms_left(lease: Lease | None, now: Now) -> int | None:
    if lease is None:
        return None
    return min((lease.deadline - now.boot) // NS_PER_MS, lease.wall_deadline - now.wall)


def _printable(raw: bytes, max_bytes: int) -> str:
    return raw[:max_bytes].decode("ascii", "backslashreplace")


def _checked_trace_id(trace_id: str | None) -> str | None:
    # The trace ID comes from a client's header, so only short ASCII text is recorded.
    if trace_id is None or not trace_id.isascii():
        return None
    return trace_id[:TRACE_ID_MAX]
