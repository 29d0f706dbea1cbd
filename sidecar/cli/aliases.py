"""Second names of options, so that a spelling that works in one command works in all.

A command declares one name. The others follow it in `opts`, so the parser, the context and shell
completion know them, and messages that quote `opts[0]` keep the declared name.
"""

from collections.abc import Mapping

import click

# Each command that has one of these names accepts the others too.
SAME_EVERYWHERE = (
    ("-O", "--out"),
    ("--expires", "--not-after"),
    ("--beat-expires", "--beat-not-after"),
)
_PUBLIC_KEY_COMMANDS = (
    "audit compare",
    "audit export",
    "audit prove",
    "audit tlog-policy",
    "audit verify",
    "policy replay",
    "proof get",
    "proof verify",
)
# Command -> a name that means something else in other commands -> the name that help shows first.
CLEARER: Mapping[str, Mapping[str, str]] = {
    "init": {"--for": "--platform"},
    "epoch issue": {"--service": "--only-service", "--model": "--file-sha256"},
    **{command: {"--key": "--public-key"} for command in _PUBLIC_KEY_COMMANDS},
}


def add(name: str, command: click.Command) -> None:
    """Give the options of a command their other names. A second call changes nothing.

    Args:
        name: The words of the command, such as `epoch issue`.
        command: The command with this name.
    """
    taken = {word for option in command.params for word in option.opts}
    for same in (*SAME_EVERYWHERE, *CLEARER.get(name, {}).items()):
        for option in command.params:
            if option.opts[0] in same:
                option.opts = [*option.opts, *(word for word in same if word not in taken)]


def in_shown_order(name: str, option: click.Option) -> list[str]:
    """Return the names of an option of the command `name`, with the clearer one first."""
    clearer = CLEARER.get(name, {}).get(option.opts[0])
    return sorted(option.opts, key=lambda word: word != clearer)
