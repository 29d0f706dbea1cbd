"""Checks of how an epoch spreads: to a quorum of peers, to every sidecar, and to other regions."""

import asyncio
import contextlib
import json
from collections.abc import Iterator, Sequence
from http import HTTPStatus
from typing import Any

import msgspec

from sidecar.core.objects.epoch import BASELINE, Activation
from sidecar.core.peers import redis_keys
from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.demands import in_force
from sidecar.deployment.conformance.deployment import DOMAIN, Deployment
from sidecar.deployment.conformance.region import second_region
from sidecar.deployment.conformance.symptoms import until_answered, until_contained, until_open
from sidecar.deployment.conformance.view import View
from sidecar.deployment.local_fleet.fleet import EPOCH_KEYS
from sidecar.deployment.local_fleet.peer import Peer
from sidecar.runtime.host import bundled_files
from sidecar.terminal import UNAVAILABLE

MODELS = "/v1/models"


@covers("2.1", "2.7", "7.1", "8.6")
async def new_epoch(deployment: Deployment) -> str:
    """Issue an epoch: the next beats name it, and every sidecar enforces it in its next rounds."""
    await _until_status(deployment, HTTPStatus.OK)
    policy = deployment.rogue.newest_epoch().predicate.policy
    async with in_force(deployment, policy=policy):
        options = ("--activation", "immediate", "-o", "json")
        command = deployment.issue_command("policy-2.yaml", *options)
        sha256 = json.loads(await deployment.succeed(*command))["sha256"]
        spread = await deployment.wait_until_spread(
            lambda beat: beat.epoch.sha256 == sha256,
            lambda state: sha256.startswith(state["epoch"]["sha256"]),
        )
        for gate in deployment.gates:
            answer = await gate.view.ask("GET", MODELS)
            expect(answer.status != HTTPStatus.OK, f"{gate.name} still uses the previous policy")
            recorded = [line["detail"]["sha256"] for line in gate.view.records("epoch")]
            expect(sha256 in recorded, f"{gate.name} has no record of the epoch")
        await _until_status(deployment, HTTPStatus.FORBIDDEN)
    return spread


@covers("2.7")
async def superseded_epoch(deployment: Deployment) -> str:
    """Activate an epoch at once, but withhold its policy: the previous epoch ends anyway."""
    async with deployment.replaced_authority() as rogue:
        withheld = msgspec.structs.replace(rogue.newest_epoch().predicate.policy, sha256="0" * 64)
        at_once = Activation(mode="immediate", supersedes=True)
        async with in_force(deployment, is_adopted=False, policy=withheld, activation=at_once):
            for gate in deployment.gates:
                await until_answered(gate.view, "EG206")
    return "both denied EG206 without waiting for the end of their leases"


@covers("2.1", "2.4", "7.1")
async def write_quorum(deployment: Deployment) -> str:
    """Issue epochs while peers refuse writes: two of three peers are a success, and one is not."""
    for count, status in ((2, 0), (1, UNAVAILABLE)):
        with _refusing_writes(deployment.peers[count:]):
            done = await deployment.attempt(*deployment.issue_command("policy.yaml", "-o", "json"))
            expect(
                done.status == status,
                f"{count} of 3 peers accept writes, and epoch issue exits with {done.status}",
            )
            output = json.loads(done.out)
            key = redis_keys.epoch_key(DOMAIN, output["sha256"])
            stored = sum(peer.get(key) is not None for peer in deployment.peers)
            expect(output["acks"] == stored == count, f"{output['acks']} acks, {stored} copies")
        await deployment.wait_until_adopted(deployment.rogue.newest_epoch())
    return f"epoch issue succeeds with 2 of 3 peers, and exits with {UNAVAILABLE} with 1"


