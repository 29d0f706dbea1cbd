"""What `epochgate explain` says about a decision whose record was pruned: when, and where it is."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from sidecar.audit.format import log_start
from sidecar.audit.read import journal_set, lookup, query
from sidecar.audit.read.query import RecordFilter
from sidecar.audit.write.early_prune import ARCHIVES_FIELD, CONFIRMED_FIELD, REFUSED_FIELD
from sidecar.core.log import record
from sidecar.core.log.record import StateChangeRecord
from sidecar.core.wording import format_time_ms

_CAUSES = {
    "retention": ", because it was older than `audit.retention`",
    "budget": " to make room",
    "command": " by `epochgate audit prune`",
}


def describe(decision_id: str, logs: Sequence[Path]) -> str | None:
    """Return what became of a decision that is in no log; None if no log can have pruned it."""
    boot, _, number = decision_id.partition("-")
    index = int(number)
    pruned = [log for log in logs if index < log_start.read(log).pruned]
    for log in pruned:
        if _first_boot(log) == boot:
            return f"{log}: the record of the decision {decision_id} {_fate(log, index)}"
    if not pruned or any(journal_set.has_boot(log, boot) for log in logs):
        return None
    fates = " ".join(f"Record {index} of {log} {_fate(log, index)}" for log in pruned)
    return (
        f"the record of the decision {decision_id} may have been pruned. {fates} The remaining "
        "records are from later processes, so they do not show whether this was the decision, or "
        "whether another pod made it."
    )


def _first_boot(log: Path) -> str | None:
    first = log_start.read(log).pruned
    return next(
        (record.parse(one).boot for one in lookup.lines_between(log, first, first + 1)), None
    )


def _fate(log: Path, index: int) -> str:
    """Return when and why a record was pruned, and where copies are."""
    found = query.search(log, RecordFilter(types=frozenset({"prune"})))
    prunes = (one for _, one in found if isinstance(one, StateChangeRecord))
    for position, prune in enumerate(prunes):
        detail = prune.detail
        size, removed = detail.get("size"), detail.get("segments")
        if not isinstance(size, int) or size <= index:
            continue
        if not position and not (isinstance(removed, list) and removed[:1] == [0]):
            # An earlier `prune` record was pruned too, and may be the one that removed the record.
            latest = " ".join(_copies(detail, index))
            return f"was pruned at {format_time_ms(prune.ts)} or earlier. If it was then: {latest}"
        cause = _CAUSES.get(str(detail.get("cause")), "")
        return (
            f"was pruned at {format_time_ms(prune.ts)}{cause}. {' '.join(_copies(detail, index))}"
        )
    return "was pruned, but no record says when; check the log with `epochgate audit verify`."


def _copies(detail: Mapping[str, object], index: int) -> Iterator[str]:
    """Yield sentences about the copies of a record that a `prune` record has removed."""
    confirmed, archives = detail.get(CONFIRMED_FIELD), detail.get(ARCHIVES_FIELD)
    if not isinstance(confirmed, dict) or (archives is None and detail.get("cause") == "command"):
        yield "The log does not say where copies went; look in your archives and in `audit.sinks`."
        return
    sinks = [name for name, count in confirmed.items() if isinstance(count, int) and index < count]
    folders = archives if isinstance(archives, list) else []
    for folder in folders:
        yield f"It was copied to {folder}; give this folder with --audit."
    for name in sinks:
        doubt = ", but may have rejected it" if _is_refused(detail, name, index) else ""
        yield f"The sink {name} got it{doubt}."
    if not sinks and not folders:
        yield "No sink had confirmed it, and the log names no archive."


def _is_refused(detail: Mapping[str, object], sink: str, index: int) -> bool:
    by_sink = detail.get(REFUSED_FIELD)
    match by_sink.get(sink) if isinstance(by_sink, dict) else None:
        case {"first": int(first), "last": int(last)}:
            return first <= index <= last
        case _:
            return False
