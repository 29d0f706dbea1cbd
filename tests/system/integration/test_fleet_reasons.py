"""Reasons that concern reports, the fleet and clocks, on a real sidecar."""

import asyncio
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from sidecar.audit.format import checkpoints, segments
from sidecar.core.follower import state as accepted
from sidecar.core.log.merkle import Tree, leaf_hash
from sidecar.core.objects.epoch import Telemetry
from sidecar.core.objects.report import Report
from sidecar.core.peers import high_water_marks
from sidecar.core.reason import Reason
from sidecar.runtime.host import clock
from tests.support import builders
from tests.system.integration.covering import Covering, forged, latest
from tests.system.integration.harness import TTL_MS, World
from tests.system.integration.reasons import produces

NONCE = {"sync__freshness": "nonce"}
BOTH = {"sync__freshness": "both"}


def covered(world: World, **changes: Any) -> Covering:
    """Publish an epoch with these fields, and let the authority cover reports."""
    world.hand.covering = Covering()
    world.hand.put_epoch(routes=world.routes, **changes)
    return world.hand.covering


def demands(max_unacked_ms: int = 0, max_diverged: int | None = None) -> dict[str, Any]:
    return {"telemetry": Telemetry(max_unacked_ms=max_unacked_ms, max_diverged=max_diverged)}


async def until_renewed(world: World) -> None:
    """Wait until the lease is based on the newest beat."""
    async with asyncio.timeout(15):
        while True:
            lease = (await world.state())["lease"]
            if lease is not None and lease["beat"]["seq"] == world.hand.seq:
                return
            await asyncio.sleep(0.01)


# -- what a report holds


async def test_a_report_names_the_head_of_the_audit_log(world: World) -> None:
    """Readers of reports therefore know the content of the log, even if its folder is lost."""
    await world.open()
    covering = Covering()
    async with asyncio.timeout(15):
        while True:
            covering.look(world.hand.clients, world.hand.trust.domain)
            heads = [one.body.audit for made in covering.made.values() for one in made]
            if heads and heads[-1] is not None and heads[-1].size > 0:
                break
            await asyncio.sleep(0.01)
    said = heads[-1]
    key = checkpoints.read_vkey(world.sidecar.journal)
    assert key is not None
    assert said.origin == key.name
    lines = [line for path in segments.find(world.sidecar.journal)
             for line in path.read_bytes().splitlines()]  # fmt: skip
    tree = Tree()
    for line in lines[: said.size]:
        tree.append(leaf_hash(line))
    assert (tree.size, tree.root().hex()) == (said.size, said.root)


# -- nonces


@pytest.mark.sidecar(**NONCE)
async def test_freshness_by_nonce_tolerates_a_wrong_clock_of_the_authority(
    world: World,
) -> None:
    covered(world)
    world.hand.changes = {"issued_at": 1_000_000}
    await world.open()
    state = await world.state()
    assert (state["lease"]["anchor"], state["state"]) == ("nonce", "running")
    await until_renewed(world)
    assert (await world.ask())[0] == 200


@pytest.mark.sidecar(**BOTH)
async def test_freshness_by_nonce_and_clock_gives_a_lease(world: World) -> None:
    covered(world)
    await world.open()
    assert (await world.state())["lease"]["anchor"] == "both"


@produces(Reason.NONCE_MISSING)
@pytest.mark.parametrize("freshness", ["nonce", "both"])
@pytest.mark.short_lease
async def test_a_sidecar_without_covered_reports_is_contained_within_the_ttl(
    world: World, freshness: str
) -> None:
    path = world.sidecar.folder / "sidecar.yaml"
    path.write_text(path.read_text().replace("quorum: 2", f"quorum: 2\n    freshness: {freshness}"))
    cover = covered(world)
    await world.open()
    cover.choose = lambda *_: None
    last = clock.now().wall
    body = await world.until(503)
    assert body["reason"] in ("EG102", "EG108")
    await world.until_cause("EG108")
    permitted = [line["ts"] for line in world.sidecar.records() if line.get("decision") == "permit"]
    assert max(permitted) < last + TTL_MS
    cover.choose = latest
    await world.until(200)


