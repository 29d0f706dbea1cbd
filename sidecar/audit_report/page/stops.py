"""Section 4: each halt, who ordered and cleared it, and what it did in each log."""

from sidecar.audit_report.page import parts, words
from sidecar.audit_report.page.markup import Content, Html, element, joined, plain_element
from sidecar.audit_report.page.parts import LogNumbers
from sidecar.audit_report.stops.section import Section
from sidecar.audit_report.stops.stop import Effect, Moment, Order, Stop

STOPS_MAX = 100
EFFECTS_MAX = 25  # logs for each stop

_TERMS = (
    "A halt stops all requests, or those in its *scope*, until a signed *clear* ends it. A *drill* "
    "tests the delivery of a halt and stops nothing. A gate goes into *quarantine* by itself if it "
    "sees signed statements that contradict each other. *Signed by* is what the signatures prove. "
    "*Says it is* is a name that somebody typed, which nothing proves."
)
_VOID = "Its keys were revoked later, so gates that start after that obey the halt again."


def render(section: Section, numbers: LogNumbers) -> Html:
    """Return the section."""
    lead = "The evidence shows no halt, drill or quarantine in the period."
    if section.stops:
        lead = (
            f"The period has {kinds(section)}. The gates refused "
            f"{words.plural(section.refused, 'request')} because of a stop, and cut "
            f"{words.plural(section.cut, 'running request')}."
        )
    return parts.section(
        4,
        element("p", "lead", lead),
        bool(section.stops) and parts.explanation(_TERMS),
        parts.bullets([[parts.label("fault", "fault"), " ", text] for text in section.faults]),
        (_stop(stop, numbers) for stop in section.stops[:STOPS_MAX]),
        parts.left_out(len(section.stops) - STOPS_MAX, 0),
        bool(section.limits) and parts.heading("What the records do not show"),
        parts.bullets(section.limits),
    )


def kinds(section: Section) -> str:
    """Return a text such as `2 halts and 1 drill`."""
    found = [stop.kind for stop in section.stops]
    return words.listed(words.plural(found.count(kind), kind) for kind in found)


def _stop(stop: Stop, numbers: LogNumbers) -> Html:
    counts = stop.counts
    state = stop.state != "drill" and parts.label(
        "in force at the end of the period" if stop.state == "in force" else stop.state,
        "warning" if stop.state == "in force" else "plain",
    )
    passed = joined(
        [
            f"{counts.passed_before:,} after the signing, before the gate had the order",
            bool(counts.maybe_passed_before)
            and f"{counts.maybe_passed_before:,} more in that time, whose scope is not recorded",
            [parts.count(counts.passed_during, "fault"), " while the gate had the order"],
        ],
        "; ",
    )
    shared = f" ({counts.shared:,} of these also count for another stop)" if counts.shared else ""
    stops_requests = stop.kind != "drill"
    # If rows are left out, those with a fault, without an answer, or with a long delay remain.
    effects = sorted(
        stop.effects,
        key=lambda one: (-one.counts.passed_during, one.obeyed is not None, -(one.delay_ms or 0)),
    )
    return element(
        "div",
        "card",
        parts.heading([f"{stop.kind.capitalize()} of ", parts.time(stop.began_at), " ", state]),
        parts.facts(
            ("Scope", "all requests" if stop.scope == "global" else stop.scope),
            ("Ordered", stop.halt is not None and _order(stop.halt)),
            *(("Cleared", _order(clear, "Drafted at ")) for clear in stop.clears),
            (
                "Stopped",
                stops_requests and f"{counts.refused:,} refused, {counts.cut:,} cut{shared}",
            ),
            ("Permitted in its scope", stops_requests and passed),
            ("ID", parts.code(stop.id)),
        ),
        parts.table(
            ("Log", "Took effect", "#Delay", "Open again", "#Refused", "#Cut", "#Permitted"),
            effects,
            lambda effect: _effect(effect, numbers),
            most=EFFECTS_MAX,
            not_stored=stop.effects_left_out,
        ),
    )


def _order(order: Order, dated: str = "") -> Content:
    signers: Content = parts.label("signatures not checked", "open")
    if order.signed_by is not None:
        signers = ["Signed by ", plain_element("bdi", str(order.signed_by))]
    recorded: Content = "No governance log of an authority contains this order."
    if order.recorded_at is not None:
        recorded = ["An authority recorded it at ", parts.time(order.recorded_at), "."]
    return parts.lines(
        [dated, parts.time(order.issued_at), ", reason given: ", parts.quote(order.reason)],
        signers,
        order.is_void and (parts.label("void", "warning"), " ", _VOID),
        parts.small("Says it is ", parts.quote(order.says_it_is), ". ", recorded),
    )


def _effect(effect: Effect, numbers: LogNumbers) -> list[Content]:
    counts = effect.counts
    cleared = "" if effect.cleared is None else f"clear: record\xa0{effect.cleared.record}"
    return [
        parts.lines(numbers.log(effect.log), effect.note and parts.small(effect.note)),
        _moment(effect.obeyed),
        None if effect.delay_ms is None else words.duration(effect.delay_ms),
        [_moment(effect.resumed), effect.resumed is None and parts.lines(parts.small(cleared))],
        parts.count(counts.refused),
        parts.count(counts.cut),
        parts.count(
            counts.passed_before + counts.passed_during,
            "fault" if counts.passed_during else "plain",
        ),
    ]


def _moment(moment: Moment | None) -> Content:
    if moment is None:
        return parts.small("not recorded")
    return parts.lines(parts.time(moment.at), parts.small(f"record\xa0{moment.record}"))
