"""`epochgate audit report`: write a report for an auditor, or check the folder of one."""

import getpass
import os
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click
import msgspec
from click.core import ParameterSource

from sidecar import __version__, terminal
from sidecar.audit.subjects.digest import KeyedDigest
from sidecar.audit_report import check
from sidecar.audit_report.document import Summary
from sidecar.audit_report.filing import checksums, layout
from sidecar.audit_report.make import Inputs, make
from sidecar.audit_report.period import Period
from sidecar.audit_report.request import Progress, ReportError, Request
from sidecar.cli.options.common_options import EXISTING_FILE, EXISTING_FOLDER, text_output_option
from sidecar.cli.options.governance_options import GovernanceOptions, governance_options
from sidecar.cli.options.peer_options import find_trust_file
from sidecar.cli.options.period_options import period_options
from sidecar.cli.options.remembered_options import (
    RememberedOptions,
    peer_checkpoints,
    remembered_options,
)
from sidecar.cli.options.subject_options import subject_options
from sidecar.core import escape
from sidecar.core.instant import NS_PER_MS
from sidecar.runtime.host import clock
from sidecar.terminal import BAD_DATA, OK, UNVERIFIABLE, VERIFICATION_FAILED, CliError

EXAMPLES = """\b
Examples:
  epochgate audit report AUDIT_FOLDER --governance GOVERNANCE_FOLDER --trust trust.json -O report
  epochgate audit report --verify report --trust trust.json
"""
FINDINGS_SHOWN = 30
TERMINAL_PERIOD_MS, PIPE_PERIOD_MS = 100, 3000  # between two lines of progress

_STATUS = {
    "verified": OK,
    "failed": VERIFICATION_FAILED,
    "unverifiable": UNVERIFIABLE,
    "complete": OK,
    "not complete": VERIFICATION_FAILED,
    "not provable": UNVERIFIABLE,
}
_WITH_VERIFY = ("verified_folder", "trust_file", "output", "context")


@click.command(epilog=EXAMPLES)
@click.argument("logs", type=EXISTING_FOLDER, nargs=-1)
@click.option(
    "-O",
    "folder",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="FOLDER",
    help="Folder to write the report to. It must be new or empty, or contain an earlier "
    "report, which is replaced.",
)
@period_options
@governance_options
@remembered_options
@click.option(
    "--conformance",
    type=EXISTING_FILE,
    help="Output of `epochgate conformance --config FILE -o json` for this fleet. "
    "Without this file, no requirement counts as held.",
)
@subject_options
@click.option(
    "--by", metavar="NAME", help="Name of the author of the report.  [default: your user name]"
)
@click.option(
    "--verify",
    "verified_folder",
    type=EXISTING_FOLDER,
    metavar="FOLDER",
    help="Check the report in FOLDER instead of writing one: make it again from the "
    "records in FOLDER, and say what differs.",
)
@text_output_option
def report(  # noqa: PLR0913, one for each option
    *,
    logs: tuple[Path, ...],
    folder: Path | None,
    period: Period,
    governance: GovernanceOptions,
    remembered: RememberedOptions,
    conformance: Path | None,
    subject: tuple[KeyedDigest, ...],
    by: str | None,
    verified_folder: Path | None,
    output: str,
) -> None:
    """Write a report on the audit logs in the folders LOGS, for an auditor to file.

    The audit report says whether the logs of a period are complete, which policies were in force
    and who signed them, what the sidecars decided, who stopped and resumed the fleet, what changed,
    what is not proved, and which requirements are met. The fleet may be running.

    FOLDER gets report.html, report.json, copies of the whole logs and of all signed objects, and
    instructions to verify them without Epochgate. It gets no private key and no digest key. With
    --subject, it gets only the records of that person, each with its proof.

    Without --governance, a missing log cannot be noticed, so the verdict is at best `not provable`.

    Exit status 80: the evidence is not complete. 81: it cannot be proved to be complete. The report
    is written in both cases. With --verify, 80 means that something differs, and 81 that no trust
    document from outside FOLDER confirms the keys, or that another version made the report.
    """
    context = click.get_current_context()
    if verified_folder is not None:
        _refuse_other_options(context)
        context.exit(_verify(verified_folder, governance.trust_file, output))
    if not logs or folder is None:
        missing = (
            "-O FOLDER, the folder for the report" if logs else "LOGS, the folders of the logs"
        )
        raise click.UsageError(f"give {missing}; to check a report, use --verify FOLDER")
    if subject and conformance is not None:
        raise click.UsageError("a report about one person has no requirements; omit --conformance")
    request = Request(
        period=period,
        made_by=_author(by),
        made_at_ms=int(clock.now().wall),
        version=__version__,
        subject=tuple(map(str, subject)),
    )
    inputs = _inputs(logs, governance, remembered, conformance)
    with _progress() as progress:
        summary = make(inputs, request, folder, progress).summary
    _print_written(folder, summary, inputs.trust, output)
    context.exit(_STATUS[summary.verdict])


