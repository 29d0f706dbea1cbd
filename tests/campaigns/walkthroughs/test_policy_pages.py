"""Run the pages that write and roll out policies, and compare what their commands print.

In a `console` block, a line that begins with `$` is a command, and the lines after it are what it
prints. `...` stands for anything in a line, alone for any lines; columns may be wider than they are
printed there. A command that prints an error has to fail, and no other.
"""

import contextlib
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from tests.campaigns.walkthroughs.example_fleet import ExampleFleet
from tests.campaigns.walkthroughs.terminal import Terminal
from tests.support import manual
from tests.support.paths import ROOT

SHOWN = re.compile(r"^\$ (?:.*\\\n)*.*\n((?:(?!\$ |```).*\n)*)", re.MULTILINE)


@dataclass(slots=True)
class Step:
    """One command of the page, and the output that the page shows."""

    command: str
    printed: list[str] = field(default_factory=list)

    def check(self, output: str, status: int) -> None:
        fails = any(line.startswith("error:") for line in self.printed)
        assert bool(status) is fails, f"{self.command}: exit {status}\n{output}"
        if wanted := _plain(self.printed):
            pattern = "".join(map(_pattern, wanted))
            found = "".join(f"{line}\n" for line in _plain(output.splitlines()))
            assert re.fullmatch(pattern, found), f"{self.command}:\n{output}"


def _plain(lines: Iterable[str]) -> list[str]:
    """Return the lines without the spaces of columns, and without empty lines."""
    return [" ".join(line.split()) for line in lines if line.strip()]


def _pattern(line: str) -> str:
    if line == "...":
        return r"(?:.*\n)*"
    return ".*".join(re.escape(part) for part in line.split("...")) + r"\n"


def steps(page: Path) -> list[Step]:
    """Return all commands of a page; those of `console` blocks have their output."""
    shown = list(SHOWN.finditer(page.read_text()))
    found = []
    for command in manual.steps(page):
        is_shown = shown and shown[0][0].startswith(f"$ {command}\n")
        found.append(Step(command, shown.pop(0)[1].splitlines() if is_shown else []))
    assert shown == []
    return found


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[ExampleFleet]:
    with contextlib.closing(ExampleFleet(tmp_path)) as made:
        yield made.start()


def follow(fleet: ExampleFleet, name: str) -> int:
    """Run a page, and return the number of commands whose output was compared."""
    found = steps(ROOT / name)
    for step in found:
        status, output = fleet.terminal.attempt(fleet.prepare(step.command))
        step.check(output, status)
    return sum(bool(step.printed) for step in found)


def test_each_example_of_a_policy_has_the_effect_that_the_page_shows(fleet: ExampleFleet) -> None:
    assert follow(fleet, "docs/policy/write.md") >= 10
    denial = fleet.terminal.run("epochgate audit query --decision deny --model big -o json")
    decision_id = re.findall(r'"decision_id": ?"(.*?)"', denial)[0]
    explained = fleet.terminal.run(f"epochgate explain {decision_id}")
    assert "the policy does not serve this model" in explained


def test_a_rollout_and_its_rollback_have_the_effect_that_the_page_shows(
    fleet: ExampleFleet,
) -> None:
    assert follow(fleet, "docs/policy/rollouts.md") >= 5


@pytest.mark.redis
def test_the_commands_that_the_demo_prints_change_its_policy(tmp_path: Path) -> None:
    with contextlib.closing(Terminal(tmp_path, isolated=True)) as terminal:
        _, output = terminal.start("epochgate demo --stay --dir demo", "Ctrl-C ends it")
        commands = re.findall(r"^  (?!http)(.*)", output.partition("terminal:")[2], re.MULTILINE)
        terminal.run(r"""edit() { sed -i 's|completions\]|completions, /v1/completions]|' $1; }""")
        terminal.run("EDITOR=edit")
        ask = "curl -so /dev/null -w '%{http_code}' -d '{}' $GATE/v1/completions"
        statuses = []
        for command in commands:
            terminal.run(command)
            if command.startswith(("epochgate policy publish", "epochgate epoch")):
                statuses.append(terminal.run(ask))
        assert statuses == ["403", "200", "403"]


def test_other_output_is_noticed() -> None:
    """The test fails if the page shows other output."""
    step = Step("x", ["A  B", "...", "demo-... yes"])
    step.check("A   B\n\nanything\ndemo-1   yes\n", 0)
    for output, status in (("A B\ndemo-1 no", 0), ("demo-1 yes", 0), ("A B\nx\ndemo-1 yes", 1)):
        with pytest.raises(AssertionError, match="x:"):
            step.check(output, status)
    with pytest.raises(AssertionError, match="exit 0"):
        Step("x", ["error: no"]).check("error: no", 0)
