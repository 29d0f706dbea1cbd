"""Builds a report from its folder alone. The result depends on no clock and on no other file."""

from pathlib import Path

from sidecar.audit.read.verifier import RecordCallback, VerificationReport
from sidecar.audit_report import not_proved, summary
from sidecar.audit_report.changes import collector as changes
from sidecar.audit_report.changes.trust_changes import AdoptedTrust
from sidecar.audit_report.decisions import collector as decisions
from sidecar.audit_report.document import Report
from sidecar.audit_report.filing import layout, stored
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.governed import collector as governed
from sidecar.audit_report.logs import collector as logs
from sidecar.audit_report.period import Period
from sidecar.audit_report.record_ref import RecordRef
from sidecar.audit_report.request import Progress, Request, of_log
from sidecar.audit_report.requirements import record_evidence, results
from sidecar.audit_report.stops import section as stops
from sidecar.audit_report.subject_proofs import person_report
from sidecar.core.log.record import Record, StateChangeRecord


def build(folder: Path, progress: Progress) -> tuple[Report, Governance]:
    """Return the report, and the verified records of the authorities.

    Raises:
        ReportError, NoGovernanceError, RememberedError: an input in the folder is damaged.
        OSError: a file cannot be read.
    """
    request = stored.read_json(folder / layout.REQUEST, Request)
    governance = stored.load_governance(folder, request.period, progress)
    if request.subject:
        return person_report.build(folder, request, governance, progress), governance
    return _whole_report(folder, request, governance, progress), governance


class _Sections:
    """Hands each record to the collectors of all sections."""

    def __init__(self, period: Period, governance: Governance) -> None:
        self.governed = governed.Collector(period, governance)
        self.decisions = decisions.Collector(period)
        self.stops = stops.Collector(period, governance)
        self.changes = changes.Collector(
            period, _adopted_trust(governance), _first_epoch_ms(governance)
        )
        self.first_records = record_evidence.FirstRecords(period)

    def begin_log(self, name: str, signed_size: int) -> RecordCallback:
        """Begin the next log, and return the callback for its records."""
        self.decisions.begin_log(name, signed_size)
        self.stops.begin_log(name)
        self.changes.begin_log(name)
        self.first_records.begin_log(name, signed_size)
        to_governed, to_decisions, to_stops = self.governed.add, self.decisions.add, self.stops.add

        def add(record: Record) -> None:
            to_governed(record)
            to_decisions(record)
            to_stops(record)
            if isinstance(record, StateChangeRecord):
                self.changes.add(record)
                self.first_records.add(record)

        return add

    def end_log(self, *, is_verified: bool) -> None:
        """End the log."""
        self.decisions.end_log(is_verified=is_verified)
        self.first_records.end_log(is_verified=is_verified)


def _whole_report(
    folder: Path, request: Request, governance: Governance, progress: Progress
) -> Report:
    sections = _Sections(request.period, governance)
    checker = logs.Collector(
        stored.log_folders_in(folder),
        request.period,
        governance,
        base=folder,
        remembered=stored.read_remembered(folder),
    )
    verified = _read_logs(checker, sections, progress)
    progress("writing the report")
    of_logs, of_epochs = checker.section(), sections.governed.section()
    of_stops = sections.stops.section()
    approved = sections.governed.approved_models()
    uncounted = tuple(not_proved.uncounted(of_logs, verified))
    of_decisions = sections.decisions.section(uncounted, approved)
    about_requests = (
        *record_evidence.of_enforcement(of_epochs.replay, of_stops),
        *record_evidence.of_decisions(of_decisions),
    )
    evidence = (
        *record_evidence.of_logs(of_logs),
        *record_evidence.of_governance(governance, of_epochs),
        *record_evidence.marked(about_requests, of_decisions),
        *sections.first_records.evidence(),
    )
    conformance = folder / layout.CONFORMANCE
    requirements = results.section(
        evidence,
        stored.read_conformance(conformance) if conformance.exists() else None,
        of_logs,
        of_epochs.epochs,
        {one.sha256: one.body.predicate for one in governance.history.epochs if one.body},
    )
    report = Report(
        summary=summary.heading(request, governance, of_logs),
        logs=of_logs,
        governed=of_epochs,
        decisions=of_decisions,
        stops=of_stops,
        changes=sections.changes.section(approved),
        not_proved=(
            *not_proved.of_logs(of_logs, verified),
            *not_proved.of_sections(governance, of_epochs, of_stops.limits),
            *not_proved.ALWAYS,
        ),
        requirements=requirements,
    )
    return summary.concluded(report, governance)


def _read_logs(
    checker: logs.Collector, sections: _Sections, progress: Progress
) -> dict[str, list[VerificationReport]]:
    """Verify all logs. Return the results for the copies that records were taken from, by log."""
    verified = {}
    for number, log in enumerate(checker.logs, 1):
        on_records = of_log(progress, f"verifying log {number} of {len(checker.logs)}")
        if not log.is_counted:
            checker.read(log, progress=on_records)
            continue
        add = sections.begin_log(log.name, log.used[-1].signed)
        reports = checker.read(log, lambda: add, on_records, after_fault=add)  # noqa: B023, called at once
        verified[log.name] = reports[len(log.spare) :]
        sections.end_log(is_verified=all(report.verified for report in verified[log.name]))
    return verified


def _first_epoch_ms(governance: Governance) -> int | None:
    return next((one.recorded_ms for one in governance.history.epochs if one.number == 1), None)


def _adopted_trust(governance: Governance) -> list[AdoptedTrust]:
    documents = {document.sha256: document for document in governance.history.chain}
    adopted: dict[str, AdoptedTrust] = {}
    records = (record for log in governance.logs for record in log.records)
    for record in sorted(records, key=lambda record: record.ts):
        if isinstance(record, StateChangeRecord) and record.type == "trust":
            sha256 = str(record.detail.get("sha256"))
            if sha256 in documents:
                place = RecordRef(record.inst, record.seq)
                adopted.setdefault(sha256, AdoptedTrust(documents[sha256], record.ts, place))
    return list(adopted.values())
