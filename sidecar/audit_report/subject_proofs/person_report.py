"""Builds the report about one person from the proofs in its folder."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from msgspec import UNSET

from sidecar.audit.format import checkpoints
from sidecar.audit.subjects import digest
from sidecar.audit_report import not_proved, summary
from sidecar.audit_report.decisions import collector as decisions
from sidecar.audit_report.decisions.running_models import NEVER_MS
from sidecar.audit_report.document import Limit, Report
from sidecar.audit_report.filing import layout, stored
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.governed import collector as governed
from sidecar.audit_report.logs.listing import Listing
from sidecar.audit_report.record_ref import RecordRef
from sidecar.audit_report.request import Progress, ReportError, Request
from sidecar.audit_report.subject import Section, SubjectRequest
from sidecar.audit_report.subject_proofs.search import PROVED, UNPROVED, RequestRecord, Search
from sidecar.core.grpc_code import GrpcCode
from sidecar.core.log import proof_bundle, record
from sidecar.core.log.note import NoteKey
from sidecar.core.log.record import (
    MODEL_ANNOTATION,
    SERVED_MODEL_ANNOTATION,
    TOOL_ANNOTATION,
    DecisionRecord,
    OutcomeRecord,
)
from sidecar.core.reason import ProtocolError
from sidecar.core.rules.enforcement import LET_THROUGH

ONLY_PROOFS = Limit(
    topic="That these are all requests of the person",
    text="The proofs show that these records are in the logs. The logs are not in this folder, "
    "because they contain the records of other persons. Section 1, and that the person has no "
    "further records, can be checked only by somebody who has the logs.",
)
_NO_MODEL_DIGESTS = (
    "A report about one person does not list the model files that ran. Section 2 names those that "
    "each epoch requires."
)
_NOT_CONFIRMED = (
    "no checkpoint confirms its record, because the record is new or its log is damaged"
)
_ENDS = {"permit": "completed", "abort": "cut", "error": "failed", "late": "late"}


@dataclass(frozen=True, slots=True)
class _Entry:
    """A record in the folder. `problem` is empty if its proof verifies."""

    log: str
    record: RequestRecord
    file: str
    problem: str


def build(folder: Path, request: Request, governance: Governance, progress: Progress) -> Report:
    """Verify the proofs, and return the report.

    Raises:
        ReportError: the folder contains something that is no record of the person.
        OSError: a file cannot be read.
    """
    search, period = stored.read_json(folder / layout.SEARCH, Search), request.period
    listed = {} if governance.trust is None else Listing(governance, period).logs
    keys = {name: log.keys[0] for name, log in listed.items()}
    of_epochs, of_decisions = governed.Collector(period, governance), decisions.Collector(period)
    requests: list[SubjectRequest] = []
    for proofs in sorted(path for path in (folder / layout.PROOFS).glob("*") if path.is_dir()):
        progress(f"verifying the proofs in {proofs.name}")
        entries = sorted(_read_entries(proofs, keys), key=lambda entry: entry.record.seq)
        if not entries:
            continue
        requests += _requests(entries, request)
        unproved = (entry.record.seq for entry in entries if entry.problem)
        of_decisions.begin_log(entries[0].log, min(unproved, default=NEVER_MS))
        for entry in entries:
            of_epochs.add(entry.record)
            of_decisions.add(entry.record)
    if len(requests) != search.found:
        raise ReportError(
            f"{folder / layout.PROOFS}: contains {len(requests)} requests, but {layout.SEARCH} "
            f"says that {search.found} were found"
        )
    epochs = of_epochs.section()
    report = Report(
        summary=summary.heading(request, governance, search.logs),
        subject=Section(
            digest=" ".join(request.subject),
            searched_requests=search.requests,
            without_subject=search.without_subject,
            requests=tuple(sorted(requests, key=lambda one: one.at_ms)),
        ),
        logs=search.logs,
        governed=epochs,
        decisions=of_decisions.section((*search.uncounted, _NO_MODEL_DIGESTS)),
        stops=None,
        changes=None,
        requirements=None,
        not_proved=(
            ONLY_PROOFS,
            *search.limits,
            *not_proved.of_sections(governance, epochs),
            *not_proved.ALWAYS,
        ),
    )
    return summary.concluded(report, governance)


def _read_entries(proofs: Path, listed_keys: dict[str, NoteKey]) -> Iterator[_Entry]:
    for file in sorted(proofs.iterdir()):
        if file.suffix not in (PROVED, UNPROVED):
            continue
        raw = stored.read_bytes(file, proof_bundle.MAX_BYTES)
        try:
            bundle = proof_bundle.parse(raw) if file.suffix == PROVED else None
            parsed = record.parse(raw.removesuffix(b"\n")) if bundle is None else bundle.record
        except ProtocolError as error:
            raise ReportError(f"{file}: is damaged: {error.detail}") from None
        if not isinstance(parsed, DecisionRecord | OutcomeRecord):
            raise ReportError(f"{file}: is not the record of a request")
        log, problem = parsed.inst, _NOT_CONFIRMED
        if bundle is not None:
            log, problem = bundle.checkpoint.origin, ""
            try:
                key = listed_keys.get(log) or checkpoints.read_vkey(proofs)
                proof_bundle.check(bundle, {} if key is None else {key.name: key})
            except ProtocolError as error:
                problem = f"its proof is not valid: {error.detail}"
        yield _Entry(log, parsed, f"{layout.PROOFS}/{proofs.name}/{file.name}", problem)


def _requests(entries: Sequence[_Entry], request: Request) -> Iterator[SubjectRequest]:
    try:
        digests = {digest.parse(text).value for text in request.subject}
    except ValueError as error:
        raise ReportError(f"{layout.REQUEST}: {error}") from None
    outcomes = {
        entry.record.decision_id: entry
        for entry in entries
        if isinstance(entry.record, OutcomeRecord)
    }
    for entry in entries:
        decision = entry.record
        if isinstance(decision, DecisionRecord):
            if decision.subject_h not in digests or decision.ts not in request.period:
                raise ReportError(f"{entry.file}: is no request of this person in this period")
            yield _request(decision, entry, outcomes.get(decision.decision_id))


def _request(decision: DecisionRecord, entry: _Entry, ended: _Entry | None) -> SubjectRequest:
    outcome = ended.record if ended and isinstance(ended.record, OutcomeRecord) else None
    entries = (entry,) if ended is None else (entry, ended)
    problem = next((one.problem for one in entries if one.problem), "")
    annotations = {} if decision.annotations is UNSET else decision.annotations
    word, end = "denied", "denied"
    if decision.decision == "permit":
        word = LET_THROUGH if decision.is_observed else "permitted"
        end = "no outcome recorded" if outcome is None else _ENDS[outcome.outcome]
    status = None if outcome is None else outcome.status or None
    if outcome is not None and outcome.grpc_code not in (None, GrpcCode.OK):
        # Its HTTP status of 200 would look like a success.
        end, status = _ENDS["error"] if outcome.outcome == "permit" else end, None
    return SubjectRequest(
        at_ms=decision.ts,
        record=RecordRef(entry.log, decision.seq),
        decision_id=decision.decision_id,
        method=decision.method,
        path=decision.path,
        requested_model=annotations.get(MODEL_ANNOTATION),
        served_model=annotations.get(SERVED_MODEL_ANNOTATION),
        requested_tool=annotations.get(TOOL_ANNOTATION),
        epoch=None if decision.epoch is None else decision.epoch.seq,
        policy_sha256=decision.policy_sha,
        rule=decision.rule,
        decision=word,
        reason=decision.reason or (None if outcome is None else outcome.reason),
        end=end,
        status=status,
        proofs=tuple(one.file for one in entries if one.file.endswith(PROVED)),
        is_proved=not problem,
        problem=problem,
    )
