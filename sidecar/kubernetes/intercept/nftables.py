"""The nftables rules of `epochgate intercept`: make them, read the installed ones, and compare.

One table, `inet epochgate`, for IPv4 and IPv6:

* `arriving` (nat, prerouting) redirects connections from outside to the inbound port of the
  sidecar. It exists only with `listen.transparent`.
* `entering` (filter, input) refuses all other connections from outside to a port of the service,
  such as those that were open before the rules were installed.
* `leaving` (filter, output) lets only the user of the sidecar connect to the service on loopback.

An injected pod gets other rules in this table; see `pod_rules.py`.

Rules are written as nft lists them, so wanted and installed rules are compared as text. An unknown
rule counts as a difference.

Source: nft(8).
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from sidecar.core import escape
from sidecar.runtime.config.sections import Address, PortRange, SidecarConfig

TABLE = "inet epochgate"
SERVICE = "set service"
_COMMENT = re.compile(r' comment "([^"]*)"$')
_COUNTER = re.compile(r" counter packets (\d+) bytes (\d+)")
_HEADERS = {
    "arriving": "type nat hook prerouting priority dstnat; policy accept;",
    "entering": "type filter hook input priority filter; policy accept;",
    "leaving": "type filter hook output priority filter; policy accept;",
}


@dataclass(frozen=True, slots=True)
class Line:
    """One line of the table.

    Attributes:
        place: The chain or set that contains the line, or an empty text for the table itself.
        text: The line as nft lists it, without the values of counters.
        passes_without: The traffic that would pass if the line were missing.
    """

    place: str
    text: str
    passes_without: str = ""

    @property
    def name(self) -> str:
        """Return the comment of the line or its first word, which is unique in its place."""
        comment = _COMMENT.search(self.text)
        return comment[1] if comment else self.text.split(maxsplit=1)[0]


@dataclass(frozen=True, slots=True)
class RuleComparison:
    """A line as wanted and as installed; None means that it is absent."""

    place: str
    name: str
    wanted: str | None
    found: str | None
    passes_without: str

    @property
    def is_same(self) -> bool:
        """Return whether the installed line is the wanted one."""
        return self.wanted == self.found


def make_rules(config: SidecarConfig) -> tuple[Line, ...]:
    """Return the lines that a configuration needs; `intercept.ports` must not be empty."""
    intercept = config.intercept
    lines = make_port_set("service", subtract_ranges(intercept.ports, intercept.exclude))
    inbound = config.proxy.inbound
    if config.proxy.transparent and isinstance(inbound, Address):
        lines += make_chain(
            "arriving",
            [
                (
                    "redirect",
                    'iifname != "lo" fib daddr type local tcp dport @service '
                    f"redirect to :{inbound.port}",
                    "nothing: connections from outside would be refused, not redirected",
                )
            ],
        )
    lines += make_chain(
        "entering",
        [
            (
                "outside",
                'iifname != "lo" tcp dport @service counter reject with tcp reset',
                "connections from outside that were open before, or are not redirected",
            ),
            (
                "outside-udp",
                'iifname != "lo" udp dport @service counter drop',
                "datagrams from outside (QUIC)",
            ),
        ],
    )
    if intercept.loopback == "strict":
        user = f"meta skuid != {intercept.uid}"
        lines += make_chain(
            "leaving",
            [
                (
                    "loopback",
                    f'oifname "lo" tcp dport @service {user} counter reject with tcp reset',
                    "connections of other users of this machine",
                ),
                (
                    "loopback-udp",
                    f'oifname "lo" udp dport @service {user} counter drop',
                    "datagrams of other users of this machine",
                ),
            ],
        )
    return tuple(lines)


def make_port_set(name: str, ranges: Sequence[PortRange]) -> list[Line]:
    """Return the lines of a set of ports; `ranges` must not be empty."""
    place = f"set {name}"
    shown = [str(first) if first == last else f"{first}-{last}" for first, last in ranges]
    return [
        Line(place, "type inet_service", "everything"),
        Line(place, "flags interval", "ports within a range"),
        Line(place, f"elements = {{ {', '.join(shown)} }}", "connections to other ports"),
    ]


def make_chain(name: str, rules: Sequence[tuple[str, str, str]], header: str = "") -> list[Line]:
    """Return the lines of a chain; each rule has a name, its text, and what would pass without."""
    place = f"chain {name}"
    lines = [Line(place, header or _HEADERS[name], "what its rules would refuse")]
    for rule, text, otherwise in rules:
        lines.append(Line(place, f"{text} comment {escape.nftables_string(rule)}", otherwise))
    return lines


def subtract_ranges(
    ports: Sequence[PortRange], exclude: Sequence[PortRange]
) -> tuple[PortRange, ...]:
    """Return `ports` without `exclude`, in order, with adjacent ranges joined."""
    kept: list[PortRange] = []
    for first, last in sorted(ports):
        if kept and first <= kept[-1][1] + 1:
            kept[-1] = (kept[-1][0], max(last, kept[-1][1]))
        else:
            kept.append((first, last))
    for low, high in exclude:
        kept = [
            part
            for first, last in kept
            for part in ((first, min(last, low - 1)), (max(first, high + 1), last))
            if part[0] <= part[1]
        ]
    return tuple(kept)


def format_script(lines: Sequence[Line]) -> str:
    """Return input for `nft -f -` that replaces the installed table in one transaction."""
    text = [f"add table {TABLE}", f"delete table {TABLE}", f"table {TABLE} {{"]
    for place in dict.fromkeys(line.place for line in lines):
        text += [f"\t{place} {{", *(f"\t\t{x.text}" for x in lines if x.place == place), "\t}"]
    return "\n".join([*text, "}", ""])


def parse_listing(listing: str) -> tuple[tuple[Line, ...], dict[tuple[str, str], int]]:
    """Return the lines of `nft list table`, and the packet counts by place and name."""
    lines: list[Line] = []
    packets: dict[tuple[str, str], int] = {}
    for place, text in _split(listing):
        line = Line(place, _COUNTER.sub(" counter", text))
        lines.append(line)
        counted = _COUNTER.search(text)
        if counted:
            packets[place, line.name] = int(counted[1])
    return tuple(lines), packets


def _split(listing: str) -> Iterator[tuple[str, str]]:
    place, unfinished = "", ""
    for raw in listing.splitlines():
        text = " ".join(f"{unfinished} {raw}".split())
        unfinished = ""
        if text.startswith("elements =") and not text.endswith("}"):
            unfinished = text  # nft splits a long set over several lines
        elif re.fullmatch(r"(set|chain|map|counter|flowtable) \S+ \{", text):
            place = text.removesuffix(" {")
        elif text == "}":
            place = ""
        elif text and not text.startswith("#") and text != f"table {TABLE} {{":
            yield place, text
    if unfinished:
        yield place, unfinished


def compare_rules(lines: Sequence[Line], installed: Sequence[Line]) -> list[RuleComparison]:
    """Return each wanted line with the installed one, and then all other installed lines."""
    matching: dict[tuple[str, str], str] = {}
    beside: list[RuleComparison] = []
    wanted_keys = {(line.place, line.name) for line in lines}
    for line in installed:
        key = (line.place, line.name)
        if key in wanted_keys and key not in matching:
            matching[key] = line.text
        else:
            beside.append(RuleComparison(*key, None, line.text, "what it lets through"))
    result = [
        RuleComparison(x.place, x.name, x.text, matching.get((x.place, x.name)), x.passes_without)
        for x in lines
    ]
    for place in dict.fromkeys(line.place for line in lines):
        right = [x.name for x in lines if x.place == place and (place, x.name) in matching]
        order = [name for where, name in matching if where == place]
        if order != right:
            orders = ", ".join(right), ", ".join(order)
            beside.append(RuleComparison(place, "order", *orders, "what an earlier rule accepts"))
    return result + beside
