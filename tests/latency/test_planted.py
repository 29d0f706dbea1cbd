"""`epochgate bench` finds planted faults, and no difference where there is none."""

import contextlib
import json
import subprocess
import sys

import pytest
from click.testing import CliRunner

from benchmarks import latency
from sidecar.cli.main import epochgate
from tests.paths import ROOT

PERIOD_MS = 4


@pytest.fixture(scope="module")
def gate():
    with latency.two_gates(ROOT, ROOT, events=7, period_ms=PERIOD_MS) as sides:
        yield sides[0].url.rpartition(":")[2]


@contextlib.contextmanager
def relayed(gate, fault):
    command = [sys.executable, "-m", "tests.latency.relay", gate, fault]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().strip()
        finally:
            process.kill()


def bench(direct, gated, options):
    line = f"bench --direct {direct} --gated {gated} --model m --rate 80 {options} -o json"
    done = CliRunner().invoke(epochgate, line)
    assert done.exit_code == 0, done.output
    return {row["name"]: row for row in json.loads(done.stdout)["results"][0]["rows"]}


def test_the_same_address_twice_shows_no_difference_in_18_of_20_runs(gate):
    """By chance, this test fails up to four times in a hundred."""
    runs = [bench(gate, gate, "--turn 60ms") for _ in range(20)]
    quiet = sum(not any(row["differs"] for row in rows.values()) for rows in runs)
    sys.stdout.write(f"no difference in {quiet} of 20 runs\n")
    assert quiet >= 18


@pytest.mark.parametrize(
    ("fault", "name", "planted_ms"),
    [("delay", "first token, p50, ms", 1), ("hold", "between tokens, p95, ms", PERIOD_MS)],
)
def test_a_planted_fault_is_found(gate, fault, name, planted_ms):
    with relayed(gate, "none") as direct, relayed(gate, fault) as gated:
        added = bench(direct, gated, "--turn 200ms --pairs 24")[name]["added"]
    sys.stdout.write(f"{name}: {added}\n")
    assert added["low"] > 0
    # On a busy machine, the relay wakes up late and really adds more than was planted.
    assert planted_ms / 2 < added["value"] < planted_ms + 4
