"""Copies everything that a report rests on into its folder.

The governance folders and the remembered files come before the logs. In a running fleet they would
otherwise name newer checkpoints than the copies have, and the logs would look truncated.
"""

import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from sidecar.audit.read import journal_set
from sidecar.audit_report import governance
from sidecar.audit_report.filing import layout, stored
from sidecar.audit_report.logs import remembered
from sidecar.audit_report.request import Progress, ReportError, of_log
from sidecar.runtime.host import bounded_read, saved_text


@dataclass(frozen=True, slots=True)
class Inputs:
    """Where the evidence for a report is.

    Attributes:
        logs: Folders with logs at any depth.
        governance: One folder for each authority. They need `trust`.
        trust: The trusted trust document.
        remembered: Files and folders with checkpoints, receipts and proofs.
        from_peers: File name -> the checkpoints that a peer has returned.
        conformance: The output of `epochgate conformance -o json`.
    """

    logs: Sequence[Path]
    governance: Sequence[Path] = ()
    trust: Path | None = None
    remembered: Sequence[Path] = ()
    from_peers: Mapping[str, bytes] = field(default_factory=dict)
    conformance: Path | None = None


def find_logs(inputs: Inputs, folder: Path) -> list[Path]:
    """Check the inputs, and return their log folders except those of the report in `folder`.

    Raises:
        ReportError: an input is of the wrong kind, or would be replaced by the report.
        OSError: an input cannot be read, or contains no log.
    """
    target = folder.resolve()
    files = filter(None, (inputs.trust, inputs.conformance))
    for path in (*inputs.logs, *inputs.governance, *inputs.remembered, *files):
        if path.resolve().is_relative_to(target):
            raise ReportError(
                f"{path}: is in {folder}, which the report replaces; use another folder"
            )
    if inputs.governance and inputs.trust is None:
        raise ReportError("a governance folder needs a trust document; use --trust trust.json")
    if inputs.trust is not None:
        stored.read_trust(inputs.trust)
    if inputs.conformance is not None:
        stored.read_conformance(inputs.conformance)
    remembered.read(inputs.remembered)
    logs = journal_set.find_all(inputs.logs)
    for log in logs:
        if target.is_relative_to(log.resolve()):
            raise ReportError(f"{folder}: is in the folder of the log {log}; use another folder")
    return [log for log in logs if not log.resolve().is_relative_to(target)]


def copy(inputs: Inputs, logs: Sequence[Path], to: Path, progress: Progress) -> None:
    """Copy the inputs, and the logs that `find_logs` has returned, to an empty folder."""
    for name, file in ((layout.TRUST, inputs.trust), (layout.CONFORMANCE, inputs.conformance)):
        if file is not None:
            (to / name).write_bytes(saved_text.compact_json(bounded_read.RESULTS.read(file)))
    for number, path in enumerate(inputs.governance, 1):
        progress(f"copying governance folder {number} of {len(inputs.governance)}")
        governance.open_folder(path).copy(to / layout.GOVERNANCE / str(number))
    taken: set[str] = set()
    for name, content in inputs.from_peers.items():
        _new_path(to / layout.REMEMBERED, name, taken).write_bytes(content)
    for file in remembered.files(inputs.remembered):
        shutil.copyfile(file, _new_path(to / layout.REMEMBERED, file.name, taken))
    taken = set()
    for number, log in enumerate(logs, 1):
        name = journal_set.claimed_name(log).rpartition("/")[2] or log.resolve().name
        on_records = of_log(progress, f"copying log {number} of {len(logs)}")
        journal_set.copy(log, _new_path(to / layout.LOGS, name, taken), on_records)


def _new_path(folder: Path, text: str, taken: set[str]) -> Path:
    folder.mkdir(exist_ok=True)
    suffix = remembered.PEER_SUFFIX if text.endswith(remembered.PEER_SUFFIX) else ""
    name = layout.safe_name(text.removesuffix(suffix), taken)
    taken.add(name.lower())
    return folder / (name + suffix)
