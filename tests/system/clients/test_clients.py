"""Five of the clients of `make clients`, from the development environment, and its harness."""

import sys

import pytest

from tests.support import programs
from tests.system.clients import __main__ as command
from tests.system.clients import page
from tests.system.clients.callers import CALLERS
from tests.system.clients.conversation import HALTED, Report
from tests.system.clients.entry import Entry, Row
from tests.system.clients.environments import Built

pytestmark = pytest.mark.campaign

MESSAGE = "Denied by epochgate: A signed halt is in force (EG901)"


@pytest.mark.parametrize("name", ["openai", "curl", "websockets", "ollama", "mcp"])
def test_a_client_is_permitted_denied_cut_and_permitted_again(name, fleet, tmp_path):
    if name == "curl":
        programs.require(name)
    CALLERS[name].run(fleet, tmp_path)


@pytest.mark.parametrize(
    ("report", "outcome"),
    [
        (Report("ResponseError"), ["answer", MESSAGE]),
        (Report("ResponseError"), ["error", "TypeError", MESSAGE]),
        (Report("ResponseError"), ["error", "ResponseError", "Service Unavailable"]),
        (Report("ResponseError"), ["error", "ResponseError", "EG901"]),
        (Report("ResponseError", own_text=""), ["error", "ResponseError", MESSAGE]),
    ],
)
def test_a_client_fails_if_it_reports_something_else_than_the_page_says(report, outcome):
    Report("ResponseError").check(["error", "ResponseError", MESSAGE], HALTED)
    with pytest.raises(AssertionError):
        report.check(outcome, HALTED)


def test_a_missing_program_is_named_and_fails_the_run(monkeypatch, tmp_path, capsys):
    needs = Built("absent", (), (("no-such-compiler",),))
    entry = Entry(name="absent", kind="client", run=None, environments=(needs,))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(command, "ENTRIES", {"absent": entry})
    monkeypatch.setattr(sys, "argv", ["clients", "--install"])
    with pytest.raises(SystemExit, match="Not passed: absent"):
        command.main()
    assert "no-such-compiler is not installed" in capsys.readouterr().out


def test_the_page_says_which_steps_were_not_run():
    row = Row(title="a|b", version="1", policy="http", permitted="x", denied="y", recovered=False)
    text = page.render({Entry(name="a", kind="server", run=None): row})
    assert "| a\\|b | 1 | `http` | x | y | not run | not run |" in text
    assert "## Clients" not in text


def test_the_page_shows_a_run_of_each_entry_in_its_pinned_version():
    """Run `make clients ARGS="--page NAME"` to write it."""
    rows = page.stored_rows(command.ENTRIES.values())
    assert list(rows) == list(command.ENTRIES.values())
    assert page.FILE.read_text("utf-8") == page.render(rows)
    for name, caller in CALLERS.items():
        for requirement in getattr(caller.environment, "requirements", ()):
            assert requirement.endswith(f"=={rows[command.ENTRIES[name]].version}")
