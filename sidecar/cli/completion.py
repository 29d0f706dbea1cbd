"""`epochgate completion`: print or install the script with which a shell completes commands.

The script asks the installed `epochgate` at each Tab, so it stays valid after an upgrade.
"""

import os
import platform
import shlex
from pathlib import Path

import click
from click.shell_completion import FishComplete, ZshComplete

from sidecar import terminal

SHELLS = ("bash", "zsh", "fish")

# The script of click needs bash 4.4, and macOS has 3.2. Without a proposal, bash completes files.
_BASH = """\
_epochgate_completion() {
    local line
    COMPREPLY=()
    while IFS= read -r line; do
        case $line in plain,*) COMPREPLY+=("${line#plain,}") ;; esac
    done <<< "$(env COMP_WORDS="${COMP_WORDS[*]}" COMP_CWORD="$COMP_CWORD" \\
        _EPOCHGATE_COMPLETE=bash_complete "$1" 2>/dev/null)"
}
complete -o default -F _epochgate_completion epochgate
"""
# In a zsh that nobody has configured, the completion system is not loaded.
_ZSH_START = "(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i; }"

EXAMPLES = """\b
Examples:
  epochgate completion bash              # print the script
  epochgate completion zsh --install     # load it in each new shell
"""


@click.command(epilog=EXAMPLES)
@click.argument("shell", required=False, type=click.Choice(SHELLS))
@click.option(
    "--install",
    is_flag=True,
    help="Save the script in your home folder. For bash and zsh, also add a line that loads it to "
    "the startup file of the shell.",
)
@click.option("--uninstall", is_flag=True, help="Remove what --install has added.")
def completion(shell: str | None, *, install: bool, uninstall: bool) -> None:
    """Print or install the script that completes commands and options when you press Tab.

    The default is the shell in the environment variable SHELL.
    """
    shell = shell or Path(os.environ.get("SHELL", "")).name
    if shell not in SHELLS:
        raise click.UsageError(f"SHELL names no supported shell; give one of {', '.join(SHELLS)}")
    if install and uninstall:
        raise click.UsageError("give either --install or --uninstall")
    if install:
        _install(shell)
    elif uninstall:
        _uninstall(shell)
    else:
        terminal.print_document(_script(shell))


def _script(shell: str) -> str:
    if shell == "bash":
        return _BASH
    arguments = ("epochgate", "_EPOCHGATE_COMPLETE")
    root = click.get_current_context().find_root().command
    if shell == "fish":
        return FishComplete(root, {}, *arguments).source()
    # `#compdef` has to remain the first line, for people who save the script in their fpath.
    return ZshComplete(root, {}, *arguments).source().replace("\n", f"\n{_ZSH_START}\n", 1)


def _files(shell: str) -> tuple[Path, Path | None]:
    """Return the file of the script, and the startup file that has to load it."""
    home = Path.home()
    settings = Path(os.environ.get("XDG_CONFIG_HOME") or home / ".config")
    if shell == "fish":
        return settings / "fish/completions/epochgate.fish", None
    script = settings / f"epochgate/completion.{shell}"
    if shell == "zsh":
        return script, Path(os.environ.get("ZDOTDIR") or home) / ".zshrc"
    if platform.system() != "Darwin":
        return script, home / ".bashrc"
    # Terminals of macOS start a login shell, which reads only the first of these files.
    profiles = [home / name for name in (".bash_profile", ".bash_login", ".profile")]
    return script, next(filter(Path.exists, profiles), profiles[0])


def _loading_line(script: Path) -> bytes:
    quoted = shlex.quote(str(script))
    return os.fsencode(f"if [ -f {quoted} ]; then . {quoted}; fi\n")


def _install(shell: str) -> None:
    script, startup = _files(shell)
    script.parent.mkdir(parents=True, exist_ok=True)
    script.write_text(_script(shell))
    if startup is not None:
        before = startup.read_bytes() if startup.exists() else b""
        if _loading_line(script) not in before.splitlines(keepends=True):
            with startup.open("ab") as file:
                file.write((b"" if before[-1:] in b"\n" else b"\n") + _loading_line(script))
    terminal.print_text(
        f"ok: wrote {script}; {startup or shell} loads it in each new shell",
        f"to undo: epochgate completion {shell} --uninstall",
    )


def _uninstall(shell: str) -> None:
    script, startup = _files(shell)
    script.unlink(missing_ok=True)
    if startup is not None and startup.exists():
        lines = startup.read_bytes().splitlines(keepends=True)
        kept = [line for line in lines if line != _loading_line(script)]
        if kept != lines:
            startup.write_bytes(b"".join(kept))  # in place, because it is often a link
    terminal.print_text(f"ok: completion for {shell} is removed")
