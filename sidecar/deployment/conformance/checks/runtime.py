"""Checks of measured files, stored state, and the start without peers."""

import asyncio
import hashlib
from pathlib import Path
from typing import Any

import msgspec

from sidecar.core.objects.epoch import NO_DEMANDS, Runtime
from sidecar.deployment.conformance.check import BrokenError, covers, expect, settle
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.gate import WEIGHTS, changed
from sidecar.deployment.conformance.symptoms import (
    answered,
    contained,
    until_answered,
    until_contained,
    until_failed,
    until_open,
)
from sidecar.deployment.local_fleet.processes import paused

APPROVAL = 8  # step of the lifecycle


@covers("3.4", "4.7", "5.2", "9.4")
async def changed_model(deployment: Deployment) -> str:
    """Demand the digest of a model, and change one byte of the model."""
    gate, view = deployment.here, deployment.view
    demand = {"weights": hashlib.sha256(WEIGHTS).hexdigest()}
    async with deployment.replaced_authority() as rogue:
        await deployment.wait_until_served(
            rogue.publish_epoch(runtime=_demanding(model_digests=demand))
        )
        after = len(view.records("lifecycle"))
        with changed(gate.weights, WEIGHTS[:-1] + b"S"):
            denial = await until_contained(view, 4, "EG403", "EG403")
            failed = await until_failed(view, 4, "EG403", after)
            await until_open(deployment.there.view)
        await until_open(view)
        measurements = [line["detail"] for line in view.records("runtime")]
        expect(len(measurements) >= 3, f"measurements on record: {measurements}")  # noqa: PLR2004, before, changed, after
        await deployment.wait_until_served(rogue.publish_epoch(runtime=NO_DEMANDS))
    return f"{denial}; {failed}; measured three times on record; the other sidecar goes on"


@covers("4.7", "5.2", "9.4")
async def other_code(deployment: Deployment) -> str:
    """Issue an epoch that demands other code than the sidecars run."""
    async with deployment.replaced_authority() as rogue:
        rogue.publish_epoch(runtime=_demanding(code_sha256=("0" * 64,)))
        denial = await until_contained(deployment.view, 4, "EG401")
        await deployment.wait_until_served(rogue.publish_epoch(runtime=NO_DEMANDS))
    return denial


@covers("4.7", "9.1")
async def damaged_state(deployment: Deployment) -> str:
    """Start a sidecar whose stored state has one changed bit."""
    gate = deployment.there
    await gate.end()
    raw = bytearray(gate.marks.read_bytes())
    # A digit stays a digit, so that only the digest of the file shows the change.
    raw[raw.index(b",", raw.index(b'"generation":')) - 1] ^= 1
    with changed(gate.marks, bytes(raw)):
        await gate.start()
        denial = await settle(lambda: contained(gate.view, 4, "EG405", "EG405"), deployment.limit_s)
        expect(gate.marks.read_bytes() == bytes(raw), "the damaged file was replaced")
        await gate.end()
    await gate.start()
    await until_open(gate.view)
    return f"{denial}; the file is left as evidence; open with the right one"


@covers("3.4", "9.7", "9.8")
async def unwritable_state(deployment: Deployment) -> str:
    """Prevent a sidecar from storing its state: it renews no lease."""
    gate, view = deployment.there, deployment.there.view
    after = len(view.records("lifecycle"))
    in_the_way = gate.marks.with_name("marks.new")
    await settle(lambda: _made(in_the_way), deployment.limit_s)
    try:
        denial = await until_contained(view, 4, "EG406")
        failed = await settle(lambda: _failed(deployment, after), deployment.limit_s)
    finally:
        in_the_way.rmdir()
    await until_open(view)
    return f"{denial}; {failed}; open when they can be stored again"


@covers("1.6", "4.9", "9.1")
async def closed_start(deployment: Deployment) -> str:
    """Start a sidecar while no peer responds: it listens, and denies every request."""
    gate = deployment.there
    await gate.end()
    arrived = len(deployment.received_ids())
    with paused(*deployment.peers):
        await gate.start()
        first = await gate.view.ask()
        expect(first.code in ("EG905", "EG101"), f"the first request got {first}")
        denial = await until_answered(gate.view, "EG101")
        for _ in range(20):
            await answered(gate.view, "EG101")
        expect(len(deployment.received_ids()) == arrived, "requests reached the service")
    await until_open(gate.view)
    await deployment.wait_until_open()
    return f"{denial}; nothing reached the service; open when the peers answer"


def _demanding(**digests: Any) -> Runtime:  # noqa: ANN401
    return msgspec.structs.replace(NO_DEMANDS, **digests)


async def _made(folder: Path) -> None:
    try:
        await asyncio.to_thread(folder.mkdir)
    except FileExistsError:  # the sidecar is storing its state
        raise BrokenError(f"{folder} exists") from None


async def _failed(deployment: Deployment, after: int) -> str:
    steps = [line["detail"] for line in deployment.there.view.records("lifecycle")[after:]]
    failed = [step["step"] for step in steps if "EG406" in step["evidence"].get("reasons", [])]
    expect(failed, f"steps on record: {steps}")
    approved = [step for step in steps if step["step"] == APPROVAL and step["ok"]]
    expect(not approved, "a lease was approved all the same")
    return f"step {failed[0]} failed on record and none is approved"


CHECKS = (changed_model, other_code, damaged_state, unwritable_state, closed_start)
