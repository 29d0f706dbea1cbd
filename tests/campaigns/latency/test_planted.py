"""`epochgate bench` finds planted faults, and no difference where there is none."""

import contextlib
import json
import math
import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from click.testing import CliRunner

from benchmarks import latency
from sidecar.cli.main import epochgate
from sidecar.deployment.bench import load
from tests.support.paths import ROOT

pytestmark = pytest.mark.short_lease

PERIOD_MS = 4
RUNS, RISK, FAILS_BY_CHANCE = 12, 0.05, 1 / 2000  # so 4 runs may show a difference


def children():
    return set(Path("/proc/thread-self/children").read_text().split())


@pytest.fixture(scope="module")
def fleet():
    """Return the port of a gate, and the IDs of the processes of its fleet."""
    before = children()
    with latency.two_gates(ROOT, ROOT, events=7, period_ms=PERIOD_MS) as sides:
        yield sides[0].url.rpartition(":")[2], children() - before


@pytest.fixture(autouse=True)
def busy_machine(monkeypatch):
    """Let the command go on if other tests delay it, which affects both sides alike."""
    monkeypatch.setattr(load, "LATE_MAX_MS", 10_000)


@pytest.fixture
def gate(fleet):
    return fleet[0]


@pytest.fixture
def real_time(fleet):
    """Let the fleet, this thread and what it starts run before all others, if that is permitted.

    Beside other tests, a request waits several milliseconds for a core in each process on its way.
    The interval is then rightly too wide to show one millisecond. A `nice` value does not help.
    """

    def schedule(policy, priority):
        tasks = [int(one.name) for pid in fleet[1] for one in Path(f"/proc/{pid}/task").glob("*")]
        for task in (threading.get_native_id(), *tasks):
            with contextlib.suppress(PermissionError, ProcessLookupError):
                os.sched_setscheduler(task, policy, os.sched_param(priority))

    schedule(os.SCHED_RR, 1)
    yield os.sched_getscheduler(0) == os.SCHED_RR
    schedule(os.SCHED_OTHER, 0)


@contextlib.contextmanager
def relayed(gate, fault):
    command = [sys.executable, "-m", "tests.campaigns.latency.relay", gate, fault]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().strip()
        finally:
            process.kill()


def bench(direct, gated, options):
    line = f"bench --direct {direct} --gated {gated} --model m {options} -o json"
    done = CliRunner().invoke(epochgate, line)
    assert done.exit_code == 0, done.output
    return {row["name"]: row for row in json.loads(done.stdout)["results"][0]["rows"]}


def chance_of_more_than(count):
    """Return how likely more runs show a difference, if each does so with the documented risk."""
    return sum(
        math.comb(RUNS, more) * RISK**more * (1 - RISK) ** (RUNS - more)
        for more in range(count + 1, RUNS + 1)
    )


def test_the_same_address_twice_rarely_shows_a_difference(gate):
    """This finds a command that favours one side. test_comparison.py checks the exact risk."""
    permitted = next(count for count in range(RUNS) if chance_of_more_than(count) < FAILS_BY_CHANCE)
    runs = [bench(gate, gate, "--rate 80 --turn 60ms") for _ in range(RUNS)]
    shown = [{name: row["added"] for name, row in rows.items() if row["differs"]} for rows in runs]
    assert sum(map(bool, shown)) <= permitted, shown


@pytest.mark.parametrize(
    ("fault", "name", "planted_ms"),
    [("delay", "first token, p50, ms", 1), ("hold", "between tokens, p95, ms", PERIOD_MS)],
)
def test_a_planted_fault_is_found(gate, real_time, fault, name, planted_ms):
    """Many short turns give the narrowest interval, and take little CPU time from other tests."""
    pairs = 60 if real_time else 200
    with relayed(gate, "none") as direct, relayed(gate, fault) as gated:
        added = bench(direct, gated, f"--rate 20 --turn 50ms --pairs {pairs}")[name]["added"]
    sys.stdout.write(f"{name}: {added}\n")
    assert added["low"] > 0, "" if real_time else "other load may hide it; run this test alone"
    # On a busy machine, the relay wakes up late and really adds more than was planted.
    assert planted_ms / 2 < added["value"] < planted_ms + 4
