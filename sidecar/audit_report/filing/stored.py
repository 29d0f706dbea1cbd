"""Reads the inputs in the folder of a report. Anybody may have changed them."""

from pathlib import Path
from typing import TypeVar

import msgspec

from sidecar.audit.format import log_folders
from sidecar.audit_report import governance
from sidecar.audit_report.filing import layout
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.logs import remembered
from sidecar.audit_report.logs.remembered import Remembered
from sidecar.audit_report.period import Period
from sidecar.audit_report.request import Progress, ReportError, of_log
from sidecar.authority.evidence import trust_chain
from sidecar.core import escape
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.explain import requirement_results
from sidecar.explain.requirement_results import Results
from sidecar.runtime.host import bounded_read, file_kind, saved_text
from sidecar.runtime.host.file_kind import FileKind

T = TypeVar("T")

SMALL_MAX_BYTES = 4 * requirement_results.MAX_BYTES  # also with indentation, and in UTF-16
JSON_MAX_BYTES = 256 * 1024 * 1024


def read_bytes(file: Path, max_bytes: int) -> bytes:
    """Return the content of a file.

    Raises:
        ReportError: it is too large, or no regular file.
        OSError: it cannot be read.
    """
    if file.stat().st_size > max_bytes or not file.is_file():
        raise ReportError(f"{file}: expected a regular file of at most {max_bytes >> 20} MiB")
    return bounded_read.Limit("this file of a report", max_bytes).read(file)


def read_json(file: Path, kind: type[T]) -> T:
    """Return the content of a report's JSON file. The errors are those of `read_bytes`."""
    try:
        return msgspec.json.decode(read_bytes(file, JSON_MAX_BYTES), type=kind)
    except (ValueError, RecursionError) as error:
        raise ReportError(f"{file}: is damaged: {error}; get the folder again") from None


def json_bytes(value: object) -> bytes:
    """Return a value as a JSON file of a report contains it."""
    text = msgspec.json.format(msgspec.json.encode(value), indent=1).decode()
    return f"{escape.json_document(text)}\n".encode()


def read_trust(file: Path) -> Trust:
    """Return a trust document, even if it has expired. The errors are those of `read_bytes`."""
    try:
        raw = saved_text.compact_json(read_bytes(file, SMALL_MAX_BYTES))
        return trust.parse(raw, trust_chain.LATER)
    except ProtocolError as error:
        why = file_kind.mismatch(file, FileKind.TRUST) or f"not a trust document: {error.detail}"
        raise ReportError(f"{file}: {why}") from None


def read_conformance(file: Path) -> Results:
    """Return the results of conformance checks. The errors are those of `read_bytes`."""
    try:
        return requirement_results.parse(saved_text.compact_json(read_bytes(file, SMALL_MAX_BYTES)))
    except ValueError as error:
        raise ReportError(f"{file}: {error}") from None


def governance_folders(folder: Path) -> list[Path]:
    """Return the governance folders of a report in the order of their numbers."""
    found = (path for path in (folder / layout.GOVERNANCE).glob("*") if path.is_dir())
    return sorted(found, key=lambda path: (len(path.name), path.name))


def load_governance(folder: Path, period: Period, progress: Progress) -> Governance:
    """Verify the governance folders of a report with its trust document."""
    trust_file = folder / layout.TRUST
    if not trust_file.exists():
        return Governance()
    read_trust(trust_file)
    on_records = of_log(progress, "verifying the records of the authorities")
    return governance.load(governance_folders(folder), trust_file, on_records, period)


def log_folders_in(folder: Path) -> list[Path]:
    """Return the log folders of a report."""
    logs = folder / layout.LOGS
    return list(log_folders.find(logs)) if logs.is_dir() else []


def read_remembered(folder: Path) -> list[Remembered]:
    """Return the checkpoints, receipts and proofs that were given for a report."""
    kept = folder / layout.REMEMBERED
    return remembered.read([kept], base=folder) if kept.is_dir() else []
