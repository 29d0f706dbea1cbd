"""Section 0 of a report: the verdict, its reason, and what the gates decided."""

import msgspec

from sidecar.audit_report import answers, findings
from sidecar.audit_report.decisions.section import Counts
from sidecar.audit_report.document import Report, Summary
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.logs.section import Section as Logs
from sidecar.audit_report.logs.section import Verdict
from sidecar.audit_report.request import Request
from sidecar.audit_report.wording import counted, time_text

FINDINGS_MAX = 1000

_VERDICTS: dict[Verdict, str] = {
    "complete": "The evidence for this period is complete{}.",
    "not complete": "The evidence for this period is not complete.",
    "not provable": "It cannot be proved that the evidence for this period is complete.",
}


def heading(request: Request, governance: Governance, logs: Logs) -> Summary:
    """Return a summary with the verdict on the logs, but without sentences and findings."""
    return Summary(
        period=request.period,
        domain=None if governance.trust is None else governance.trust.domain,
        version=request.version,
        made_by=request.made_by,
        made_at_ms=request.made_at_ms,
        verdict=logs.verdict,
        sentences=(),
        findings=(),
    )


def concluded(report: Report, governance: Governance) -> Report:
    """Return a report whose summary covers all its sections."""
    verdict, reason = _verdict(report, governance)
    until_ms = report.logs.until_ms
    end = "" if until_ms is None else f" up to {time_text(until_ms)}"
    found = sorted(findings.of_report(report, governance), key=findings.gravity)
    whose = "" if report.subject is None else " of this person"
    summary = msgspec.structs.replace(
        report.summary,
        verdict=verdict,
        sentences=(_VERDICTS[verdict].format(end), reason, _decided(report.decisions.total, whose)),
        findings=tuple(found[:FINDINGS_MAX]),
        findings_left_out=max(len(found) - FINDINGS_MAX, 0),
    )
    return answered(msgspec.structs.replace(report, summary=summary))


def answered(report: Report) -> Report:
    """Return a report whose summary has the answers that follow from the rest of it."""
    summary = msgspec.structs.replace(report.summary, answers=answers.of_report(report))
    return msgspec.structs.replace(report, summary=summary)


def _verdict(report: Report, governance: Governance) -> tuple[Verdict, str]:
    if report.logs.verdict == "not complete":
        return "not complete", report.logs.summary
    if governance.faults:
        return "not complete", f"The records of the authorities are faulty: {governance.faults[0]}."
    requests = () if report.subject is None else report.subject.requests
    unproved = sum(not request.is_proved for request in requests)
    if unproved and report.logs.verdict == "complete":
        return "not provable", f"There is no valid proof for {counted(unproved, 'request')}."
    return report.logs.verdict, report.logs.summary


def _decided(total: Counts, whose: str) -> str:
    if not total.requests:
        return f"The logs contain no request{whose} in this period."
    observed = f" ({total.observed:,} only because of observe mode)" if total.observed else ""
    doubt = f"; {total.not_verified:,} of these are not verified" if total.not_verified else ""
    return (
        f"The logs contain {counted(total.requests, 'request')}{whose}: the gates permitted "
        f"{total.permitted:,}{observed}, denied {total.denied:,}, and sent {total.sent:,} to the "
        f"service{doubt}."
    )
