"""`epochgate audit lineage`: show the parents and the children of a decision."""

from collections.abc import Mapping
from pathlib import Path

import click
import msgspec

from sidecar import terminal
from sidecar.audit.read import journal_set
from sidecar.audit.read.lineage import Relative, find_relatives
from sidecar.cli.options.common_options import EXISTING_FOLDER, text_output_option
from sidecar.cli.options.journal_options import format_record, progress_reporter
from sidecar.terminal import print_json

INDENT = "  "


@click.command(epilog="\b\nExample:\n  epochgate audit lineage DECISION_ID AUDIT_FOLDER")
@click.argument("decision_id", metavar="ID")
@click.argument("folders", type=EXISTING_FOLDER, nargs=-1, required=True, metavar="FOLDER...")
@text_output_option
@click.pass_context
def lineage(
    context: click.Context, decision_id: str, folders: tuple[Path, ...], output: str
) -> None:
    """Show the parents and children of a request.

    ID is the decision ID of the request. If an agent handles request A and then sends request B, A
    is the parent of B. Each pod records only its own decisions, so give the audit logs of all pods.
    If the logs contain B but not A, the command shows A as missing. The records are not verified.

    Exit status 1: no log contains the decision ID.
    """
    journals = journal_set.find_distinct(folders)
    relatives = find_relatives(journals, decision_id, progress_reporter())
    terminal.show_progress("")
    if output == "json":
        print_json([_relative_json(relative) for relative in relatives])
    else:
        for relative in relatives:
            terminal.print_text(_format_relative(relative, decision_id))
    is_recorded = any(
        relative.record is not None for relative in relatives if relative.decision_id == decision_id
    )
    context.exit(0 if is_recorded else 1)


def _format_relative(relative: Relative, searched_id: str) -> str:
    mark = "> " if relative.decision_id == searched_id else "  "
    text = (
        "missing"
        if relative.record is None
        else f"{format_record(relative.record)} at={relative.record.inst}"
    )
    name = f" id={relative.decision_id}" if relative.record is None else ""
    return f"{mark}{INDENT * relative.depth}{text}{name}"


def _relative_json(relative: Relative) -> Mapping[str, object]:
    return {
        "decision_id": relative.decision_id,
        "depth": relative.depth,
        "record": None if relative.record is None else msgspec.to_builtins(relative.record),
    }
