"""What a new user does: `epochgate up`, the three commands that it prints, Ctrl-C, `up` again."""

import os
import re
import signal
import subprocess
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from sidecar.deployment.local_fleet.processes import free_ports, listens
from tests.support.waiting import wait_until

PATIENCE_S = 120


class Terminal:
    """A shell in a folder, in which a virtual environment is active and the clone is unknown."""

    def __init__(self, environment: Path, folder: Path, **variables: str):
        self.folder = folder
        kept = {k: v for k, v in os.environ.items() if not k.startswith(("PYTHON", "EPOCHGATE"))}
        self.variables = kept | variables | {"PATH": f"{environment}/bin:{kept['PATH']}"}

    def run(self, line, *, check=True):
        done = subprocess.run(
            line, shell=True, cwd=self.folder, env=self.variables, text=True, check=False,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=900,
        )  # fmt: skip
        assert not (check and done.returncode), f"{line}\n{done.stdout}"
        return done.stdout

    @contextmanager
    def running(self, line, is_ready):
        """Yield the output of a command as soon as it is ready, and press Ctrl-C at the end."""
        log = self.folder.with_name(f"{self.folder.name}.log")
        with log.open("w") as output:
            child = subprocess.Popen(
                f"exec {line}", shell=True, cwd=self.folder, env=self.variables, process_group=0,
                stdin=subprocess.DEVNULL, stdout=output, stderr=output,
            )  # fmt: skip
        try:
            wait_until(
                lambda: child.poll() is not None or is_ready(log.read_text()), line, PATIENCE_S
            )
            assert child.poll() is None, log.read_text()
            yield log.read_text()
            os.killpg(child.pid, signal.SIGINT)
            assert child.wait(PATIENCE_S) == 0, log.read_text()
        finally:
            child.terminate()
            child.wait()


@dataclass
class Result:
    """The policy that `up` picked, and seconds from a command to its effect."""

    policy: str
    first_answer_s: float
    ctrl_c_s: float
    second_start_s: float


def try_gate(terminal, service_port, use_client=lambda url: None):
    """Go through the first minute. `use_client` is called whenever the gate has opened."""
    [port] = free_ports(1)
    up = f"epochgate up {service_port} --listen {port}"
    trust = terminal.folder / ".epochgate/trust.json"

    def is_ready(output):
        return "Ctrl-C" in output

    def answers(status):
        return f"HTTP/1.1 {status}" in terminal.run(request)

    def type_and_see(command, status):
        terminal.run(command)
        wait_until(lambda: answers(status), f"status {status} after {command}", PATIENCE_S)

    started = time.monotonic()
    with terminal.running(up, is_ready) as summary:
        request, halt, clear = re.findall(r"^  ((?:curl|epochgate) .*)", summary, re.MULTILINE)[:3]
        assert answers(200), summary
        first_answer_s = time.monotonic() - started
        use_client(f"http://127.0.0.1:{port}")
        for command, status in ((halt, 503), (clear, 200), (halt, 503)):
            type_and_see(command, status)
        trust_before, interrupted = trust.read_bytes(), time.monotonic()
    started = time.monotonic()
    assert not listens(port)
    with terminal.running(up, is_ready):
        second_start_s = time.monotonic() - started
        assert trust.read_bytes() == trust_before
        assert "EG901" in terminal.run(request), "the halt has to survive the restart"
        type_and_see(clear, 200)
        use_client(f"http://127.0.0.1:{port}")
    terminal.run("epochgate audit verify")
    policy = re.search(r"Policy +([\w-]+)", summary)[1]
    return Result(policy, first_answer_s, started - interrupted, second_start_s)
