"""Processes are started, watched, and always ended."""

import contextlib
import os
import signal
import socket
import sys
from pathlib import Path

import pytest

from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.processes import Process
from sidecar.terminal import CliError

SAY = """
import time
print('{"event": "up"}', flush=True)
print("text", flush=True)
time.sleep(60)
"""


@pytest.fixture
def process(tmp_path: Path) -> Process:
    return Process("thing", [sys.executable, "-c", SAY], tmp_path / "log")


def test_a_process_is_ready_when_its_condition_holds(process: Process) -> None:
    process.start()
    pid = process.pid
    process.wait_for("its word", lambda: len(process.lines()) == 2)
    assert list(process.facts()) == [{"event": "up"}]
    assert process.end() == -signal.SIGKILL
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)


def test_a_process_that_ends_early_is_an_error_with_its_output(tmp_path: Path) -> None:
    process = Process("thing", [sys.executable, "-c", "print('no luck')"], tmp_path / "log")
    process.start()
    with pytest.raises(CliError, match=r"(?s)thing did not start.*no luck"):
        process.wait_for("anything", lambda: False)
    process.end()


def test_processes_end_with_the_block_even_after_an_error(process: Process) -> None:
    with pytest.raises(RuntimeError, match="inside"), processes.ending(process):
        process.start()
        pid = process.pid
        raise RuntimeError("inside")
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)


def test_a_paused_process_resumes_after_an_error(process: Process) -> None:
    def state() -> str:
        return Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()[0]

    with processes.ending(process):
        process.start()
        with contextlib.suppress(ZeroDivisionError), processes.paused(process):
            while state() != "T":
                pass
            raise ZeroDivisionError
        while state() == "T":
            pass


def test_only_output_since_the_last_start_counts(process: Process) -> None:
    process.start()
    process.wait_for("its word", lambda: len(process.lines()) == 2)
    process.end()
    process.start()
    process.wait_for("its word", lambda: len(process.lines()) == 2)
    assert len(process.log.read_text().splitlines()) == 4
    process.end()


def test_ports_are_free_and_different() -> None:
    ports = processes.free_ports(5)
    assert len(set(ports)) == 5
    assert not any(processes.listens(port) for port in ports)


def test_a_free_port_is_not_given_out_again_but_a_server_can_use_it():
    ports = [port for _ in range(600) for port in processes.free_ports(1)]
    assert len(set(ports)) == len(ports)
    socket.create_server((processes.HOST, ports[0])).close()


def test_a_line_that_is_still_being_written_is_no_fact(tmp_path):
    log = tmp_path / "log"
    log.write_text('{"event": "started"}\n{"event": "peer", "detail": {}')
    assert list(Process("child", [], log).facts()) == [{"event": "started"}]
