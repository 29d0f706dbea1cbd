"""Checks that audit records reach the disk before checkpoints and responses depend on them."""

import asyncio
from http import HTTPStatus

from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.demands import in_force, put_profile
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.symptoms import permitted, until_answered, until_open
from sidecar.deployment.conformance.view import View, verdict
from sidecar.deployment.conformance.watched_disk import WatchedDisk

CHECKPOINT_AGE_MS = 1_500


@covers("6.5", "7.5", "9.9")
async def power_loss(deployment: Deployment) -> str:
    """Stall the disk, then drop what was not flushed: the checkpoint covers no lost record."""
    view, copy = deployment.there.view, deployment.folder / "after-power-loss"
    # Each flush comes with a checkpoint, so that the stalled one shows their order.
    periods = {"syncPeriod": "250ms", "checkpointPeriod": "200ms"}
    async with deployment.there.on_watched_disk(**periods) as disk:
        answer = await settle(lambda: permitted(view), view.limit_s)
        await settle(lambda: _flushed(disk, answer.decision_id), view.limit_s)
        async with disk.stalled():
            denial = await until_answered(view, "EG703")
            disk.copy_after_power_loss(copy)
        expect(disk.flushed_bytes(disk.journal) is not None, "the audit folder was never flushed")
        key = str(disk.journal / "log.vkey")
        done = await deployment.attempt("audit", "verify", str(copy), "--key-file", key)
        expect(done.status == 0, f"after a power loss: {done.out}{done.err}")
        await until_open(view)
    return f"{denial} while the disk stalls; the log verifies without what was not flushed"


@covers("10.3")
async def demanded_durability(deployment: Deployment) -> str:
    """Demand strict durability by profile, and stall the disk: no response begins."""
    view = deployment.there.view
    audit = {"durability": "strict", "max_checkpoint_age_ms": CHECKPOINT_AGE_MS}
    profile = put_profile(deployment.rogue, audit=audit)
    async with deployment.there.on_watched_disk() as disk, in_force(deployment, profile=profile):
        answer = await settle(lambda: permitted(view), view.limit_s)
        is_flushed = _is_flushed(disk, answer.decision_id)
        arrived = len(deployment.received_ids())
        async with asyncio.TaskGroup() as tasks, disk.stalled():
            request = tasks.create_task(view.ask())
            await settle(lambda: _overdue(view), view.limit_s)
            is_early = request.done() and request.result().status == HTTPStatus.OK
        expect(is_flushed and not is_early, "a response began before its record was flushed")
        expect(deployment.received_ids()[arrived:], f"not forwarded: {request.result()}")
    return "the upstream's response is withheld while the disk stalls; EG704 without checkpoints"


def _is_flushed(disk: WatchedDisk, decision_id: str) -> bool:
    return f'"decision_id":"{decision_id}"'.encode() in disk.flushed_records()


async def _flushed(disk: WatchedDisk, decision_id: str) -> None:
    expect(_is_flushed(disk, decision_id), "the record of a permit is not flushed")


async def _overdue(view: View) -> None:
    _, reasons = verdict(await view.state(), 7)
    expect("EG704" in reasons, f"without checkpoints, validation 7: {reasons or 'holds'}")


CHECKS = (power_loss, demanded_durability)
