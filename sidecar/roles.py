"""Starts the processes of Epochgate and prints their start errors.

* The gate is created first and denies. The data plane starts to listen last. A part that cannot be
  verified at start either ends the process before it accepts requests (configuration, trust, ports)
  or holds the gate with a reason (high-water marks, journal), so that the process can report why it
  denies.
* If a background part fails, the process ends, because a broken part might never renew the lease. A
  supervisor restarts the process, which starts closed.
* Each role starts in the file `run.py` of its folder. None imports the command line.
* The module of a role is imported when it is run. A worker (`gate/workers/worker.py`) therefore
  does not load, and pay memory for, what only other roles need.
"""

import argparse
import asyncio
import gc
import signal
import sys
import time
from collections.abc import Callable, Coroutine, Sequence
from importlib import import_module
from pathlib import Path

import uvloop

from sidecar.core import escape
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.host.signer import KeyFileError
from sidecar.runtime.process import orphan_reaper, signals
from sidecar.runtime.process.start_error import StartError

__all__ = ["ROLES", "run", "run_main"]

EXIT_OK = 0
EXIT_UNAVAILABLE = 69
EXIT_CONFIGURATION = 78

_ENTRY_POINTS = {
    "authority": ("sidecar.authority.run", "run_authority"),
    "console": ("sidecar.console.run", "run_console"),
    "injector": ("sidecar.kubernetes.injector.run", "run_injector"),
    "log-store": ("sidecar.audit.store.run", "run_log_store"),
    "sidecar": ("sidecar.gate.run", "run_sidecar"),
}
ROLES = tuple(_ENTRY_POINTS)


def _entry_point(role: str) -> Callable[[Path], Coroutine[None, None, None]]:
    module, name = _ENTRY_POINTS[role]
    entry: Callable[[Path], Coroutine[None, None, None]] = getattr(import_module(module), name)
    return entry


async def _run_role(role: str, config: Path) -> None:
    async with asyncio.TaskGroup() as tasks:
        reaping = tasks.create_task(orphan_reaper.reap())
        await _entry_point(role)(config)
        reaping.cancel()
    signals.ignore_interrupts()


def _print_errors(group: BaseExceptionGroup[Exception]) -> None:
    """Print one line per problem."""
    for error in group.exceptions:
        if isinstance(error, BaseExceptionGroup):
            _print_errors(error)
        elif isinstance(error, ConfigError):
            for problem in error.problems:
                _print_error(f"configuration: {problem}")
        else:
            _print_error(str(error))


def _print_error(text: str) -> None:
    sys.stderr.write(escape.terminal_line(f"error: {text}") + "\n")


def run(role: str, config: Path, exit_delay_s: int = 0) -> int:
    """Run one process until it ends, and wait `exit_delay_s` if it could not start.

    Returns:
        The exit status: 0, 69 if a resource is taken or broken, or 78 for an invalid configuration.
    """
    start_errors: tuple[type[Exception], ...] = (StartError, KeyFileError)
    if role == "authority":
        from sidecar.authority.state_file import StateError  # noqa: PLC0415 (see above)

        start_errors += (StateError,)
    status = EXIT_OK
    try:
        uvloop.run(_run_role(role, config))
    except* ConfigError as group:
        _print_errors(group)
        status = EXIT_CONFIGURATION
    except* start_errors as group:
        _print_errors(group)
        status = EXIT_UNAVAILABLE
    if status != EXIT_OK and exit_delay_s > 0:
        # The first process of a container has no default action for SIGTERM.
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: sys.exit(status))
        time.sleep(exit_delay_s)
    return status


def run_main(arguments: Sequence[str]) -> None:
    """Run `python -m sidecar run ROLE --config FILE` without the libraries of the command line."""
    parser = argparse.ArgumentParser(
        prog="epochgate run", epilog="example: epochgate run sidecar --config sidecar.yaml"
    )
    parser.add_argument("role", choices=sorted(ROLES))
    parser.add_argument("--config", type=Path, required=True, metavar="FILE")
    parser.add_argument("--exit-delay", type=int, default=0, metavar="SECONDS")
    chosen = parser.parse_args(arguments)
    # Nearly all objects of modules live as long as the process, so looking for garbage among them
    # would only delay the start.
    gc.disable()
    _entry_point(chosen.role)
    gc.freeze()
    gc.enable()
    sys.exit(run(chosen.role, chosen.config, chosen.exit_delay))
