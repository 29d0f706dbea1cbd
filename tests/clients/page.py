"""Make docs/clients.md from the rows of a run."""

from tests.paths import ROOT

FILE = ROOT / "docs/clients.md"
NOT_RUN = "not run"
INTRODUCTION = """\
# Clients and servers

<!-- Written by `make clients ARGS=--page` from a run. Do not edit. -->

Each program on this page was run with a real gate and a [shipped policy](policies.md). The test \
makes calls while the gate is open, signs a halt in the middle of a stream, calls the closed gate, \
clears the halt, and calls again. [Denials](denials.md) describes what the gate sends.

```sh
make clients                 # run all; the first run installs them below ~/.cache/epochgate-tests
make clients ARGS=ollama     # run one
make clients ARGS=--small    # leave out large installations, such as PyTorch
```
"""
SECTIONS = {
    "client": (
        "Clients",
        (
            "The service is a stand-in that speaks the protocol of the client, or a real server "
            "where a note says so. *Our message* is a text such as `Denied by epochgate: ... "
            "(EG901)`, with the [reason code](reasons.md). Each client also makes a call that the "
            "policy denies (status 403). It reports this in the same way as the closed gate "
            "(status 503), unless the table names another error for 403."
        ),
    ),
    "server": ("Servers", "These servers ran behind the gate."),
    "proxy": ("Proxies", "These proxies forwarded the requests of a client to the gate."),
}
HEADERS = ("version", "policy", "permitted", "denied", "cut in mid-stream", "recovered")


def _line(*cells):
    return "| " + " | ".join(" ".join(cell.split()).replace("|", "\\|") for cell in cells) + " |"


def _section(kind, rows):
    title, text = SECTIONS[kind]
    lines = [f"## {title}", "", text, "", _line(kind, *HEADERS), "|---" * (len(HEADERS) + 1) + "|"]
    for row in rows:
        steps = (row.permitted, row.denied, row.cut, "yes" if row.recovered else "")
        steps = (step or NOT_RUN for step in steps)
        lines.append(_line(row.title, row.version, f"`{row.policy}`", *steps))
    if notes := [f"- **{row.title}.** {row.note}" for row in rows if row.note]:
        lines += ["", *notes]
    return "\n".join(lines) + "\n"


def render(rows):
    """Return the page for a mapping from entries to their rows."""
    by_kind = {kind: [rows[entry] for entry in rows if entry.kind == kind] for kind in SECTIONS}
    return "\n".join([INTRODUCTION, *(_section(*item) for item in by_kind.items() if item[1])])
