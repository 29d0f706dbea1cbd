"""The options with which `audit query` and `stats` select records, and the search itself."""

import functools
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar, get_args

import click

from sidecar import terminal
from sidecar.audit.read import in_flight, journal_set, outcomes, query
from sidecar.audit.read.query import RecordFilter, Stats
from sidecar.audit.subjects.digest import KeyedDigest
from sidecar.audit.subjects.key_check import KeyCheck
from sidecar.audit_report.period import Period
from sidecar.cli.audit import empty_result
from sidecar.cli.options.common_options import EXISTING_FOLDER, Word
from sidecar.cli.options.journal_options import progress_reporter
from sidecar.cli.options.period_options import TIME, period_options
from sidecar.cli.options.subject_options import check_keys, subject_options
from sidecar.core.log.record import Record, StateType
from sidecar.core.reason import BY_CODE
from sidecar.core.request import caller_names, requested_model

F = TypeVar("F", bound=Callable[..., object])

TYPES = ("decision", "outcome", *get_args(StateType))
_ORDER_ID = re.compile(r"[0-9a-f]{32}")


def _parse_order(_: click.Context, __: click.Parameter, value: str | None) -> str | None:
    if value is None or _ORDER_ID.fullmatch(value := value.strip().lower()):
        return value
    raise click.BadParameter(f"{value!r} is no ID of 32 hex digits; see: epochgate halts")


def _parse_moment(
    context: click.Context, option: click.Parameter, value: str | None
) -> int | str | None:
    if value is None:
        return None
    if _ORDER_ID.fullmatch(order := value.strip().lower()):
        return order
    try:
        return TIME.convert(value, option, context)
    except click.BadParameter:
        raise click.BadParameter(
            f"{value!r} must be the ID of a halt, or a time like 15m or 2026-11-26T05:00:00Z"
        ) from None


def _parse_reason(_: click.Context, __: click.Parameter, value: str | None) -> str | None:
    if value is None or value.upper() in BY_CODE:
        return value and value.upper()
    for code, reason in BY_CODE.items():
        if reason.slug == value.lower():
            return code
    raise click.BadParameter(f"{value!r} is no reason code; see: epochgate explain")


def _parse_name(_: click.Context, __: click.Parameter, value: str | None) -> str | None:
    return value and requested_model.recorded_name(value.encode(errors="surrogateescape"))


def _parse_caller(_: click.Context, __: click.Parameter, value: str | None) -> str | None:
    if value is None or caller_names.checked(value):
        return value and caller_names.checked(value)
    raise click.BadParameter(f"{value!r} must be {caller_names.RULE}")


_FILTERS = (
    click.option(
        "--type",
        "types",
        type=Word(TYPES),
        multiple=True,
        metavar="TYPE",
        help=f"Only records of this type: {', '.join(TYPES)}. Can be repeated.",
    ),
    click.option(
        "--decision", type=Word(["permit", "deny"]), help="Only decisions with this result."
    ),
    click.option(
        "--end",
        "--outcome",
        "ends",
        type=Word(outcomes.KINDS),
        multiple=True,
        help="Only the last record of requests that ended in this way. A request that the "
        "sidecar has cut ends with abort. Can be repeated.",
    ),
    click.option(
        "--in-flight",
        "moment",
        callback=_parse_moment,
        metavar="HALT_ID|TIME",
        help="Only the records of requests that were running when this halt arrived, or "
        "at this time.",
    ),
    click.option(
        "--kind", "action", type=Word(["halt", "clear"]), help="Only halts, or only clears."
    ),
    click.option(
        "--order",
        callback=_parse_order,
        metavar="ID",
        help="Only the halt or clear with this ID, and the clears that name the ID.",
    ),
    click.option(
        "--reason",
        callback=_parse_reason,
        help="Only records with this reason code or slug, such as EG102 or lease-expired.",
    ),
    click.option("--route", help="Only decisions about requests that take this route."),
    click.option("--trace", help="Only decisions with this W3C trace ID."),
    click.option("--request", help="Only the records about the request with this decision ID."),
    click.option(
        "--parent", help="Only decisions about children of the request with this decision ID."
    ),
    click.option(
        "--model",
        callback=_parse_name,
        metavar="NAME",
        help="Only the requests that asked for this model or were served by it, as far as "
        "the sidecar knew it. Like a halt, the search ignores letter case, a default "
        "tag and a registry.",
    ),
    click.option(
        "--tool",
        callback=_parse_name,
        metavar="NAME",
        help="Only the requests that called this MCP tool, in any letter case.",
    ),
    click.option(
        "--observed/--no-observed",
        "is_observed",
        default=None,
        help="Only, or without, the requests that were let through only because of observe mode.",
    ),
    click.option(
        "--tests/--no-tests",
        "is_test",
        default=None,
        help="Only, or without, the requests that say that they are tests, such as those "
        "of `conformance` and `bench`. Any client can say so.",
    ),
    click.option(
        "--caller",
        callback=_parse_caller,
        metavar="NAME",
        help="Only the requests whose client proved this SPIFFE ID or DNS name with a "
        "certificate. If the policy records it as a digest, use --subject.",
    ),
    click.option(
        "--tenant", metavar="NAME", help="Only the requests of this tenant. Needs --digest-key."
    ),
)
_PLAIN_FIELDS = (
    "decision",
    "reason",
    "route",
    "trace",
    "request",
    "parent",
    "action",
    "order",
    "model",
    "tool",
    "caller",
    "is_observed",
    "is_test",
)