def _refuse_other_options(context: click.Context) -> None:
    for parameter in context.command.params:
        name = parameter.name or ""
        is_typed = context.get_parameter_source(name) is ParameterSource.COMMANDLINE
        if is_typed and name not in _WITH_VERIFY and context.params.get(name) != ():
            shown = "LOGS" if name == "logs" else parameter.opts[0]
            raise click.UsageError(f"--verify takes everything from the folder; omit {shown}")


def _author(by: str | None) -> str:
    try:
        name = by or getpass.getuser()
    except (OSError, KeyError):  # In a container, the user often has no name.
        name = f"user {os.getuid()}"
    return escape.terminal_line(name)


def _inputs(
    logs: tuple[Path, ...],
    governance: GovernanceOptions,
    remembered: RememberedOptions,
    conformance: Path | None,
) -> Inputs:
    config = remembered.config
    trust_file = find_trust_file(governance.trust_file, config)
    GovernanceOptions(governance.folders, trust_file).check()
    remembered.read_files()
    return Inputs(
        logs=logs,
        governance=governance.folders,
        trust=trust_file,
        remembered=remembered.paths,
        from_peers={} if config is None else peer_checkpoints(config),
        conformance=conformance,
    )


@contextmanager
def _progress() -> Iterator[Progress]:
    """Yield a function that shows progress, and turn the errors of a report into a `CliError`."""
    is_terminal = sys.stderr.isatty()
    period_ns = NS_PER_MS * (TERMINAL_PERIOD_MS if is_terminal else PIPE_PERIOD_MS)
    shown_ns = clock.now().boot

    def show(text: str) -> None:
        nonlocal shown_ns
        if (now_ns := clock.now().boot) - shown_ns >= period_ns:
            shown_ns = now_ns
            terminal.show_progress(text) if is_terminal else terminal.print_text(text, err=True)

    try:
        yield show
    except ReportError as error:
        raise CliError(str(error), BAD_DATA) from None
    finally:
        terminal.show_progress("")


def _print_written(folder: Path, summary: Summary, trust_file: Path | None, output: str) -> None:
    page, sums_sha256 = folder / layout.REPORT_HTML, checksums.digest_of(folder / layout.SUMS)
    if output == "json":
        written = {"folder": str(folder), "sha256sums_sha256": sums_sha256}
        terminal.print_json(written | msgspec.to_builtins(summary))
        return
    terminal.print_text(f"{summary.verdict}: {' '.join(summary.sentences[1:])}")
    for finding in summary.findings[:FINDINGS_SHOWN]:
        terminal.print_text(f"  {finding.level:<7}  {finding.text}")
    if more := len(summary.findings[FINDINGS_SHOWN:]) + summary.findings_left_out:
        terminal.print_text(f"  and {more:,} more findings")
    trust = [] if trust_file is None else ["--trust", str(trust_file)]
    terminal.print_text(
        "",
        f"The report is {page}. The SHA-256 digest of {layout.SUMS} identifies the folder:",
        f"  {sums_sha256}",
        f"To check the folder, follow {folder / 'VERIFY.md'}, or run:",
        f"  {shlex.join(['epochgate', 'audit', 'report', '--verify', str(folder), *trust])}",
    )


def _verify(folder: Path, trust_file: Path | None, output: str) -> int:
    with _progress() as progress:
        found = check.check(folder, trust_file, progress)
    if output == "json":
        terminal.print_json(msgspec.to_builtins(found))
        return _STATUS[found.result]
    what = {
        "verified": "the report agrees with its records",
        "unverifiable": "the report agrees with its records, but nothing confirms their keys",
        "failed": "the folder is not as the report was written",
    }[found.result]
    if found.result == "unverifiable" and found.differences:
        what = "another version made the report, and this version writes a different one"
    terminal.print_text(f"{found.result}: {folder}: {what}")
    for difference in found.differences:
        terminal.print_findings(difference, (), ())
    terminal.print_findings("", found.checked, found.unchecked)
    if found.summary is not None:
        verdict, reason = found.summary.verdict, found.summary.sentences[1]
        terminal.print_text(f"The records give the verdict: {verdict}. {reason}")
    return _STATUS[found.result]
