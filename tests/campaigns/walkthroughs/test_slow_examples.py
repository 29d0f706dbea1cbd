"""The commands of the docs that `test_examples.py` leaves out, because they take long."""

import pytest

from tests.campaigns.walkthroughs.test_examples import SLOW, TEXTS

pytestmark = pytest.mark.short_lease

COMMANDS = {
    command.partition("#")[0].strip()
    for texts in TEXTS.values()
    for commands in texts
    for command in commands
    if SLOW.fullmatch(command)
}
# tests/campaigns/conformance/test_checks.py runs each of its checks. Here, the whole command runs
# with another transport.
COMMANDS.remove("epochgate conformance")


@pytest.mark.parametrize("command", sorted(COMMANDS))
def test_the_example_works(command, terminal):
    terminal.limit_s = 900
    if "--keep" in command or "--stay" in command:
        terminal.end(terminal.start(command, "Ctrl-C")[0])
    else:
        terminal.run(command)
