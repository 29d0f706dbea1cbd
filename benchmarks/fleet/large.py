"""Measure what large, replayed fleets cost the authority and a peer.

Each size is measured in two steps. First the pods write their nonces and reports at the real pace,
and the authority covers them. Then the authority is paused, and the pods send whole rounds with all
their reads, as fast as the machine can.
"""

import json
import statistics
import time
import urllib.request
from collections.abc import Callable, Sequence

from benchmarks import usage
from benchmarks.fleet import deployment, meter
from benchmarks.fleet.deployment import Deployment
from benchmarks.fleet.replay import Replay, TooFastError
from sidecar.core.issuer.fleet import INSTANCES_MAX
from sidecar.deployment.local_fleet import processes

SAMPLE = 200  # pods whose leaves are verified
SURPLUS = 100
NAMED_S = 30
SETTLE_ROUNDS = 3
WRITE_ROUNDS = 4
WHOLE_ROUNDS = (2, 12)  # least and most
WHOLE_ROUNDS_PODS = 24_000  # Between these limits, all rounds together replay this many pods.
COSTS = (
    "authority: CPU per beat, ms",
    "authority: payload per beat, KB",
    "peer: CPU per round, ms",
    "peer: payload per round, KB",
)


def measure(fleet: Deployment, replay: Replay, size: int, seconds: float) -> dict[str, float]:
    """Grow the fleet to a size, and return what it costs."""
    added = size - replay.size
    replay.grow(size)
    before_us = usage.own_cpu_us(fleet.authority.pid)
    with replay.alive():
        replay.wait_until_covered()
        intake_s = (usage.own_cpu_us(fleet.authority.pid) - before_us) / 1e6
        time.sleep(min(seconds, SETTLE_ROUNDS * replay.round_s))
        figures, peer_ms, rounds, beats = _at_real_pace(fleet, replay, seconds)
    if missing := figures["instances outside the tree"]:
        raise TooFastError(f"{missing} of {size} instances have left the tree again")
    with processes.paused(fleet.authority):
        writes_ms, _ = _peer_cost(fleet, replay.write_round, WRITE_ROUNDS)
        least, most = WHOLE_ROUNDS
        count = max(least, min(most, WHOLE_ROUNDS_PODS // size))
        errors = fleet.peer_total("total_error_replies")
        round_ms, round_bytes = _peer_cost(fleet, replay.whole_round, count)
        errors = fleet.peer_total("total_error_replies") - errors
    # This is a difference of two measurements, which a busy machine can make useless.
    if (for_beats_ms := peer_ms - rounds * writes_ms) > 0:
        figures["peer: CPU per beat, ms"] = for_beats_ms / beats
    return figures | {
        "slowdown": fleet.setup.slowdown,
        "authority: new instances per CPU second": added / intake_s,
        "peer: CPU per round, ms": round_ms,
        "peer: payload per round, KB": round_bytes / 1000,
        "refused commands": errors,
    }


def growth(figures: dict[str, float], sizes: Sequence[int]) -> dict[str, float]:
    """Return the largest factor by which a cost per instance rises from the least to most pods."""
    least, most = min(sizes), max(sizes)
    factors = [
        figures[f"{most} replayed: {cost}"] / most / (figures[f"{least} replayed: {cost}"] / least)
        for cost in COSTS
    ]
    return {"growth of the cost per instance": max(factors)} if most > least else {}


def beyond_the_limit(fleet: Deployment, replay: Replay) -> dict[str, float]:
    """Fill the fleet and add more. Return whether these are named and the others stay covered."""
    replay.grow(INSTANCES_MAX)
    with replay.alive():
        replay.wait_until_covered()
    known = replay.sample(SAMPLE)
    replay.grow(INSTANCES_MAX + SURPLUS)
    surplus = {pod.name for pod in replay.pods[-SURPLUS:]}
    with replay.alive():
        until = time.monotonic() + NAMED_S
        while (named := _left_out(fleet)) != surplus and time.monotonic() < until:
            time.sleep(1)
        return {
            "beyond the limit: slowdown": fleet.setup.slowdown,
            "beyond the limit: instances": replay.size,
            "beyond the limit: covered": replay.tree.beat().body.fleet.size,
            "beyond the limit: named": len(named),
            "beyond the limit: wrongly named or unnamed instances": len(named ^ surplus),
            "beyond the limit: missing leaves": len(known) - replay.tree.count_proven(known),
        }


def _at_real_pace(
    fleet: Deployment, replay: Replay, seconds: float
) -> tuple[dict[str, float], float, int, int]:
    """Return the authority's figures, a peer's CPU time in ms, and the rounds and beats."""
    (sidecar,) = fleet.sidecars
    changes = len(deployment.gate_states(sidecar))
    first = replay.tree.next_beat()
    rounds, before = replay.rounds, meter.read([one.pid for one in (fleet.authority, *fleet.peers)])
    time.sleep(seconds)
    last = replay.tree.next_beat()
    rounds, used = replay.rounds - rounds, meter.since(before)
    beats = last.body.seq - first.body.seq
    authority, peers = used[fleet.authority.pid], [used[peer.pid] for peer in fleet.peers]
    sample = replay.sample(SAMPLE)
    ages_ms = replay.tree.nonce_ages_ms(sample)
    figures = {
        "time between beats, ms": (last.body.issued_at - first.body.issued_at) / beats,
        "authority: CPU per beat, ms": authority.cpu_ms / beats,
        "authority: payload per beat, KB": authority.payload_bytes / 1000 / beats,
        "authority: memory, MiB": authority.memory_mib,
        "peer: memory, MiB": statistics.fmean(peer.memory_mib for peer in peers),
        "instances outside the tree": replay.size - last.body.fleet.size,
        "missing leaves": len(sample) - len(ages_ms),
        "oldest nonce in a beat, ms": max(ages_ms, default=0),
        "changes of a gate's state": len(deployment.gate_states(sidecar)) - changes,
    }
    return figures, statistics.fmean(peer.cpu_ms for peer in peers), rounds, beats


def _peer_cost(fleet: Deployment, run: Callable[[], None], count: int) -> tuple[float, float]:
    """Return the mean CPU time in ms and the mean payload of one peer for one round."""

    def totals() -> tuple[float, int]:
        payload = fleet.peer_total("total_net_input_bytes", "total_net_output_bytes")
        return sum(usage.own_cpu_us(peer.pid) for peer in fleet.peers) / 1000, payload

    before = totals()
    for _ in range(count):
        run()
    cpu_ms, payload = (now - then for now, then in zip(totals(), before, strict=True))
    return cpu_ms / count / len(fleet.peers), payload / count / len(fleet.peers)


def _left_out(fleet: Deployment) -> set[str]:
    facts = fleet.authority.facts()
    address = next(fact["address"] for fact in facts if fact.get("event") == "status_listening")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{address}/v1/state", timeout=NAMED_S) as response:
        services = json.load(response)["fleet"]["left_out"]
    return {name for names in services.values() for name in names}
