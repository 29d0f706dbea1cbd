"""Run kubectl and Helm, which know how the user logs in to a cluster.

Commands use the cluster that `--kube-context` names, else the one in the context of Epochgate, else
the current one of kubectl.
"""

import json
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, TypeVar

import click

from sidecar import terminal
from sidecar.cli.output.next_command import KUBE_CONTEXT
from sidecar.terminal import CliError

F = TypeVar("F", bound=Callable[..., object])
Object = dict[str, Any]

TYPED_CONTEXT: Final = "epochgate.kube_context_option"  # key in `click.Context.meta`
TIMEOUT_S: Final = 120
_FIELD_MANAGER: Final = "epochgate"
_CONTEXT_OPTIONS: Final = {"kubectl": "--context", "helm": "--kube-context"}
_INSTALL_PAGES: Final = {
    "kubectl": "https://kubernetes.io/docs/tasks/tools/",
    "helm": "https://helm.sh/docs/intro/install/",
}


def kube_context_option(command: F) -> F:
    """Add --kube-context. The functions of this module find its value by themselves."""

    def remember(running: click.Context, _option: click.Parameter, name: str | None) -> None:
        if name:
            running.meta[TYPED_CONTEXT] = name

    return click.option(
        "--kube-context",
        metavar="NAME",
        expose_value=False,
        callback=remember,
        help="Name of the cluster in the configuration of kubectl.  [default: kubeContext in "
        "context.yaml, or the current one of kubectl]",
    )(command)


def chosen_context() -> str | None:
    """Return the cluster that the user has named; None stands for the current one of kubectl."""
    running = click.get_current_context(silent=True)
    meta = {} if running is None else running.meta
    return meta.get(TYPED_CONTEXT) or meta.get(KUBE_CONTEXT)


def command_line(program: str, *arguments: str) -> list[str]:
    """Return the command line of `kubectl` or `helm` for the chosen cluster.

    Raises:
        CliError: the program is not installed.
    """
    path = shutil.which(program)
    if path is None:
        raise CliError(
            f"{program} is not installed, or not in PATH; see {_INSTALL_PAGES[program]}",
            terminal.UNAVAILABLE,
        )
    context = chosen_context()
    return [path, *([f"{_CONTEXT_OPTIONS[program]}={context}"] if context else []), *arguments]


def run(
    *arguments: str, program: str = "kubectl", stdin: str = "", timeout_s: float = TIMEOUT_S
) -> str:
    """Run the program, and return its standard output.

    Raises:
        CliError: it is not installed, has failed, or has not ended in time.
    """
    name = " ".join([program, *arguments[:1]])
    try:
        done = subprocess.run(  # noqa: S603, without a shell
            command_line(program, *arguments),
            input=stdin,
            capture_output=True,
            check=False,
            timeout=timeout_s,
            encoding="utf-8",
            errors="replace",
        )
    except subprocess.TimeoutExpired:
        message = f"{name}: no result after {timeout_s:.0f} s; check that the cluster answers"
        raise CliError(message, terminal.UNAVAILABLE) from None
    if done.returncode:
        problem = error_text(done.stderr) or f"exit status {done.returncode}"
        raise CliError(f"{name}: {problem}", terminal.UNAVAILABLE)
    return done.stdout


def error_text(stderr: str) -> str:
    """Return the message of a failed program in one line, without the log lines of its client."""
    lines = [line.strip() for line in stderr.splitlines() if line.strip()]
    plain = [line for line in lines if not (line[0] in "EWI" and line[1:5].isdigit())]
    return " ".join(plain or lines[-1:]).removeprefix("error: ").removeprefix("Error: ")


def list_objects(kinds: str, *options: str) -> list[Object]:
    """Return the objects of these kinds, as in `list_objects("pods", "--all-namespaces")`."""
    items: list[Object] = json.loads(run("get", kinds, *options, "--output=json"))["items"]
    return items


def find(kind: str, name: str, namespace: str | None = None) -> Object | None:
    """Return one object, or None if it does not exist."""
    where = [f"--namespace={namespace}"] if namespace else []
    text = run("get", kind, *where, "--ignore-not-found", "--output=json", "--", name)
    found: Object | None = json.loads(text) if text.strip() else None
    return found


def apply(objects: Sequence[Mapping[str, Any]], manager: str = _FIELD_MANAGER) -> None:
    """Create or change objects.

    They are passed on standard input, so that no secret is in a file or in the list of processes.
    A server-side apply also keeps no second copy of them in an annotation.
    """
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects)})
    run(
        "apply",
        "--server-side",
        "--force-conflicts",
        f"--field-manager={manager}",
        "--filename=-",
        stdin=listed,
    )
