"""Makes a report: copies its inputs to a folder, and builds the report from these copies."""

from pathlib import Path

from sidecar.audit_report import build, outputs
from sidecar.audit_report.document import Report
from sidecar.audit_report.filing import checksums, collect, layout, staging, stored
from sidecar.audit_report.filing.collect import Inputs
from sidecar.audit_report.governance import NoGovernanceError
from sidecar.audit_report.logs.remembered import RememberedError
from sidecar.audit_report.request import Progress, ReportError, Request, no_progress
from sidecar.audit_report.subject_proofs import search

__all__ = ["Inputs", "make"]


def make(
    inputs: Inputs, request: Request, folder: Path, progress: Progress = no_progress
) -> Report:
    """Write a report and all that it rests on to a folder, and return the report.

    The fleet may be running. After an error, the folder is as it was before.

    Args:
        inputs: Where the evidence is.
        request: The period, the subject, and who makes the report.
        folder: A new or empty folder, or that of an earlier report, which is replaced.
        progress: Gets lines about the work.

    Raises:
        ReportError: an input or the folder cannot be used.
        OSError: a file cannot be read or written, or a folder contains no log.
    """
    try:
        logs = collect.find_logs(inputs, folder)
        with staging.staged(folder) as new:
            (new / layout.REQUEST).write_bytes(stored.json_bytes(request))
            collect.copy(inputs, logs, new, progress)
            if request.subject:
                search.replace_logs_with_proofs(new, request, progress)
            report, governance = build.build(new, progress)
            for name, content in outputs.files(report, governance):
                (new / name).parent.mkdir(exist_ok=True)
                (new / name).write_bytes(content)
            checksums.write(new, progress)
    except (NoGovernanceError, RememberedError) as error:
        raise ReportError(str(error)) from None
    return report
