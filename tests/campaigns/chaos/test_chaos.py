"""Short runs with real processes: without faults, with a silence and a halt, and with many faults.

`make chaos` has more and longer runs. Each run checks every invariant. The tests also assert that
the faults really happened.
"""

import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
import uvloop

from tests.campaigns.chaos import run
from tests.campaigns.chaos.figures import figures
from tests.campaigns.chaos.run import Result
from tests.campaigns.chaos.schedule import Options, Step, draw

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]

SECONDS = 11.0  # about 4 s of faults
AUTHORITIES = ("a1", "a2")


def play(folder: Path, options: Options) -> Result:
    lines: list[str] = list(options.lines())
    result = uvloop.run(run.play(folder, options, lines.append))
    assert not result.wrong, "\n".join((*lines, *result.wrong, f"folder: {folder}"))
    return result


def plan(*steps: Step, seed: int = 5) -> Options:
    """The seed only chooses the three transports."""
    return replace(draw(5, SECONDS), ttl_ms=1200, steps=steps, seed=seed)


def test_nothing_is_denied_without_a_fault(tmp_path: Path) -> None:
    # A busy machine renews a lease of 4 s in time; the run lasts longer than one lease.
    quiet = replace(
        plan(), ttl_ms=4_000, interval_ms=200, poll_ms=200, timeout_ms=600, chaos_ms=5_000
    )
    result = play(tmp_path, quiet)
    row = figures(result.history)
    assert row.permits > 100
    assert row.faults == row.late == 0
    assert not row.false_denials
    # While the machine pauses the links, no permit is guaranteed.
    assert row.promised_ms > 2_000 or row.stalled_ms


def test_a_silence_and_a_halt_stop_all_sidecars_until_the_clear(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        plan(
            Step(0, "authorities silent", AUTHORITIES, lasts_ms=1_900),
            Step(100, "link", ("s1",), ("p1", "p2"), 1_500, "stall"),
            Step(3_000, "halt", ("office",), lasts_ms=900),
            seed=4,
        ),
    )
    row = figures(result.history)
    assert row.denials["EG102"] > 0
    assert row.denials["EG901"] > 0
    assert row.silent_ms is not None
    assert row.silent_ms < 1_200
    assert all(
        "halted" in {record["detail"]["to"] for record in journal.states()}
        for journal in result.history.journals.values()
    )


def test_an_interrupted_run_leaves_no_process() -> None:
    command = [
        sys.executable,
        "-m",
        "tests.campaigns.chaos",
        "--only=faults",
        "--runs=1",
        "--seed=5",
    ]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as child:
        assert child.stdout is not None
        for line in child.stdout:
            if "all sidecars permit" in line:
                break
        threads = Path(f"/proc/{child.pid}/task").glob("*/children")
        started = [pid for thread in threads for pid in thread.read_text().split()]
        child.send_signal(signal.SIGINT)
        output = child.stdout.read()
        assert child.wait() == 130, output
    assert len(started) >= 11, "five peers, a service, two authorities, three sidecars"
    assert not [pid for pid in started if Path(f"/proc/{pid}").exists()]


def test_invariants_hold_under_many_faults(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        plan(
            Step(0, "peer empty", ("p1",), lasts_ms=300),
            Step(100, "link", ("s2",), ("p4", "p5"), 1_500, "swap"),
            Step(100, "link", ("s3",), ("p4", "p5"), 1_500, "repeat"),
            Step(200, "peer old", ("p2",), lasts_ms=300),
            Step(2_200, "sidecar killed", ("s1",), lasts_ms=100),
            Step(2_300, "epoch", ("office",)),
            Step(2_400, "cut off", ("s2",), ("p1", "p2", "p3", "p4", "p5"), 1_500, "cut"),
            Step(2_500, "sidecar stopped long", ("s3",), lasts_ms=1_500),
            Step(4_000, "authority killed", ("a1",), lasts_ms=300),
            seed=6,
        ),
    )
    epochs = {r["epoch"]["seq"] for j in result.history.journals.values()
              for r in j.decisions("permit")}  # fmt: skip
    assert epochs == {1, 2}
    assert {wrong["how"] for wrong in result.history.tampered} == {"swap", "repeat"}
    assert figures(result.history).denials["EG102"] > 0
