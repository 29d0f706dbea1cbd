"""`make latency`: fail if a change makes the gate slower than it was at the merge base.

Both gates run in front of the same service, and are compared with the method of `epochgate bench`.
This finds waiting that counted instructions do not show, such as timers and held-back events.
"""

import contextlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

import click
import uvloop

from benchmarks import usage
from sidecar.cli.bench import table
from sidecar.cli.status import fetch_state
from sidecar.deployment.bench import load
from sidecar.deployment.bench.client import Side, Usage
from sidecar.deployment.bench.comparison import CPU_ROW, Comparison, compare
from sidecar.deployment.bench.load import Schedule
from sidecar.deployment.bench.workload import CHAT_PATH, Workload, chat_body
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import Fleet, running
from sidecar.deployment.local_fleet.processes import Process

ROOT = Path(__file__).resolve().parents[1]
SCHEDULE = Schedule(rate=20, pairs=16, turn_ms=2500)
EVENTS, PERIOD_MS = 25, 20
LIMITS_MS = {"first token, p50, ms": 0.5, "between tokens, p95, ms": 0.5}
CPU_LIMIT = 0.10


def regressions(result: Comparison) -> set[str]:
    """Return the figures that rose by more than their limit, with an interval above zero."""
    rows = {row.name: row for row in result.rows}
    limits = {**LIMITS_MS, CPU_ROW: CPU_LIMIT * rows[CPU_ROW].direct}
    return {
        name
        for name, limit in limits.items()
        if rows[name].added.value > limit and rows[name].added.low > 0
    }


def git(*arguments: str) -> bytes:
    """Return the output of git, which is empty if it fails."""
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=False).stdout


def merge_base() -> str:
    """Return where this branch left `main`; on `main`, the commit before the package changed."""
    bases = (git("merge-base", "HEAD", name).decode().strip() for name in ("origin/main", "main"))
    base = next(filter(None, bases), "HEAD")
    if git("diff", "--name-only", base, "--", "sidecar"):
        return base
    return f"{git('log', '-1', '--format=%h', '--', 'sidecar').decode().strip()}~1"


def _read_usage(pid: int) -> Usage:
    # Not from /metrics, because the other commit may be older than these metrics.
    return Usage(usage.cpu_us([pid]) / 1000, None)


@contextlib.contextmanager
def two_gates(
    before: Path, after: Path, events: int = EVENTS, period_ms: int = PERIOD_MS
) -> Iterator[list[Side]]:
    """Run the packages in two folders as sidecars of one fleet."""
    with tempfile.TemporaryDirectory(prefix="epochgate-latency-") as scratch:
        fleet = Fleet(Path(scratch), "latency", Timing())
        service = [ROOT / "benchmarks/upstream_events.py", "0", str(events), str(period_ms)]
        fleet.upstream = Process("upstream", [sys.executable, "-P", *service], fleet.upstream.log)
        for name, folder in (("direct", before), ("gated", after)):
            program = ["env", f"PYTHONPATH={folder}", sys.executable, "-P", "-m", "sidecar"]
            fleet.add_sidecar(name, program=program)
        fleet.prepare()
        with running(fleet):
            fleet.start()
            for gate in fleet.sidecars:
                gate.start()
                gate.wait_until_listening()
                gate.wait_for("a lease", lambda url=gate.status_url: not fetch_state(url)["reason"])
            yield [
                Side(one.name, one.url, "", is_gate=True, read_usage=partial(_read_usage, one.pid))
                for one in fleet.sidecars
            ]


async def _run(sides: Sequence[Side], schedule: Schedule) -> Comparison:
    pairs = await load.run_pairs(
        sides, Workload(CHAT_PATH, chat_body("model", EVENTS)), schedule,
        lambda number: print(f"pair {number} of {schedule.pairs}", file=sys.stderr),
    )  # fmt: skip
    return compare(pairs, schedule.rate)


def measure(before: Path, after: Path, schedule: Schedule = SCHEDULE) -> Comparison:
    """Compare two versions in new processes, and print the table."""
    with two_gates(before, after) as sides:
        result = uvloop.run(_run(sides, schedule))
    print(*table.lines(result), sep="\n", flush=True)
    return result


@click.command()
@click.option("--base", show_default="the merge base with main", help="Commit to compare with.")
def main(base: str | None) -> None:
    """Compare the gate of the working tree with that of an earlier commit, in two minutes."""
    base = base or merge_base()
    if not (packed := git("archive", base, "sidecar")):
        raise click.ClickException(f"git has no commit {base}; fetch the history, or use --base")
    print(f"DIRECT is the gate of {base}, and GATED is the gate of the working tree.", flush=True)
    with tempfile.TemporaryDirectory() as before:
        subprocess.run(["tar", "-x", "-C", before], input=packed, check=True)
        if slower := regressions(measure(Path(before), ROOT)):
            raise click.ClickException(f"worse than at {base}: {'; '.join(sorted(slower))}")
    print("No figure is worse by more than its limit.")


if __name__ == "__main__":
    main()