@dataclass(frozen=True, slots=True)
class Search:
    """What the user searches for, and where.

    Attributes:
        logs: The folders of the logs, without those that are part of another one.
        wanted: The conditions.
        moment: The value of --in-flight.
        key_checks: What a search for a caller or a tenant cannot find.
    """

    logs: list[Path]
    wanted: RecordFilter
    moment: int | str | None
    key_checks: list[KeyCheck]

    def records(self, totals: Stats) -> Iterator[tuple[bytes, Record]]:
        """Yield the matching records log by log. `totals` counts the lines that are no records."""
        progress, has_moment = progress_reporter(), False
        for log, first_index in query.first_new_indexes(self.logs).items():
            requests = None
            if self.moment is not None:
                records = (entry for _, entry in query.search(log, RecordFilter(), progress))
                if (requests := in_flight.running_at(records, self.moment)) is None:
                    continue
            has_moment = True
            wanted = replace(self.wanted, requests=requests, first_index=first_index)
            yield from query.search(log, wanted, progress, totals)
        if not has_moment:
            terminal.show_progress("")
            terminal.print_text(
                f"the log contains no halt {self.moment}; use --kind halt", err=True
            )

    def print_notes(self, totals: Stats, *, is_empty: bool) -> None:
        """Say on standard error which records the search may have missed."""
        terminal.show_progress("")
        if is_empty:
            typed = click.get_current_context().params
            lines = empty_result.describe(self.logs, self.wanted, self.moment, typed)
            terminal.print_text(*lines, err=True)
        for check in self.key_checks:
            terminal.print_text(*check.notes(), err=True)
        if totals.unsearchable:
            terminal.print_text(
                f"{totals.unsearchable:,} denials were only counted, so this search cannot find "
                "them; list the counts with --type gap",
                err=True,
            )
        if totals.unreadable:
            problem = f"{totals.unreadable} lines are no records; see: audit verify"
            terminal.print_text(problem, err=True)


def search_options(command: F) -> F:
    """Add the argument LOGS and the options that select records, passed as `search`."""

    @functools.wraps(command)
    def call(
        *,
        folders: tuple[Path, ...],
        period: Period,
        subject: tuple[KeyedDigest, ...],
        tenant: tuple[KeyedDigest, ...],
        moment: int | str | None,
        **options: Any,  # noqa: ANN401, click's
    ) -> object:
        logs = journal_set.find_distinct(folders)
        wanted = RecordFilter(
            period.since_ms,
            period.until_ms,
            frozenset(options.pop("types")),
            ends=frozenset(options.pop("ends")),
            subjects=frozenset(one.value for one in subject),
            tenants=frozenset(one.value for one in tenant),
            **{name: options.pop(name) for name in _PLAIN_FIELDS},
        )
        checks = [check_keys(logs, subject, period)] if subject else []
        checks += [check_keys(logs, tenant, period, "tenant")] if tenant else []
        return command(search=Search(logs, wanted, moment, checks), **options)

    decorated: Callable[..., object] = subject_options(call)
    for option in reversed(_FILTERS):
        decorated = option(decorated)
    logs = click.argument(
        "folders", type=EXISTING_FOLDER, nargs=-1, required=True, metavar="LOGS..."
    )
    return logs(period_options(decorated))  # type: ignore[return-value]
