"""The command `epochgate explain`: explains a denial, a reason code, an alert or an incident."""

import difflib
import textwrap
from pathlib import Path

import click

from sidecar import terminal
from sidecar.cli.context.defaults import DECISION_ID
from sidecar.cli.options.common_options import EXISTING_FOLDER, FILE, output_option
from sidecar.core.reason import BY_CODE, Reason
from sidecar.explain import catalog
from sidecar.explain.advice import ADVICE
from sidecar.explain.alerts import ALERTS
from sidecar.explain.retries import RETRY_NOTES
from sidecar.explain.runbook import Runbook
from sidecar.terminal import USAGE, CliError, print_json, table

_WIDTH = 100
_EXAMPLES = """\b
Examples:
  epochgate explain EG102
  epochgate explain DECISION_ID --audit AUDIT_FOLDER
  epochgate explain --now
  epochgate explain EpochgateQuorumAtRisk
  epochgate explain expired-epoch
  epochgate explain --list incidents"""


@click.command(epilog=_EXAMPLES)
@click.argument("name", required=False)
@click.option(
    "--list",
    "listed",
    type=click.Choice(["reasons", "alerts", "incidents"]),
    help="List all reason codes, alerts or incidents.",
)
@click.option(
    "--audit",
    "folders",
    type=EXISTING_FOLDER,
    multiple=True,
    metavar="FOLDER",
    help="Audit log in which to look for a decision ID. Can be repeated.",
)
@click.option(
    "--trust",
    "trust_file",
    type=FILE,
    help="Trust document with which to check and name the signers of the epoch of a decision.",
)
@click.option(
    "--now",
    "is_live",
    is_flag=True,
    help="Explain why a running sidecar denies requests at the moment.",
)
@click.option(
    "--url",
    help="With --now, the URL of the status port of the sidecar.  "
    "[default: http://127.0.0.1:17011]",
)
@output_option
def explain(
    name: str | None,
    listed: str | None,
    folders: tuple[Path, ...],
    url: str | None,
    output: str,
    *,
    is_live: bool,
    trust_file: Path | None,
) -> None:
    """Explain a denial, a reason code, an alert or an incident, and say what to do.

    NAME is the reason code of a denial, such as EG102, or its slug, such as lease-expired. It can
    also be the name of an alert or of an incident. Without NAME, the command lists all reason
    codes.

    NAME can also be a decision ID, which clients get in the header x-epochgate-decision-id. The
    command then reads from the audit log what became of this request. It names the model that was
    asked for, the measured model files, the policy, the epoch with its signers, and the version of
    Epochgate, or says why it cannot tell. The records are not verified.
    A denial that the log has only counted has no decision ID; `epochgate audit stats` lists such
    denials by reason and rule.

    Exit status 1: no log contains the decision ID. If its record was pruned, the message says when,
    and where copies are.
    """
    is_request = DECISION_ID.fullmatch(name or "") is not None
    if (folders or trust_file) and not is_request:
        option = "--audit" if folders else "--trust"
        raise CliError(f"{option}: needs a decision ID, such as 7c5c667cb5e44bc4-222", USAGE)
    if url is not None and not is_live:
        raise CliError("--url: names the sidecar for --now; add --now", USAGE)
    if (is_live and (name or listed)) or (listed and is_request):
        raise CliError("give only one of NAME, --now and --list", USAGE)
    if is_live or is_request:
        _print_finding(name, folders, trust_file, url, output)
        return
    if name is None:
        _list(listed, output)
        return
    if listed is not None:
        raise CliError("--list: cannot be combined with a name; give only one of them", USAGE)
    runbook = _find(name)
    if output == "json":
        print_json(_as_json(runbook))
        return
    _print_reason(BY_CODE[runbook.name]) if runbook.name in BY_CODE else _print_runbook(runbook)
    _print_related(runbook)


def _print_finding(
    decision_id: str | None,
    folders: tuple[Path, ...],
    trust_file: Path | None,
    url: str | None,
    output: str,
) -> None:
    # Imported here: explaining a code needs neither audit logs nor HTTP.
    from sidecar.cli import status  # noqa: PLC0415
    from sidecar.cli.explain import findings  # noqa: PLC0415
    from sidecar.cli.options.peer_options import load_trust  # noqa: PLC0415
    from sidecar.cli.trust import document_files  # noqa: PLC0415

    if decision_id is None:
        finding = findings.of_sidecar(url or status.DEFAULT_URL)
    elif folders:
        trust = None if trust_file is None else load_trust(trust_file)
        beside = [] if trust_file is None else document_files.read_all(trust_file.parent)
        earlier = [one.raw for one in beside]
        finding = findings.of_request(decision_id.lower(), folders, trust, earlier)
    else:
        raise CliError("--audit: is missing; give the folder `audit.dir` of the sidecar", USAGE)
    if output == "json":
        print_json(finding.as_json())
    else:
        terminal.print_text(*finding.lines())


