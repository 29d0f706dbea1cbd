"""Measure real sidecar processes while they get no requests."""

import statistics
import time
from collections.abc import Mapping, Sequence

import click

from benchmarks.fleet import deployment, meter
from benchmarks.fleet.deployment import Deployment
from benchmarks.fleet.meter import Used

TIMED_STARTS = 7
STARTED_AT_ONCE = 2
SETTLE_S = 3.0


def timed_starts(fleet: Deployment, count: int) -> dict[str, float]:
    """Start sidecars one after the other, and return the median time until the first permit."""
    times = [deployment.first_permit(fleet.new_sidecar()) for _ in range(count)]
    return {
        "start to first permit, ms": statistics.median(wall for wall, _ in times),
        "CPU until the first permit, ms": statistics.median(cpu for _, cpu in times),
    }


def grow(fleet: Deployment, size: int) -> None:
    """Start sidecars until there are `size`; a few at a time, so that the others keep up."""
    while missing := max(0, size - len(fleet.sidecars)):
        started = [fleet.new_sidecar() for _ in range(min(missing, STARTED_AT_ONCE))]
        for sidecar in started:
            sidecar.start()
        for sidecar in started:
            deployment.wait_for_permit(sidecar)


def idle(
    fleet: Deployment, size: int, seconds: float, others: Mapping[str, Sequence[int]]
) -> dict[str, float]:
    """Return the mean cost of a sidecar, of a peer, of the authority and of other processes.

    Args:
        fleet: A fleet whose gates are open.
        size: Number of sidecars to which it grows first.
        seconds: Duration of the measurement.
        others: Name -> processes to compare with.
    """
    changes = _changes(fleet)
    grow(fleet, size)
    time.sleep(min(SETTLE_S, seconds))
    groups = {
        "sidecar": [sidecar.pid for sidecar in fleet.sidecars],
        "peer": [peer.pid for peer in fleet.peers],
        "authority": [fleet.authority.pid],
        **others,
    }
    before = meter.read([pid for pids in groups.values() for pid in pids])
    time.sleep(seconds)
    used = meter.since(before)
    figures = {}
    for name, pids in groups.items():
        figures |= means(name, [used[pid] for pid in pids])
    for name in others:
        ratio = figures["sidecar: CPU, ms per s"] / figures[f"{name}: CPU, ms per s"]
        figures[f"sidecar: CPU against {name}"] = ratio
    _print_threads(used[fleet.sidecars[0].pid])
    return {**figures, "changes of a gate's state": _changes(fleet) - changes}


def _changes(fleet: Deployment) -> int:
    """Return how often a gate has changed its state after it had first opened."""
    logs = ([fact["to"] for fact in deployment.gate_states(one)] for one in fleet.sidecars)
    return sum(len(states) - 1 - states.index("running") for states in logs)


def means(name: str, used: Sequence[Used]) -> dict[str, float]:
    """Return the mean cost of some processes, as figures that begin with `name`."""
    seconds = sum(one.seconds for one in used)
    return {
        f"{name}: CPU, ms per s": sum(one.cpu_ms for one in used) / seconds,
        f"{name}: wake-ups per s": sum(one.wake_ups for one in used) / seconds,
        f"{name}: memory, MiB": statistics.fmean(one.memory_mib for one in used),
        f"{name}: payload, KB per s": sum(one.payload_bytes for one in used) / 1000 / seconds,
    }


def _print_threads(used: Used) -> None:
    for number, (cpu_ms, count) in enumerate(used.threads.values()):
        name = f"thread {number}" if number else "main thread"
        click.echo(
            f"  first sidecar, {name}: {cpu_ms / used.seconds:.2f} ms of CPU and "
            f"{count / used.seconds:.1f} wake-ups per s",
            err=True,
        )