@produces(Reason.NONCE_PROOF_INVALID)
@pytest.mark.sidecar(**NONCE)
async def test_invalid_proofs_give_no_lease(world: World) -> None:
    covered(world).lie = forged
    world.hand.start()
    await world.sidecar.start()
    state = await world.until_cause("EG611")
    assert state["state"] != "running"
    assert (await world.ask())[0] == 503
    assert not world.service.seen


@pytest.mark.sidecar(**NONCE)
@pytest.mark.short_lease
async def test_one_peer_with_forged_proofs_causes_no_denial(world: World) -> None:
    cover = covered(world)
    cover.lie = lambda peer, proof: forged(peer, proof) if peer == 0 else proof
    await world.open()
    await world.until_cause("EG611")
    seen = len(world.service.seen)
    until = clock.now().wall + TTL_MS
    while clock.now().wall < until:
        assert (await world.ask())[0] == 200
    assert len(world.service.seen) > seen


# -- reports


@produces(Reason.TELEMETRY_UNACKED)
async def test_a_demand_for_acknowledged_reports_delays_the_lease(world: World) -> None:
    world.hand.put_epoch(routes=world.routes, **demands(max_unacked_ms=1000))
    world.hand.start()
    await world.sidecar.start()
    state = await world.until_cause("EG501")
    broken = [found["number"] for found in state["validations"] if not found["holds"]]
    assert 5 in broken
    assert (await world.ask())[0] == 503
    world.hand.covering = Covering()
    await world.until(200)


def back_and_forth(_name: str, made: list[Report]) -> str:
    """Cover the newest report and an older one in turn, like an authority that lost its state."""
    back_and_forth_turn[0] = not back_and_forth_turn[0]
    return made[-1 if back_and_forth_turn[0] else max(0, len(made) - 4)].sha256


back_and_forth_turn = [False]


@produces(Reason.TELEMETRY_GAP)
async def test_an_acknowledgement_of_an_older_report_is_reported(world: World) -> None:
    # Without this demand, proofs are read only every few seconds, perhaps always in the same turn.
    cover = covered(world, **demands(max_unacked_ms=20_000))
    await world.open()
    cover.choose = back_and_forth
    await world.until_cause("EG502")
    assert (await world.ask())[0] == 200


@pytest.fixture
def unwritable(world: World) -> Iterator[World]:
    """Let peers refuse reports."""
    for valkey in world.hand.valkeys:
        valkey.do("ACL", "SETUSER", "default", "-hset", "-psetex")
    yield world
    for valkey in world.hand.valkeys:
        valkey.do("ACL", "SETUSER", "default", "+hset", "+psetex")


@produces(Reason.TELEMETRY_BACKPRESSURE)
async def test_a_demand_for_reports_needs_peers_that_accept_them(
    unwritable: World,
) -> None:
    world = unwritable
    world.hand.put_epoch(routes=world.routes, **demands(max_unacked_ms=1000))
    world.hand.start()
    await world.sidecar.start()
    await world.until_cause("EG503")
    assert (await world.ask())[0] == 503
    assert not world.service.seen


@produces(Reason.REPORT_MISMATCH)
async def test_an_acknowledgement_of_a_foreign_report_is_reported(world: World) -> None:
    """Either two processes have the same key, or the authority lies."""
    cover = covered(world)
    await world.open()
    async with asyncio.timeout(15):
        while not any(cover.made.values()):
            await asyncio.sleep(0.01)
    await until_renewed(world)
    cover.choose = lambda *_: builders.make_report(2).sha256
    await world.until_cause("EG504")


# -- the fleet


@produces(Reason.FLEET_DIVERGENCE)
@pytest.mark.short_lease
async def test_a_diverged_fleet_is_contained_if_the_epoch_sets_a_limit(world: World) -> None:
    cover = covered(world, **demands(max_diverged=0))
    cover.said = {"diverged": 3}
    await world.open()
    await world.until_cause("EG807")
    assert "EG807" in (await world.until(503, "EG102"))["causes"]
    cover.said = {}
    await world.until(200)