def _list(listed: str | None, output: str) -> None:
    runbooks = {"alerts": ALERTS, "incidents": catalog.incidents()}.get(listed or "")
    if output == "json":
        print_json([_as_json(runbook) for runbook in runbooks or map(catalog.of_reason, Reason)])
    elif runbooks:
        table(["name", "title"], [(runbook.name, runbook.title) for runbook in runbooks])
    else:
        table(
            ["code", "slug", "status", "retryable", "title"],
            [(r.code, r.slug, r.status, _yes_no(r), r.title) for r in Reason],
        )


def _find(name: str) -> Runbook:
    runbook = catalog.find(name)
    if runbook is not None:
        return runbook
    # Reason codes are left out, because a similar code has nothing to do with the given one.
    names = [one.name for one in (*ALERTS, *catalog.incidents())] + [one.slug for one in Reason]
    by_words = {_words(one): one for one in names}
    similar = difflib.get_close_matches(_words(name[:64]), list(by_words), n=1, cutoff=0.7)
    advice = (
        f"did you mean {by_words[similar[0]]}?"
        if similar
        else "`epochgate explain --list` with `reasons`, `alerts` or `incidents` lists them"
    )
    raise CliError(f"unknown reason code, alert or incident: {name[:64]!r}; {advice}", USAGE)


def _words(name: str) -> str:
    return name.lower().removeprefix("epochgate").replace("-", "")


def _print_reason(reason: Reason) -> None:
    advice = ADVICE[reason.code]
    terminal.print_text(
        f"{reason.code} {reason.slug}: {reason.title}",
        "",
        f"Meaning     {advice.means}",
        f"What to do  {advice.check}",
        f"Status      {reason.status}",
        f"Retryable   {_yes_no(reason)}",
    )
    if reason in RETRY_NOTES:
        terminal.print_text(f"            {RETRY_NOTES[reason]}")


def _print_runbook(runbook: Runbook) -> None:
    lines = [f"{runbook.name}: {runbook.title}", ""]
    lines += _wrap("Symptoms  ", runbook.symptoms) + _wrap("Cause     ", runbook.cause)
    if runbook.variables:
        lines += ["", "Set these shell variables"]
        for variable, meaning in runbook.variables.items():
            lines += _wrap(f"  {variable}  ", meaning)
    lines += ["", "What to do"]
    for number, step in enumerate(runbook.steps, 1):
        lines += _wrap(f"{number:>3}. ", step.text)
        if step.command:
            lines.append(f"       {step.command}")  # in one line, so that it can be copied
    terminal.print_text(*lines)


def _print_related(runbook: Runbook) -> None:
    related = catalog.related(runbook)
    if related:
        width = max(len(other.name) for other in related)
        lines = [f"  {other.name:<{width}}  {other.title}" for other in related]
        terminal.print_text("", "See also, with `epochgate explain NAME`", *lines)


def _wrap(label: str, text: str) -> list[str]:
    return textwrap.wrap(
        text,
        _WIDTH,
        initial_indent=label,
        subsequent_indent=" " * len(label),
        break_long_words=False,
        break_on_hyphens=False,
    )


def _as_json(runbook: Runbook) -> dict[str, object]:
    shared: dict[str, object] = {
        "name": runbook.name,
        "kind": catalog.kind_of(runbook),
        "related": [other.name for other in catalog.related(runbook)],
    }
    reason = BY_CODE.get(runbook.name)
    if reason is None:
        return shared | {
            "title": runbook.title,
            "symptoms": runbook.symptoms,
            "cause": runbook.cause,
            "variables": dict(runbook.variables),
            "steps": [{"text": step.text, "command": step.command} for step in runbook.steps],
        }
    return {
        "code": reason.code,
        "slug": reason.slug,
        "title": reason.title,
        "status": reason.status,
        "retryable": reason.retryable,
        "retry_note": RETRY_NOTES.get(reason),
        "validation": reason.validation,
        "means": ADVICE[reason.code].means,
        "check": ADVICE[reason.code].check,
    } | shared


def _yes_no(reason: Reason) -> str:
    return "yes" if reason.retryable else "no"
