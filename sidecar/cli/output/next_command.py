"""Format a command that the user can paste next, such as the one that undoes a change."""

import shlex
from collections.abc import Iterator

import click
from click.core import ParameterSource

# Key in `click.Context.meta`: a function that returns how many keys of a role the context has.
CONTEXT_KEYS = "epochgate.context_keys"
# Key in `click.Context.meta`: the value of --context.
CONTEXT_OPTION = "epochgate.context_option"
# Key in `click.Context.meta`: a function that returns the domain of the context, or None.
CONTEXT_DOMAIN = "epochgate.context_domain"
# Key in `click.Context.meta`: the Kubernetes cluster that the context names, or None.
KUBE_CONTEXT = "epochgate.kube_context"

FLEET_OPTIONS = ("--config", "--trust", "--peer")


def format_command(
    *words: object, repeat: tuple[str, ...] = FLEET_OPTIONS, keys: tuple[str, int] | None = None
) -> str:
    """Return an `epochgate` command, quoted for the shell.

    Args:
        words: The command and its arguments, without the name of the program.
        repeat: Options to copy from the running command, if the user typed them.
        keys: The role and the number of keys that must sign. Unless the context has these keys,
            the command gets placeholders such as `--key RESUME_KEY_1`.
    """
    running = click.get_current_context()
    parts = ["epochgate", *map(str, words), *_typed_options(running, repeat)]
    if named := running.meta.get(CONTEXT_OPTION):
        parts += ["--context", str(named)]
    if keys is not None:
        role, count = keys
        if running.meta.get(CONTEXT_KEYS, lambda _role: 0)(role) < count:
            for number in range(1, count + 1):
                parts += ["--key", f"{role.upper()}_KEY_{number}"]
    return shlex.join(parts)


def _typed_options(running: click.Context, options: tuple[str, ...]) -> Iterator[str]:
    for parameter in running.command.params:
        name, option = parameter.name or "", parameter.opts[0]
        if option in options and running.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            value = running.params[name]
            for one in value if parameter.multiple else (value,):
                yield from (option, str(one))
