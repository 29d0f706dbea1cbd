"""Print halts, drills and quarantines: a table of all, and then the orders and effects of each."""

from collections.abc import Sequence

import msgspec

from sidecar import terminal
from sidecar.audit_report.stops.stop import Counts, Effect, Moment, Order, Stop
from sidecar.core.wording import format_time_ms

_EFFECT_HEADERS = ("log", "obeyed", "delay", "resumed", "refused", "cut", "passed before")


def print_stops(stops: Sequence[Stop], *, has_logs: bool) -> None:
    """Print stops for people. Drills get details only if logs were read."""
    terminal.table(["id", "scope", "state", "when", "reason"], map(_row, stops))
    for stop in stops:
        if stop.kind == "drill" and not has_logs:
            continue
        scope = f" of {stop.scope}" if stop.scope not in ("", "global", "drill") else ""
        terminal.print_text("", f"{stop.kind} {stop.id}{scope}")
        if stop.halt is not None:
            _print_order("ordered", stop.halt)
        for clear in stop.clears:
            _print_order("cleared", clear)
        if has_logs:
            _print_effects(stop)


def as_json(stop: Stop, *, has_logs: bool) -> dict[str, object]:
    """Return a stop as JSON values. Without logs, it has no effects and no counts."""
    kind, _, value = (stop.scope or stop.kind).partition(":")
    fields: dict[str, object] = msgspec.to_builtins(stop)
    wanted = ("kind", "halt", "clears", *(("effects", "effects_left_out", "counts") * has_logs))
    return {
        "id": stop.id,
        "scope": kind,
        "value": value,
        "state": stop.state,
        "issued_at": stop.began_at,
        "requested_by": stop.halt and stop.halt.says_it_is,
        "reason": stop.halt and stop.halt.reason,
        **{name: fields[name] for name in wanted},
    }


def _row(stop: Stop) -> list[object]:
    when, reason = format_time_ms(stop.began_at), stop.halt and stop.halt.reason
    return [stop.id, stop.scope or stop.kind, stop.state, when, reason]


def _print_order(title: str, order: Order) -> None:
    for name, value in (
        (title, format_time_ms(order.issued_at)),
        ("  signed by", order.signed_by or "not known"),
        ("  says it is", order.says_it_is),
        ("  reason", order.reason),
    ):
        terminal.print_text(f"  {name + ':':14}{value}")
    if order.is_void:
        terminal.print_text("    This clear no longer counts, because its keys were revoked.")


def _print_effects(stop: Stop) -> None:
    if not stop.effects:
        terminal.print_text("  None of these logs belongs to a sidecar that it concerned.")
        return
    terminal.print_text()
    rows = [_effect_row(effect) for effect in stop.effects]
    if stop.kind == "drill":
        terminal.table(["log", "received", "delay"], (row[:3] for row in rows))
    else:
        total = [["all", "", "", "", *_counts(stop.counts)]] if len(rows) > 1 else []
        terminal.table(_EFFECT_HEADERS, [*rows, *total])
    if stop.effects_left_out:
        terminal.print_text(f"{stop.effects_left_out} more logs are counted, but not listed.")
    for effect in stop.effects:
        if effect.note:
            terminal.print_text(f"{_name(effect)}: {effect.note}")


def _effect_row(effect: Effect) -> list[object]:
    delay = None if effect.delay_ms is None else f"{effect.delay_ms} ms"
    times = (_time(effect.obeyed), delay, _time(effect.resumed))
    return [_name(effect), *times, *_counts(effect.counts)]


def _counts(counts: Counts) -> tuple[object, ...]:
    maybe = f", perhaps {counts.maybe_passed_before} more" if counts.maybe_passed_before else ""
    return counts.refused, counts.cut, f"{counts.passed_before}{maybe}"


def _name(effect: Effect) -> str:
    return effect.log.rpartition("/")[2]


def _time(moment: Moment | None) -> str | None:
    return None if moment is None else format_time_ms(moment.at)
