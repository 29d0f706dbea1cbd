"""The components that several sections use: tables, labels, times, and links to records."""

from collections.abc import Callable, Iterable, Sequence
from typing import Literal, TypeVar

from sidecar.audit_report.page import words
from sidecar.audit_report.page.markup import Content, Html, element, joined, plain_element
from sidecar.audit_report.record_ref import RecordRef

T = TypeVar("T")
Tone = Literal["plain", "open", "warning", "fault"]

ROWS_MAX = 300  # of one table, unless its section says otherwise; report.json has all rows
DIGEST_DIGITS = 16
TITLES = {
    1: "Logs",
    2: "What governed",
    3: "Decisions",
    4: "Stops",
    5: "Changes and exceptions",
    6: "What is not proved",
    7: "Requirements",
}
VERDICT_TONES: dict[str, Tone] = {"complete": "plain", "not provable": "open"}

_ONE_LINE_MAX = 16  # characters of a label


class LogNumbers:
    """Refers to logs by their numbers in section 1, because their names are long."""

    def __init__(self, names: Iterable[str]) -> None:
        self._numbers = {name: number for number, name in enumerate(names, start=1)}

    def log(self, name: str) -> Html:
        """Return a link such as `log 3`, or the name of a log that section 1 does not list."""
        if name not in self._numbers:
            return code(name)
        number = self._numbers[name]
        return element("a", {"href": f"#log-{number}", "title": name}, f"log\xa0{number}")

    def record(self, record: RecordRef) -> Content:
        """Return a text such as `log 3, record 512`."""
        return [self.log(record.log), f", record\xa0{record.seq}"]


def section(number: int, *content: Content) -> Html:
    """Return a numbered section."""
    heading = plain_element("h2", element("span", "number", str(number)), " ", TITLES[number])
    return element("section", {"id": f"section-{number}"}, heading, content)


def section_link(number: int) -> Html:
    """Return a link to a section."""
    attributes = {"href": f"#section-{number}", "title": TITLES.get(number)}
    return element("a", attributes, str(number)) if number in TITLES else Html("")


def heading(text: Content) -> Html:
    """Return a heading inside a section."""
    return plain_element("h3", text)


def paragraph(*content: Content) -> Html:
    """Return a paragraph."""
    return plain_element("p", content)


def explanation(text: str) -> Html:
    """Return a paragraph for readers who are new to Epochgate; `*term*` marks what it defines."""
    pieces = enumerate(text.split("*"))
    return element("p", "explains", (plain_element("dfn", p) if i % 2 else p for i, p in pieces))


def bullets(items: Sequence[Content], most: int = ROWS_MAX) -> Content:
    """Return a list, or nothing if it is empty."""
    shown = plain_element("ul", (plain_element("li", item) for item in items[:most]))
    return bool(items) and [shown, left_out(len(items) - most, 0)]


def facts(*rows: tuple[str, Content]) -> Html:
    """Return names with their values. Rows without a value are left out."""
    pairs = ((plain_element("dt", name), plain_element("dd", v)) for name, v in rows if v)
    return element("dl", "facts", (plain_element("div", pair) for pair in pairs))


def figures(*rows: tuple[int, str, Tone]) -> Html:
    """Return the main numbers of a section in large type. A tone applies unless the number is 0."""
    return element(
        "p",
        "figures",
        (
            element(
                "span", tone if value else None, plain_element("b", words.number(value)), " ", name
            )
            for value, name, tone in rows
        ),
    )


def table(
    headings: Sequence[str],
    items: Sequence[T],
    cells: Callable[[T], Sequence[Content]],
    *,
    most: int = ROWS_MAX,
    not_stored: int = 0,
) -> Content:
    """Return a table, or nothing if it has no rows.

    Args:
        headings: One for each column. A leading `#` marks numbers, and a leading `<` makes the
            column as narrow as its content.
        items: One for each row.
        cells: Returns the cells of a row.
        most: Further rows are only counted.
        not_stored: Number of rows that report.json leaves out too.
    """
    kinds = [{"#": "num", "<": "narrow"}.get(text[:1]) for text in headings]
    names = [text.lstrip("#<") for text in headings]
    head = (
        element("th", {"scope": "col", "class": kind}, name)
        for kind, name in zip(kinds, names, strict=True)
    )

    def row(item: T) -> Html:
        # A narrow screen shows each cell in a line of its own, after the heading in `data-name`.
        return plain_element(
            "tr",
            (
                element(
                    "td", {"class": kind, "data-name": name}, cell and plain_element("div", cell)
                )
                for kind, name, cell in zip(kinds, names, cells(item), strict=True)
            ),
        )

    parts = (
        plain_element("thead", plain_element("tr", head)),
        plain_element("tbody", map(row, items[:most])),
    )
    return [bool(items) and plain_element("table", parts), left_out(len(items) - most, not_stored)]


def left_out(not_shown: int, not_stored: int) -> Content:
    """Say how many entries only report.json has, and how many it leaves out too."""
    sentences = joined(
        [
            not_shown > 0
            and f"{words.plural(not_shown, 'further entry is', 'further entries are')} "
            "in report.json.",
            not_stored > 0
            and f"{words.plural(not_stored, 'further entry is', 'further entries are')} "
            "counted, but not listed. A report about a shorter period lists them.",
        ],
        " ",
    )
    return bool(sentences) and element("p", "left-out", sentences)


def label(text: str, tone: Tone) -> Html:
    """Return a result. Its frame differs by tone, so that it needs no colour."""
    return element("b", f"label {tone}" + (" long" if len(text) > _ONE_LINE_MAX else ""), text)


def count(value: int, tone: Tone = "plain") -> Content:
    """Return a number for a table. A tone applies unless the number is 0."""
    if not value:
        return element("span", "soft", "0")
    return words.number(value) if tone == "plain" else label(words.number(value), tone)


def lines(*content: Content) -> Content:
    """Return the items that are not empty, each in a line of its own."""
    return [plain_element("div", item) for item in content if item]


def small(*content: Content) -> Html:
    """Return secondary text."""
    return plain_element("small", content)


def code(text: str) -> Html:
    """Return a name, a path or an ID."""
    return plain_element("code", text)


def digest(sha256: str) -> Html:
    """Return the start of a digest."""
    start = sha256.removeprefix("sha256:")[:DIGEST_DIGITS]
    return element("code", {"class": "digest", "title": sha256}, start)


def quote(text: str) -> Html:
    """Return text that somebody typed, which nothing proves."""
    return plain_element("q", text)


def time(at_ms: int) -> Html:
    """Return a time. A line can break only between the date and the time of the day."""
    pieces = (element("span", "whole", piece) for piece in words.time(at_ms).split(" "))
    return plain_element("span", joined(pieces, " "))
