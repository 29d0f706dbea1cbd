"""`epochgate conformance`: check every requirement of EG-PROTOCOL-001 on a running deployment."""

import sys
from pathlib import Path

import click
import msgspec

from sidecar import terminal
from sidecar.cli.options.common_options import output_option
from sidecar.deployment.conformance import campaign, installation, outcome, target
from sidecar.deployment.conformance.check import Result
from sidecar.deployment.conformance.checks import all_checks
from sidecar.deployment.local_fleet.transport import Transport
from sidecar.explain.requirement_results import GAP, ItemResult, Run
from sidecar.explain.requirements import ITEMS

EXAMPLE = """\b
Example:
  epochgate conformance
  epochgate conformance --only 4.6 --only 8.3
  epochgate conformance --transport http2-tls
  epochgate conformance --against http://127.0.0.1:17011,http://127.0.0.1:17001
  epochgate conformance --config sidecar.yaml
"""
FOLDER = click.Path(path_type=Path, file_okay=False)
FILE = click.Path(path_type=Path, dir_okay=False)


@click.command(epilog=EXAMPLE)
@click.option(
    "--only",
    multiple=True,
    metavar="ITEM",
    help="Run only the checks that belong to ITEM. ITEM is a requirement such as 4.6, a section "
    "such as 4, or the name of a check. Can be repeated.",
)
@click.option(
    "--list",
    "is_listing",
    is_flag=True,
    help="List all requirements with their checks, but run no check.",
)
@click.option(
    "--against",
    metavar="STATUS[,INBOUND]",
    help="STATUS is the URL of the status port of a running sidecar. INBOUND is the URL to which "
    "clients send requests. Some checks also need INBOUND. The command inspects this sidecar "
    "without changing anything.",
)
@click.option(
    "--audit",
    type=FOLDER,
    help="Folder of the audit log of the running sidecar. Only used with --against.",
)
@click.option(
    "--config",
    type=FILE,
    help="Configuration file of a running sidecar. The command inspects this sidecar without "
    "changing anything.",
)
@click.option(
    "--transport",
    type=click.Choice([one.value for one in Transport]),
    help="Send requests over HTTP/1.1 or HTTP/2, without or with TLS. The sidecars of the test "
    "fleet reach their upstream in the same way.  [default: http1, or http1-tls if the running "
    "sidecar has TLS]",
)
@click.option(
    "--dir",
    "folder",
    type=FOLDER,
    help="Folder for the files of the test fleet.  [default: a temporary folder]",
)
@click.option(
    "--keep",
    is_flag=True,
    help="Keep the temporary folder of the test fleet, even if all checks pass.",
)
@output_option
def conformance(
    *,
    only: tuple[str, ...],
    is_listing: bool,
    against: str | None,
    audit: Path | None,
    config: Path | None,
    transport: str | None,
    folder: Path | None,
    keep: bool,
    output: str,
) -> None:
    """Test each requirement of Epochgate's specification, and show the results.

    The specification, EG-PROTOCOL-001, is the list of requirements that Epochgate was built to
    meet. Auditors use the results as evidence; you do not need them to run a fleet. --list prints
    the requirements.

    By default, the command starts a test fleet on loopback ports and causes faults in it. With
    --against or --config, the command inspects a running sidecar instead, and skips checks that
    cause faults. A requirement is held only if all of its checks ran. Otherwise it is held in part,
    not tested, or not demanded by the epoch of that sidecar.

    The exit status is 0 if no check has failed.
    """
    checks = all_checks.EVERY
    chosen = campaign.choose(checks, only)
    available = outcome.by_item((check.name, check.items) for check in checks)
    if is_listing:
        print_items(available, output)
        return
    wanted = None if transport is None else Transport(transport)
    view = target.find_view(against, audit, config, wanted)
    run, not_demanded = installation.inspect(view, wanted or Transport.HTTP1)
    if view is not None:
        results = campaign.inspect(view, chosen)
    else:
        results = campaign.run(chosen, folder, keep=keep, transport=wanted or Transport.HTTP1)
    print_results(run, outcome.rows(results, available, not_demanded), results, output)
    sys.exit(terminal.OK if all(result.held for result in results) else terminal.FAILURE)


def print_items(available: dict[str, list[str]], output: str) -> None:
    """Print each item with the names of its checks."""
    if output == "json":
        terminal.print_json(
            [
                {
                    "item": item.id,
                    "requirement": item.words,
                    "mechanism": item.mechanism,
                    "reasons": item.codes,
                    "missing": item.missing,
                    "checks": available.get(item.id, []),
                }
                for item in ITEMS
            ]
        )
        return
    headers = ("item", "requirement", "mechanism", "reasons", "checks")
    rows = [
        (
            item.id,
            item.words,
            item.mechanism,
            item.codes or None,
            ", ".join(available.get(item.id, ())) or GAP,
        )
        for item in ITEMS
    ]
    terminal.table(headers, rows)


def print_results(run: Run, rows: list[ItemResult], results: list[Result], output: str) -> None:
    """Print the result of each item, and with JSON also of each check."""
    if output == "json":
        terminal.print_json(
            {
                "summary": outcome.count_results(rows),
                "run": msgspec.to_builtins(run),
                "items": msgspec.to_builtins(rows),
                "checks": [
                    {
                        "check": result.check,
                        "items": list(result.items),
                        "seen": result.seen,
                        "held": result.held,
                        "ms": result.spent_ms,
                    }
                    for result in results
                ],
            }
        )
        return
    terminal.print_text()
    headers = ("item", "requirement", "mechanism", "seen", "result")
    cells = [
        (row.item, row.requirement, row.mechanism, row.seen, outcome.describe(row)) for row in rows
    ]
    terminal.table(headers, cells)
    terminal.print_text("", f"{len(rows)} items: {outcome.count_results(rows)}")
    terminal.print_text(installation.describe(run))
