"""`epochgate governance instances`: which sidecars reported in a period, and with which logs."""

from collections.abc import Iterator

import click
import msgspec

from sidecar import terminal
from sidecar.audit_report.period import Period
from sidecar.authority.evidence.instance_history import Instances
from sidecar.authority.instances.day_list import ListedInstance
from sidecar.cli.options.common_options import output_option
from sidecar.cli.options.governance_options import GovernanceOptions, governance_options
from sidecar.cli.options.period_options import period_options
from sidecar.core.wording import format_time_ms

EXAMPLE = """\b
Example:
  epochgate governance instances --since 1h
"""
NO_LIST = (
    "no list of instances covers this time; an authority keeps one if it has a log key "
    "(spec.keys.log), and the first release keeps none"
)


@click.command(epilog=EXAMPLE)
@governance_options
@period_options
@output_option
@click.pass_context
def instances(
    context: click.Context, /, governance: GovernanceOptions, period: Period, output: str
) -> None:
    """Verify the lists of sidecars, and show the sidecars that reported in a period.

    LOGS is the number of audit logs of a sidecar, and RECORDS the sum of their last checkpoints on
    the days of the period. The times are those of the authority. The command also says which times
    no list covers, because other sidecars may have run then.

    Exit status 80: a list is damaged, missing or replaced. 81: there is no list for the period.
    """
    lists = governance.load(period, required=True).instances
    found, faults = lists.during(period), lists.faults_during(period)
    covered = [one for one in lists.covered if period.overlaps(one.since_ms, one.until_ms)]
    if output == "json":
        spans = {"covered": covered, "gaps": lists.gaps(period)}
        more = msgspec.to_builtins({**spans, "surplus": lists.surplus_during(period)})
        shown = [_instance_json(one) for one in found]
        terminal.print_json({"instances": shown, **more, "faults": faults})
    else:
        headers = ("instance", "service", "version", "first report", "last report", "logs")
        terminal.table((*headers, "records"), map(_row, found))
        if covered:
            first, last = format_time_ms(covered[0].since_ms), format_time_ms(covered[-1].until_ms)
            terminal.print_text(f"the lists reach from {first} to {last}", err=True)
        for warning in _warnings(lists, period) if covered else [NO_LIST]:
            terminal.print_text(f"warning: {warning}", err=True)
        for fault in faults:
            terminal.print_text(f"failed: {fault}", err=True)
    if faults:
        context.exit(terminal.VERIFICATION_FAILED)
    context.exit(0 if covered or found else terminal.UNVERIFIABLE)


def _row(one: ListedInstance) -> list[object]:
    return [
        one.instance,
        one.service,
        one.version,
        format_time_ms(one.first_report_ms),
        format_time_ms(one.last_report_ms),
        len(one.logs),
        sum(log.size for log in one.logs),
    ]


def _instance_json(one: ListedInstance) -> dict[str, object]:
    logs = [{**msgspec.to_builtins(log), "vkey": str(one.log_key(log))} for log in one.logs]
    return {**msgspec.to_builtins(one), "logs": logs}


def _warnings(lists: Instances, period: Period) -> Iterator[str]:
    for gap in lists.gaps(period):
        yield f"no list covers {format_time_ms(gap.since_ms)} to {format_time_ms(gap.until_ms)}"
    for one in lists.surplus_during(period):
        more = ", ..." if one.count > len(one.names) else ""
        yield (
            f"from {format_time_ms(one.since_ms)} to {format_time_ms(one.until_ms)}, a full list "
            f"left out at least {one.count} instances or logs of them: {', '.join(one.names)}{more}"
        )
