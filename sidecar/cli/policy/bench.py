"""`epochgate policy bench`: measure how long decisions take under a policy on this machine.

Only the function `decide` is measured: no request is read and no record is written. The output has
the format of Go's benchmarks, which `benchstat` reads.
"""

import platform
import time
import timeit
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from sidecar import __version__, terminal
from sidecar.cli.options.common_options import DURATION, EXISTING_FILE, text_output_option
from sidecar.cli.policy import request
from sidecar.core.decision.gate import decide
from sidecar.core.rules import policy
from sidecar.core.rules.policy import Policy
from sidecar.core.rules.routes import RouteTable
from sidecar.policy.manifests import loader, manifest
from sidecar.policy.manifests.case import KIND
from sidecar.policy.replay.fixture import Fixture
from sidecar.policy.testing import cases

FIRST_LOOPS = 100
MS_PER_S = 1000
NS_PER_S = 1_000_000_000

EXAMPLE = """\b
Example:
  epochgate policy bench policy.yaml --routes routes.yaml \\
      --method POST --path /v1/completions
  epochgate policy bench cases.yaml > timings.txt
"""


@dataclass(frozen=True, slots=True)
class Measurement:
    """The measured time of one decision.

    Attributes:
        name: Policy and test case.
        loops: Number of measured calls.
        ns: Mean time of a call, in nanoseconds.
    """

    name: str
    loops: int
    ns: float

    def __str__(self) -> str:
        return f"BenchmarkDecide/{self.name}  {self.loops:>10}  {self.ns:>10.1f} ns/op"


_Work = tuple[str, Policy, RouteTable, Fixture]


@click.command(epilog=EXAMPLE)
@click.argument("file_", metavar="FILE", type=EXISTING_FILE)
@click.option(
    "--routes",
    "table",
    type=EXISTING_FILE,
    help="Route table to use with the policy. Required if FILE is a policy.",
)
@request.options
@click.option(
    "--count",
    type=click.IntRange(1, 1000),
    default=1,
    show_default=True,
    help="Number of measurements of each test case.",
)
@click.option(
    "--time",
    "time_ms",
    type=DURATION,
    default="100ms",
    show_default=True,
    help="Duration of each measurement, such as 100ms.",
)
@text_output_option
def bench(
    file_: Path,
    table: Path | None,
    described: Mapping[str, Any],
    count: int,
    time_ms: int,
    output: str,
) -> None:
    """Measure how long decisions take under a policy.

    If FILE is a GatePolicyTest, the command measures each test case in it. If FILE is a policy,
    give the route table with --routes, and describe one request with options such as --method and
    --path.
    """
    suite = cases.load(file_)
    if suite is not None:
        if table is not None or any(described.values()):
            raise click.UsageError(
                "FILE contains test cases; omit --routes and the options that describe a request"
            )
        work = [
            (f"{compiled.name}/{case.name}", compiled, suite.routes, case.fixture)
            for _, compiled in suite.policies
            for case in suite.cases
        ]
    else:
        if table is None:
            manifest.refuse_other_kind(file_, loader.POLICY, KIND)
            raise click.UsageError("FILE is a policy: give its route table with --routes")
        routes = request.read_routes(table)
        compiled, start = request.read_policy(file_), request.read_request(described, routes)
        work = [(f"{compiled.name}/{start.method}{start.path}", compiled, routes, start)]
    work = _measurable(work)
    if output == "json":
        terminal.print_json([_as_json(each) for each in _measure_all(work, count, time_ms)])
        return
    terminal.print_text(f"goos: {platform.system().lower()}", f"goarch: {platform.machine()}")
    terminal.print_text("pkg: epochgate/policy", f"version: {__version__}")
    for measurement in _measure_all(work, count, time_ms):
        terminal.print_text(measurement)
    terminal.print_text("PASS")


def _measurable(work: Sequence[_Work]) -> list[_Work]:
    """Leave out malformed requests, which test cases contain on purpose."""
    kept = [one for one in work if one[-1].refusal is None]
    for name, _, _, start in work:
        if start.refusal is not None:
            code = start.refusal.code
            problem = f"sidecars refuse this request before they evaluate the policy: {code}"
            if not kept:
                raise terminal.CliError(f"{name}: {problem}", terminal.BAD_DATA)
            terminal.print_text(f"note: {name} is not measured, because {problem}", err=True)
    return kept


def _measure_all(work: Sequence[_Work], count: int, time_ms: int) -> Iterator[Measurement]:
    for name, compiled, routes, start in work:
        for _ in range(count):
            yield _measure("_".join(name.split()), compiled, routes, start, time_ms)


def _measure(
    name: str, compiled: Policy, routes: RouteTable, fixture: Fixture, time_ms: int
) -> Measurement:
    if fixture.workload != compiled.workload:
        compiled = policy.parse(compiled.raw, fixture.workload)
    scope = {
        "decide": decide,
        "snapshot": fixture.snapshot(compiled, routes),
        "head": fixture.head_under(compiled, routes),
        "now": fixture.now,
    }
    # CPU time of this thread, because other processes on the machine distort it less.
    timer = timeit.Timer("decide(snapshot, head, now)", timer=time.thread_time, globals=scope)
    timer.timeit(FIRST_LOOPS)  # fills the caches for this path
    first_s = max(timer.timeit(FIRST_LOOPS), 1 / NS_PER_S)
    loops = max(1, int(FIRST_LOOPS * time_ms / MS_PER_S / first_s))
    return Measurement(name, loops, timer.timeit(loops) / loops * NS_PER_S)


def _as_json(measurement: Measurement) -> dict[str, object]:
    ns = round(measurement.ns, 1)
    return {"name": measurement.name, "loops": measurement.loops, "ns_per_op": ns}