@covers("2.1", "7.1")
async def announced_beats(deployment: Deployment) -> str:
    """Listen on each peer: both sidecars have subscribed, and a beat with news is announced."""
    channel = redis_keys.push_channel(DOMAIN)

    async def subscribed() -> None:
        replies: list[Any] = [peer.client.pubsub_numsub(channel) for peer in deployment.peers]
        counts = [reply[0][1] for reply in replies]
        expect(min(counts) >= len(deployment.gates), f"subscribers on each peer: {counts}")

    await settle(subscribed, deployment.limit_s)
    with contextlib.ExitStack() as stack:
        listeners: dict[str, Any] = {
            peer.id: stack.enter_context(peer.client.pubsub())  # type: ignore[no-untyped-call]
            for peer in deployment.peers
        }

        async def hear(missing: str) -> None:
            for name, listener in listeners.items():
                message = await asyncio.to_thread(listener.get_message, timeout=deployment.limit_s)
                expect(message, f"{missing} on {name}")

        for listener in listeners.values():
            listener.subscribe(channel)
        await hear("the subscription is not confirmed")
        # This epoch is written without a hint, so only the authority can send one.
        async with in_force(deployment):
            await hear("no beat is announced")
    return "each peer announces the first beat of a new epoch to both sidecars"


@covers("2.6", "10.2")
async def two_regions(deployment: Deployment) -> str:
    """Run two regions under the profile multi-region: each needs its own quorum, and no other."""
    here, there = deployment.here.view, deployment.there.view
    profile = bundled_files.path("policies/profiles/multi-region/profile.yaml")
    async with in_force(deployment, profile=BASELINE), second_region(deployment) as remote:
        urls = [f"--peer={peer.entry['url']}" for peer in (*deployment.peers, *remote)]
        everywhere = ("--trust", "trust/trust.json", *urls, "--reason", "conformance")
        await deployment.succeed(
            "epoch",
            "issue",
            *everywhere,
            "--policy",
            "policy.yaml",
            "--routes",
            "routes.yaml",
            "--profile",
            str(profile),
            *EPOCH_KEYS,
        )
        await deployment.wait_until_served(deployment.rogue.newest_epoch())
        for peers, lost, kept in ((remote, there, here), (deployment.peers, here, there)):
            # Without readable peers the authority would stop too, and hide what the sidecar counts.
            with _refusing_writes(peers[1:]):
                await until_contained(lost, 8, "EG801")
                await until_open(kept)
            await _until_leased(lost, peers)
        await _halt_everywhere(deployment, everywhere)
    return "a region without its quorum denies (EG801) while the other serves; a halt stops both"


async def _halt_everywhere(deployment: Deployment, options: Sequence[str]) -> None:
    halt = await deployment.succeed("halt", *options, "--key=trust/keys/halt-1.key", "-o", "json")
    try:
        for gate in deployment.gates:
            await until_answered(gate.view, "EG901")
    finally:
        keys = ("--key=trust/keys/resume-1.key", "--key=trust/keys/resume-2.key")
        await deployment.succeed("clear", json.loads(halt)["halt_id"], *options, *keys)


async def _until_leased(view: View, peers: Sequence[Peer]) -> None:
    async def look() -> None:
        lease = (await view.state())["lease"]
        expect(lease and lease["left_ms"], "there is no lease")
        expect(lease["anchor"] == "both", f"the lease is based on {lease['anchor']} alone")
        expect({*lease["peers"]} <= {peer.id for peer in peers}, f"leased by {lease['peers']}")

    await settle(look, view.limit_s)


async def _until_status(deployment: Deployment, status: int) -> None:
    async def look() -> None:
        for gate in deployment.gates:
            answer = await gate.view.ask("GET", MODELS)
            expect(answer.status == status, f"GET {MODELS} got {answer}")

    await settle(look, deployment.limit_s)


@contextlib.contextmanager
def _refusing_writes(peers: Sequence[Peer]) -> Iterator[None]:
    """Let peers refuse writes during the block. They still answer reads."""
    try:
        for peer in peers:
            peer.client.config_set("min-replicas-to-write", 1)
        yield
    finally:
        for peer in peers:
            peer.client.config_set("min-replicas-to-write", 0)


CHECKS = (new_epoch, superseded_epoch, write_quorum, announced_beats, two_regions)