@produces(Reason.PEER_DIVERGENCE)
async def test_two_epochs_without_a_quorum_give_no_lease(
    world: World,
) -> None:
    first = world.hand.put_epoch(routes=world.routes)
    world.hand.put_epoch(routes=world.routes)
    world.hand.mutate = lambda peer, raw: (raw, world.hand.beat(first), None)[peer]
    world.hand.start()
    await world.sidecar.start()
    state = await world.until_cause("EG805")
    assert "EG801" in state["causes"]
    assert (await world.ask())[0] == 503


@produces(Reason.FAST_FORWARD)
@pytest.mark.short_lease
async def test_a_beat_with_an_impossibly_high_number_gives_no_lease(world: World) -> None:
    """Otherwise, a stolen key could use up the numbers of a stream."""
    await world.open()
    world.hand.seq += accepted.JUMP_MAX + 1000
    await world.until_cause("EG806")
    assert "EG806" in (await world.until(503, "EG102"))["causes"]


@produces(Reason.QUARANTINED)
async def test_a_conflict_gives_no_lease_until_it_is_cleared(world: World) -> None:
    await world.open()
    seq = world.hand.seq + 1000
    world.hand.put(world.hand.beat_key, world.hand.beat(seq=seq, interval_ms=1), 0)
    world.hand.changes = {"seq": seq}
    state = await world.until_cause("EG903")
    assert (state["state"], state["reason"]) == ("quarantined", "EG803")
    assert (await world.ask())[:2] == (503, "EG803")


# -- clocks


@pytest.fixture
def stepping(world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Run a sidecar whose wall clock is wrong by as many milliseconds as this file says."""
    path = tmp_path / "off"
    monkeypatch.setenv("STEPPING", str(path))
    world.sidecar.program = ("-m", "tests.system.integration.stepping")
    return path


def set_off(path: Path, off_ms: int) -> None:
    fresh = path.with_suffix(".new")
    fresh.write_text(str(off_ms))
    fresh.replace(path)


@produces(Reason.CLOCK_STEP)
async def test_a_step_of_the_wall_clock_ends_the_lease(world: World, stepping: Path) -> None:
    await world.open()
    await world.hand.stop()
    await until_renewed(world)
    set_off(stepping, -400)  # by that clock the lease would have become longer
    await world.until(503, "EG105")
    world.hand.start()
    set_off(stepping, 0)
    await world.until(200)


@pytest.mark.sidecar(**NONCE)
@pytest.mark.short_lease
async def test_a_step_of_the_wall_clock_does_not_affect_freshness_by_nonce(
    world: World, stepping: Path
) -> None:
    covered(world)
    await world.open()
    set_off(stepping, -50_000)  # the epoch is not valid before that
    until = clock.now().wall + TTL_MS
    while clock.now().wall < until:
        assert (await world.ask())[0] == 200


@produces(Reason.CLOCK_REGRESSION)
async def test_a_wall_clock_before_the_stored_time_gives_no_lease(world: World) -> None:
    await world.open()
    world.sidecar.end()
    path = world.sidecar.folder / "state" / "marks.json"
    kept = high_water_marks.decode(path.read_bytes(), "test")
    path.write_bytes(
        high_water_marks.encode(msgspec.structs.replace(kept, last_wall=kept.last_wall + 60_000))
    )
    await world.sidecar.start()
    state = await world.until_cause("EG106")
    assert state["state"] != "running"
    assert (await world.ask())[0] == 503


@produces(Reason.SUSPEND_GAP)
@pytest.mark.short_lease
async def test_a_paused_process_gives_up_its_lease(world: World) -> None:
    await world.open()
    await world.hand.stop()
    world.hand.pulse()
    await until_renewed(world)
    os.kill(world.sidecar.pid, signal.SIGSTOP)
    until = clock.now().boot + (TTL_MS // 2 + 150) * 1_000_000
    while clock.now().boot < until:
        await asyncio.sleep(0.01)
    os.kill(world.sidecar.pid, signal.SIGCONT)
    await world.until(503, "EG107")
    world.hand.start()
    await world.until(200)
