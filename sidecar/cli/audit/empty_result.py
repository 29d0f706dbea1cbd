"""Says how a search without a result was understood, so that nobody concludes too much from it."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from sidecar.audit.format import log_start
from sidecar.audit.read.query import RecordFilter
from sidecar.audit.subjects import digest
from sidecar.audit_report.wording import counted
from sidecar.core.wording import format_time_ms, list_names

LOGS_NAMED = 5


def describe(
    logs: Sequence[Path],
    wanted: RecordFilter,
    moment: int | str | None,
    typed: Mapping[str, object],
) -> Iterator[str]:
    """Yield lines about a search.

    Args:
        logs: The logs that were searched.
        wanted: The conditions.
        moment: The value of --in-flight.
        typed: The options of the command, which have the names that `wanted` has only as digests.
    """
    where = f"{counted(len(logs), 'log')} ({list_names(list(map(str, logs)), LOGS_NAMED)})"
    conditions = [*_of_names(wanted, typed), *_of_fields(wanted, moment)]
    if conditions:
        yield f"searched {where} for records that meet all of these conditions, and found none:"
        yield from (f"  {one}" for one in conditions)
    else:
        yield f"searched {where} without a condition, and found no record"
    if wanted.model is not None:
        yield "cannot tell for requests whose record names no model; `audit stats` counts them"
    if pruned := sum(log_start.read(log).pruned for log in logs):
        yield f"cannot tell for {counted(pruned, 'pruned record')}, unless these logs have a copy"


def _of_names(wanted: RecordFilter, typed: Mapping[str, object]) -> Iterator[str]:
    if wanted.subjects:
        name, digests = typed.get("subject"), " or ".join(sorted(wanted.subjects))
        if not isinstance(name, str) or any(one in name.lower() for one in wanted.subjects):
            yield f"the subject has the digest {digests}"
        else:
            advice = "; if this is a digest, use --subject-digest" if _is_digest(name) else ""
            yield f"the subject has exactly the name {name!r}, in this letter case{advice}"
    if wanted.tenants:
        yield f"the tenant has exactly the name {typed.get('tenant')!r}, in this letter case"


def _is_digest(text: str) -> bool:
    try:
        digest.parse(text)
    except ValueError:
        return False
    return True


def _of_fields(wanted: RecordFilter, moment: int | str | None) -> Iterator[str]:
    if wanted.since is not None:
        yield f"the time is {format_time_ms(wanted.since)} or later"
    if wanted.until is not None:
        yield f"the time is before {format_time_ms(wanted.until)}"
    if moment is not None:
        when = f"the halt {moment}" if isinstance(moment, str) else format_time_ms(moment)
        yield f"the request was running at {when}"
    for what, words in (("type", wanted.types), ("end of the request", wanted.ends)):
        if words:
            yield f"the {what} is {' or '.join(sorted(words))}"
    values = {
        "decision": wanted.decision,
        "reason": wanted.reason,
        "name of the route": wanted.route,
        "trace ID": wanted.trace,
        "decision ID": wanted.request,
        "decision ID of the parent": wanted.parent,
        "kind of order": wanted.action,
        "ID of the order": wanted.order,
        "requested or served model": wanted.model,
        "tool": wanted.tool,
        "name in the client's certificate": wanted.caller,
    }
    yield from (f"the {what} is {value!r}" for what, value in values.items() if value is not None)
    if wanted.is_observed is not None:
        yield f"the request was {'' if wanted.is_observed else 'not '}let through by observe mode"
    if wanted.is_test is not None:
        yield f"the request is {'' if wanted.is_test else 'not '}marked as a test"
