"""The commands of the docs that `test_examples.py` leaves out, because they take long."""

import pytest

from tests.campaigns.walkthroughs.test_examples import SLOW, TEXTS

COMMANDS = {
    command.partition("#")[0].strip()
    for texts in TEXTS.values()
    for commands in texts
    for command in commands
    if SLOW.fullmatch(command)
}


@pytest.mark.parametrize("command", sorted(COMMANDS))
def test_the_example_works(command, terminal):
    terminal.limit_s = 900
    status, output = terminal.attempt(command)
    assert status == 0, output
