"""`make first-minute`: install the last commit, and put a gate in front of real servers.

Needs git, curl, a package index, and micromamba for llama.cpp. The servers are those of
`make clients`, whose installations are kept for the next run.
"""

import argparse
import shlex
import signal
import sys
import tempfile
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from sidecar import terminal as console
from tests.campaigns.walkthroughs.first_minute.trial import Terminal, try_gate
from tests.support.paths import ROOT
from tests.system.clients.environments import MissingProgramError
from tests.system.clients.servers.installations import GGUF, LLAMA_CPP, MLSERVER
from tests.system.clients.servers.language_servers import llama_server
from tests.system.clients.servers.model_servers import ml_server
from tests.system.clients.servers.web_servers import mcp_server

LIMIT_S = 10
# Name -> the server, its environments, and the policy that `up` has to pick.
SERVERS = {
    "llama.cpp": (llama_server, (GGUF, LLAMA_CPP), "llama-cpp"),
    "mlserver": (ml_server, (MLSERVER,), "mlserver"),
    "mcp": (mcp_server, (), "mcp"),
}
HEADERS = (
    "python", "from", "install", "server", "first answer", "Ctrl-C", "second start", "result",
)  # fmt: skip


def quote(path):
    return shlex.quote(str(path))


def empty_folder(work):
    return Path(tempfile.mkdtemp(dir=work))


def install(python, environment, packages, work):
    terminal = Terminal(environment, empty_folder(work))
    terminal.run(f"{quote(python)} -m venv {quote(environment)}")
    terminal.run(f"python -m pip install {packages}")
    return terminal


def start_server(name, work, stack):
    """Return the port of a server, and a function that uses its client with a URL."""
    console.print_text(f"installing and starting {name}", err=True)
    make_server, environments, _ = SERVERS[name]
    try:
        server = make_server(empty_folder(work), *(one.install() for one in environments))
    except MissingProgramError as error:
        sys.exit(f"{name}: {error}; install it, or choose other servers with --server")
    stack.enter_context(server.running())
    return server.port, server.use_client


def build(work):
    """Return the arguments of `pip install` for a wheel and for a git URL."""
    clone = work / "clone"
    run = Terminal(Path(sys.prefix), work).run
    run(f"git clone {quote(ROOT)} clone && cd clone && python -m hatchling build --target wheel")
    [wheel] = clone.glob("dist/*.whl")
    url = clone.as_uri().replace("://", "://localhost")  # pip 23 refuses a URL without a host
    return {"wheel": f"{wheel}[demo]", "git URL": f"epochgate[demo] @ git+{url}"}


def measure(terminal, name, port, use_client):
    """Return the last cells of a row."""
    try:
        result = try_gate(terminal, port, use_client)
        assert result.policy == SERVERS[name][2], f"picked the policy {result.policy}"
    except AssertionError as error:
        console.print_document(f"{name}: {error}\n", err=True)
        return None, None, None, "FAILED"
    times = (result.first_answer_s, result.ctrl_c_s, result.second_start_s)
    return *(f"{one:.1f} s" for one in times), "ok" if times[0] <= LIMIT_S else "TOO SLOW"


def try_installation(python, source, requirement, servers, work):
    """Yield one row for each server."""
    console.print_text(f"installing Epochgate from a {source} with {python}", err=True)
    environment, started = empty_folder(work), time.monotonic()
    terminal = install(python, environment, quote(requirement), work)
    took = f"{time.monotonic() - started:.0f} s"
    version = terminal.run("python --version").split()[1]
    for name, server in servers.items():
        console.print_text(f"  epochgate up in front of {name}", err=True)
        cells = measure(Terminal(environment, empty_folder(work)), name, *server)
        yield version, source, took, name, *cells


def main():
    parser = argparse.ArgumentParser(prog="make first-minute", description=__doc__)
    repeated = partial(parser.add_argument, action="append")
    repeated("--python", help="interpreter to install Epochgate with (default: this one)")
    repeated("--server", choices=SERVERS, help="default: all")
    options = parser.parse_args()
    names = options.server or SERVERS
    for number in (signal.SIGINT, signal.SIGTERM):  # children would inherit an ignored SIGINT
        signal.signal(number, signal.default_int_handler)
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="first-minute-")))
        sources = build(work)
        servers = {name: start_server(name, work, stack) for name in names}
        rows = [
            row
            for python in options.python or [sys.executable]
            for source, requirement in sources.items()
            for row in try_installation(python, source, requirement, servers, work)
        ]
        console.table(HEADERS, rows)
        sys.exit(any(row[-1] != "ok" for row in rows))


if __name__ == "__main__":
    main()
