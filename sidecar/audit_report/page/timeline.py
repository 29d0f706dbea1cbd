"""The time line: requests, epochs, observe mode, stops and logs on one axis.

Each row is an SVG whose positions are percentages, so its text keeps its size at any width.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from sidecar.audit_report.decisions.section import Timeline
from sidecar.audit_report.document import Report
from sidecar.audit_report.logs.section import Log
from sidecar.audit_report.page import logs, parts, words
from sidecar.audit_report.page.markup import Content, Html, element, plain_element
from sidecar.audit_report.page.parts import LogNumbers
from sidecar.audit_report.stops.stop import Stop

LOG_ROWS_MAX = 14  # further logs share one row for each result
BAR_MIN = 0.5  # percent; a shorter bar could not be seen
NAMED_BAR_MIN = 4.0  # percent
_MINUTE_MS, _DAY_MS = 60_000, 86_400_000
_STEPS_MS = (
    *(1000 * seconds for seconds in (1, 2, 5, 10, 15, 30)),
    *(_MINUTE_MS * minutes for minutes in (1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720)),
    *(_DAY_MS * days for days in (1, 2, 7, 14, 28, 56, 91, 182, 364)),
)
_PATTERNS = Html(
    '<svg class="patterns" aria-hidden="true"><defs>'
    '<pattern id="stripes" width="5" height="5" patternUnits="userSpaceOnUse" '
    'patternTransform="rotate(45)"><path d="M0 0h5v5H0z"/><path d="M0 0h2v5H0z"/></pattern>'
    '<pattern id="crosses" width="6" height="6" patternUnits="userSpaceOnUse" '
    'patternTransform="rotate(45)"><path d="M0 0h6v6H0z"/><path d="M0 0h6v1.5H1.5V6H0z"/></pattern>'
    "</defs></svg>"
)
_LEGEND = {
    "permitted": "permitted requests, or an intact log",
    "observed": "observe mode",
    "denied": "denied requests",
    "stop": "halt or quarantine",
    "fault": "log that is missing, damaged or incomplete",
    "open": "not provable, or not known",
}

_Span = tuple[int, int | None]  # None if it has not ended


@dataclass(frozen=True, slots=True)
class _Axis:
    start_ms: int
    end_ms: int

    def percent(self, at_ms: int | None) -> float:
        at_ms = self.end_ms if at_ms is None else min(max(at_ms, self.start_ms), self.end_ms)
        return 100 * (at_ms - self.start_ms) / (self.end_ms - self.start_ms)

    @property
    def step_ms(self) -> int:
        length_ms = self.end_ms - self.start_ms
        return next((step for step in _STEPS_MS if length_ms <= 6 * step), length_ms // 5)

    @property
    def ticks(self) -> range:
        return range(self.start_ms + -self.start_ms % self.step_ms, self.end_ms, self.step_ms)


def render(report: Report, numbers: LogNumbers) -> Content:
    """Return the figure, or nothing if nothing happened in the period."""
    if (axis := _axis(report)) is None:
        return None
    epochs = report.governed.epochs
    observed = [(e.from_ms, e.until_ms) for e in epochs if e.enforcement.endswith("observed")]
    unknown = [(e.from_ms, e.until_ms) for e in epochs if e.enforcement == "unknown"]
    stops = (
        [_span_of_stop(s) for s in report.stops.stops if s.kind != "drill"] if report.stops else []
    )
    named = [_epoch(axis, e.seq, (e.from_ms, e.until_ms)) for e in epochs[:1000]]
    modes = [*_bars(axis, unknown, "open"), *_bars(axis, observed, "observed")]
    rows: list[Content] = [
        _scale(axis),
        _requests(axis, report.decisions.timeline),
        _row(axis, "Epochs", words.plural(len(epochs), "epoch"), named),
        _row(axis, "Observe mode", f"in {words.plural(len(observed), 'epoch')}", modes),
        report.stops is not None
        and _row(axis, "Stops", words.plural(len(stops), "stop"), _bars(axis, stops, "stop")),
        *_log_rows(axis, report, numbers),
    ]
    legend = (
        plain_element("li", element("svg", {"aria-hidden": "true"}, _bar(0, 100, kind)), text)
        for kind, text in _LEGEND.items()
    )
    return element(
        "section",
        {"id": "time-line"},
        plain_element("h2", "Time line"),
        parts.paragraph(
            "The figure shows the part of the period with activity, from ",
            parts.time(axis.start_ms),
            " to ",
            parts.time(axis.end_ms),
            " UTC.",
        ),
        plain_element("figure", _PATTERNS, rows, element("ul", "legend", legend)),
    )


def _axis(report: Report) -> _Axis | None:
    period, timeline = report.summary.period, report.decisions.timeline
    spans = [span for log in report.logs.logs if log.is_counted for span in _spans_of_log(log)]
    spans += map(_span_of_stop, report.stops.stops if report.stops else ())
    spans += [(one.start_ms, one.start_ms + timeline.bucket_ms) for one in timeline.buckets]
    times = [
        at_ms for span in spans if period.overlaps(*span) for at_ms in span if at_ms is not None
    ]
    times += [epoch.from_ms for epoch in report.governed.epochs if epoch.from_ms in period]
    if not times:
        return None
    start_ms = min(times) if period.since_ms is None else max(min(times), period.since_ms)
    end_ms = max(times) if period.until_ms is None else min(max(times), period.until_ms)
    return _Axis(start_ms, max(end_ms, start_ms + 1000))


def _spans_of_log(log: Log) -> list[_Span]:
    spans: list[_Span] = []
    if log.first and log.last:
        spans.append((log.first.time_ms, max(log.first.time_ms, log.last.time_ms)))
    # The records of such a log may be lost, so it is drawn for as long as its instance was seen.
    if log.reported and log.verdict == "not complete":
        spans.append((log.reported.first_ms, log.reported.last_ms))
    return spans


def _span_of_stop(stop: Stop) -> _Span:
    if stop.state == "in force":
        return stop.began_at, None
    ends = (stop.cleared_at or clear.issued_at for clear in stop.clears[:1])
    return stop.began_at, max([stop.began_at, *ends])


def _percent(value: float) -> str:
    return f"{round(value, 2):g}%"


def _bar(left: float, right: float, kind: str) -> Html:
    width = max(right - left, BAR_MIN)
    place = {"x": _percent(min(left, 100 - width)), "width": _percent(width)}
    return element("rect", {"class": kind, **place, "y": "15%", "height": "70%"})


def _bars(axis: _Axis, spans: Iterable[_Span], kind: str) -> list[Html]:
    """Return one bar for each group of spans that touch each other."""
    merged: list[list[float]] = []
    for left, right in sorted((axis.percent(start), axis.percent(end)) for start, end in spans):
        if merged and left <= merged[-1][1] + BAR_MIN / 2:
            merged[-1][1] = max(merged[-1][1], right)
        else:
            merged.append([left, right])
    return [_bar(left, right, kind) for left, right in merged]


def _epoch(axis: _Axis, seq: int, span: _Span) -> Content:
    left, right = map(axis.percent, span)
    place = {"x": _percent(left), "width": _percent(max(right - left, 0))}
    # An inner SVG cuts off a number that is longer than its bar.
    name = element("svg", place, element("text", {"x": "4", "y": "50%"}, str(seq)))
    return [_bar(left, right, "epoch"), right - left >= NAMED_BAR_MIN and name]


def _row(axis: _Axis, name: Content, summary: str, marks: Content, kind: str = "") -> Html:
    grid = (
        element("line", {"x1": x, "x2": x, "y2": "100%"})
        for x in (_percent(axis.percent(tick)) for tick in axis.ticks)
    )
    none = not marks and element("text", {"class": "soft", "x": "4", "y": "50%"}, "none")
    picture = element("svg", {"role": "img", "aria-label": summary}, grid, marks, none)
    return element("div", f"row {kind}".strip(), element("div", "name", name), picture)


def _scale(axis: _Axis) -> Html:
    is_one_day = axis.start_ms // _DAY_MS == axis.end_ms // _DAY_MS
    # Of "2026-12-01 10:42:07", only the part that differs between the ticks is shown.
    shown = slice(11 if is_one_day else 5, 16 if axis.step_ms >= _MINUTE_MS else 19)
    if axis.step_ms >= _DAY_MS:
        shown = slice(0, 10)
    names = (
        element("text", {"x": _percent(left), "dx": "3", "y": "50%"}, words.time(tick)[shown])
        for tick in axis.ticks
        if (left := axis.percent(tick)) < 100 - 1.5 * (shown.stop - shown.start)
    )
    return _row(axis, "", "time in UTC", names, "scale")


def _requests(axis: _Axis, timeline: Timeline) -> Html:
    most = max((one.permitted + one.denied for one in timeline.buckets), default=0)
    columns = []
    for one in timeline.buckets:
        left, right = axis.percent(one.start_ms), axis.percent(one.start_ms + timeline.bucket_ms)
        width, top = max(0.85 * (right - left), BAR_MIN / 2), 100.0
        place = {"x": _percent(min(left, 100 - width)), "width": _percent(width)}
        layers = (one.permitted - one.observed, one.observed, one.denied)
        for kind, count in zip(("permitted", "observed", "denied"), layers, strict=True):
            if count:
                height = max(92 * count / most, 2.5)  # a single request stays visible
                top -= height
                size = {"y": _percent(top), "height": _percent(height)}
                columns.append(element("rect", {"class": kind, **place, **size}))
    scale = f"highest column: {most:,} in {words.duration(timeline.bucket_ms)}"
    name = parts.lines("Requests", bool(most) and parts.small(scale))
    return _row(axis, name, scale, columns, "tall" if most else "")


def _log_rows(axis: _Axis, report: Report, numbers: LogNumbers) -> Iterator[Html]:
    listed = [log for log in logs.in_order(report.logs) if log.is_counted]
    listed = [log for log in listed if log.first or log.verdict != "complete"]
    for log in listed[:LOG_ROWS_MAX]:
        word, tone = logs.state(log)
        result: Content = tone != "plain" and [parts.label(word, tone), " "]
        name: Content = [
            numbers.log(log.name),
            " ",
            result,
            parts.small(log.service or log.name.rpartition("/")[2]),
        ]
        yield _log_row(axis, name, [log])
    further: dict[tuple[str, parts.Tone], list[Log]] = {}
    for log in listed[LOG_ROWS_MAX:]:
        further.setdefault(logs.state(log), []).append(log)
    for state, group in further.items():
        yield _log_row(axis, [f"{len(group):,} more ", parts.label(*state)], group)


def _log_row(axis: _Axis, name: Content, group: Sequence[Log]) -> Html:
    word, tone = logs.state(group[0])
    spans = [span for log in group for span in _spans_of_log(log)]
    bars: Content = _bars(axis, spans, "permitted" if tone == "plain" else tone)
    unknown = element("text", {"x": "4", "y": "50%"}, "times not known")
    return _row(axis, name, word, bars or unknown)
