"""The command `epochgate explain`: prints the runbook of a reason code, an alert or an incident."""

import difflib
import textwrap

import click

from sidecar.cli.options.common_options import output_option
from sidecar.cli.output import console
from sidecar.cli.output.console import USAGE, CliError, print_json, table
from sidecar.core.reason import BY_CODE, Reason
from sidecar.explain import catalog
from sidecar.explain.advice import ADVICE
from sidecar.explain.alerts import ALERTS
from sidecar.explain.runbook import Runbook

_WIDTH = 100
_EXAMPLES = """\b
Examples:
  epochgate explain EG102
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
@output_option
def explain(name: str | None, listed: str | None, output: str) -> None:
    """Explain a reason code, an alert or an incident, and say what to do.

    NAME is the reason code of a denial, such as EG102, or its slug, such as lease-expired. It can
    also be the name of an alert or of an incident. Without NAME, the command lists all reason
    codes.
    """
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
    console.print_text(
        f"{reason.code} {reason.slug}: {reason.title}",
        "",
        f"Meaning     {advice.means}",
        f"What to do  {advice.check}",
        f"Status      {reason.status}",
        f"Retryable   {_yes_no(reason)}",
    )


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
    console.print_text(*lines)


def _print_related(runbook: Runbook) -> None:
    related = catalog.related(runbook)
    if related:
        width = max(len(other.name) for other in related)
        lines = [f"  {other.name:<{width}}  {other.title}" for other in related]
        console.print_text("", "See also, with `epochgate explain NAME`", *lines)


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
        "validation": reason.validation,
        "means": ADVICE[reason.code].means,
        "check": ADVICE[reason.code].check,
    } | shared


def _yes_no(reason: Reason) -> str:
    return "yes" if reason.retryable else "no"
