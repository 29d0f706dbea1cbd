"""`epochgate audit verify`: check that logs are unchanged, and complete for a period."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import click
import msgspec
from click.core import ParameterSource

from sidecar import terminal
from sidecar.audit.format import checkpoints, segments
from sidecar.audit.read import journal_set
from sidecar.audit.read.journal_set import NoLogError
from sidecar.audit.read.verifier import JournalFault, VerificationReport
from sidecar.audit_report.logs.collector import Collector
from sidecar.audit_report.period import Period
from sidecar.cli.audit import verification_output
from sidecar.cli.options.common_options import EXISTING_FOLDER, text_output_option
from sidecar.cli.options.governance_options import GovernanceOptions, governance_options
from sidecar.cli.options.journal_options import (
    KEY_FILE,
    KEYS,
    progress_reporter,
    read_log_keys,
    read_stored_key,
)
from sidecar.cli.options.peer_options import find_trust_file
from sidecar.cli.options.period_options import period_options
from sidecar.cli.options.remembered_options import RememberedOptions, remembered_options
from sidecar.core.log.note import NoteKey
from sidecar.terminal import OK, UNVERIFIABLE, VERIFICATION_FAILED, CliError

EXAMPLES = """\b
Examples:
  epochgate audit verify AUDIT_FOLDER --key-file LOG_KEY_FILE
  epochgate audit verify AUDIT_FOLDER --since 1h --trust trust.json \\
    --governance GOVERNANCE_FOLDER
  epochgate audit verify AUDIT_FOLDER --remembered proof.json
"""
STORED_KEY = (
    f"the key: {checkpoints.VKEY} is stored in the same folder, so an attacker could have "
    "replaced both; use --key or --governance"
)
# With one of these options, the user asks whether the logs are complete.
_QUESTIONS = ("since", "until", "governance_folders")
_CHANGES = ("contradicted", "two histories")
_LOSSES = ("ends early", "missing", "remembered")
_STATUS = {
    "verified": OK,
    "failed": VERIFICATION_FAILED,
    "unverifiable": UNVERIFIABLE,
    "not complete": VERIFICATION_FAILED,
    "not provable": UNVERIFIABLE,
}


@click.command(epilog=EXAMPLES)
@click.argument("logs", type=EXISTING_FOLDER, nargs=-1, required=True)
@period_options
@governance_options
@remembered_options
@KEYS
@KEY_FILE
@text_output_option
def verify(
    *,
    logs: tuple[Path, ...],
    period: Period,
    governance: GovernanceOptions,
    remembered: RememberedOptions,
    keys: tuple[str, ...],
    key_file: Path | None,
    output: str,
) -> None:
    """Verify the audit logs in the folders LOGS, and say whether they are complete.

    The command finds audit logs and exports at any depth, and checks each record with the hash
    chain and the signed checkpoint. Copies of one log count once, and must agree with each other.

    A log that was removed, or replaced by an older copy, leaves no trace in the other files. To
    detect this, use --governance, because the authority keeps a signed list of all sidecars with
    their keys and last checkpoints. You can also give remembered checkpoints, or the keys of all
    logs. The output ends with the verdict: complete, not complete or not provable.

    Exit status 80: a log was changed or is damaged. 81: no error was found, but there is no signed
    checkpoint to verify a log with. If you use --since, --until or --governance, the status is also
    80 for `not complete` and 81 for `not provable`. With --remembered or --config, the status is 0
    only if the logs contain what was remembered.
    """
    context = click.get_current_context()
    is_asked = ParameterSource.COMMANDLINE in map(context.get_parameter_source, _QUESTIONS)
    log_keys = read_log_keys(keys, key_file)
    trust_file = find_trust_file(governance.trust_file, remembered.config)
    governance = replace(governance, trust_file=trust_file)
    # These come first, so that the logs of a running fleet are at least as new.
    recorded, known = governance.load(period), remembered.read()
    can_miss = bool(known) or len(log_keys) > 1 or (is_asked and bool(governance.folders))
    folders = _find_logs(logs, can_miss=can_miss)
    collector = Collector(folders, period, recorded, remembered=known, keys=log_keys)
    reports = _read_logs(collector, has_keys=bool(log_keys))
    terminal.show_progress("")
    section = collector.section()
    if log_keys:
        _check_keys(collector, reports, log_keys, logs[0])
    if not recorded.instances.covered:
        _check_siblings(logs, reports)
    named = {_name(folder, logs): (folder, reports[folder]) for folder in sorted(reports)}
    if output == "json":
        verdict = {"verdict": section.verdict, "completeness": msgspec.to_builtins(section)}
        terminal.print_json(verification_output.reports_json(named) | verdict)
    else:
        verification_output.print_all(named, section, period)
    kinds = (*_CHANGES, *(_LOSSES if known else ()))
    words = [verification_output.result_word(report) for report in reports.values()]
    words += [reason.verdict for reason in section.reasons if is_asked or reason.kind in kinds]
    context.exit(min({_STATUS[word] for word in words} - {OK}, default=OK))


def _find_logs(arguments: Sequence[Path], *, can_miss: bool) -> list[Path]:
    """Return the log folders. A folder may be empty only if its logs can be named as missing."""
    folders: list[Path] = []
    for argument in arguments:
        try:
            folders += journal_set.find_all([argument])
        except NoLogError as error:
            if not can_miss:
                raise CliError(f"{argument}: {error.strerror}", UNVERIFIABLE) from None
            terminal.print_text(f"warning: {argument}: contains no audit log", err=True)
    return folders


def _read_logs(collector: Collector, *, has_keys: bool) -> dict[Path, VerificationReport]:
    reports: dict[Path, VerificationReport] = {}
    for log in collector.logs:
        _, source = collector.key_of(log)
        if source == "none" and not has_keys:
            read_stored_key(log.last_folder)  # explains a file that contains no key
        results = collector.read(log, progress=progress_reporter())
        for copy, report in zip(log.copies, results, strict=True):
            if source == "folder of the log":
                report.unchecked.append(STORED_KEY)
            reports[copy.folder] = report
    return reports


def _check_keys(
    collector: Collector,
    reports: dict[Path, VerificationReport],
    keys: Sequence[NoteKey],
    first: Path,
) -> None:
    """Add a fault for each log without a key, and for each key without a log."""
    if len(reports) == len(keys) == 1 and not journal_set.claimed_name(next(iter(reports))):
        return  # without a checkpoint, the log has no name to compare
    for log in collector.logs:
        for copy in log.copies if collector.key_of(log)[0] is None else ():
            why = f"contains the log {copy.origin or '?'}: no key was given for it"
            report = reports[copy.folder]
            report.fault = report.fault or JournalFault(index=None, where=copy.shown, why=why)
    for name in sorted({key.name for key in keys} - {log.name for log in collector.logs}):
        why = f"a key for the log {name} was given, but no folder contains this log"
        report = reports.setdefault(max(reports, default=first), VerificationReport())
        report.fault = report.fault or JournalFault(index=None, where=str(first), why=why)


def _check_siblings(arguments: Sequence[Path], reports: Mapping[Path, VerificationReport]) -> None:
    """Add a fault if two journals of one sidecar are the same log, because one replaced another."""
    for argument in arguments:
        journal_set.report_duplicates(
            {
                folder: reports[folder]
                for folder in journal_set.find(argument)
                if folder in reports and not segments.is_export(folder)
            }
        )


def _name(folder: Path, arguments: Sequence[Path]) -> str:
    return str(folder.relative_to(arguments[0]) if len(arguments) == 1 else folder)
