"""Checks of what an epoch signs (policy, routes, scope, predecessor), and of halts."""

import itertools
import json

import msgspec

from sidecar.core import canonical
from sidecar.core.objects.epoch import PolicyRef, RoutesRef
from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.symptoms import (
    answered,
    until_answered,
    until_contained,
    until_failed,
    until_open,
)


@covers("1.2", "3.2", "9.3")
async def altered_policy(deployment: Deployment) -> str:
    """Give the peers a policy with another digest than the epoch names."""
    async with deployment.replaced_authority() as rogue:
        after = len(deployment.view.records("lifecycle"))
        old = rogue.newest_epoch().predicate.policy
        body = rogue.blob(old.sha256).replace(b'"name":"chat"', b'"name":"talk"')
        sha256 = canonical.digest(body)
        rogue.put_blob(sha256, body.replace(b"/v1/chat", b"/v2/chat"))
        rogue.publish_epoch(
            policy=PolicyRef(sha256=sha256, size=len(body), media_type=old.media_type)
        )
        try:
            denial = await until_contained(deployment.view, 2, "EG202", shown="EG201")
            failed = await until_failed(deployment.view, 3, "EG201", after)
        finally:
            rogue.put_blob(sha256, body)
        await deployment.wait_until_open()
    return f"{denial}; {failed}; open with the right bytes"


@covers("1.2", "2.3", "3.3", "4.3")
async def altered_routes(deployment: Deployment) -> str:
    """Give the peers a route table with another digest than the epoch names."""
    async with deployment.replaced_authority() as rogue:
        old = rogue.newest_epoch().predicate.routes
        body = rogue.blob(old.sha256).replace(b'"name":"conformance"', b'"name":"next"')
        sha256 = canonical.digest(body)
        rogue.put_blob(sha256, body.replace(b"/v1/", b"/v2/"))
        rogue.publish_epoch(routes=RoutesRef(sha256=sha256, size=len(body)))
        try:
            denial = await until_contained(deployment.view, 3, "EG301")
        finally:
            rogue.put_blob(sha256, body)
        await deployment.wait_until_open()
    return f"{denial}; open with the right bytes"


@covers("2.6", "3.3", "4.3")
async def other_region(deployment: Deployment) -> str:
    """Issue an epoch for one region: only the sidecar in that region serves."""
    async with deployment.replaced_authority() as rogue:
        scope = rogue.newest_epoch().predicate.scope
        rogue.publish_epoch(scope=msgspec.structs.replace(scope, regions=(deployment.here.name,)))
        denial = await until_contained(deployment.there.view, 3, "EG304")
        await until_open(deployment.here.view)
        await deployment.wait_until_served(rogue.publish_epoch(scope=scope))
    return f"elsewhere {denial}; in the region open"


@covers("1.4", "4.8", "6.2", "9.3")
async def broken_chain(deployment: Deployment) -> str:
    """Publish a validly signed epoch that does not name its predecessor."""
    view = deployment.view
    async with deployment.replaced_authority() as rogue:
        after = len(view.records("lifecycle"))
        before = rogue.newest_epoch()
        rogue.publish_epoch(is_head=False, prev_sha256="0" * 64)
        denial = await until_contained(view, 8, "EG804")
        failed = await until_failed(view, 3, "EG804", after)
        rogue.epoch = before
        await deployment.wait_until_open()
    history = json.loads(
        await deployment.succeed("epoch", "history", "--config", "authority.yaml", "-o", "json")
    )
    links = [  # the newest epoch comes first
        (newer["prev_sha256"], older["sha256"]) for newer, older in itertools.pairwise(history)
    ]
    expect(all(named == sha256 for named, sha256 in links), f"links: {links}")
    return f"{denial}; {failed}; {len(history)} epochs on the peers, each names the one before"


@covers("1.6", "2.1", "4.9", "8.8")
async def halted(deployment: Deployment) -> str:
    """Halt both sidecars with one key, even across a restart; only two keys clear the halt."""
    output = json.loads(
        await deployment.succeed(
            "halt",
            "--config",
            "authority.yaml",
            "--reason",
            "conformance",
            "--key",
            "trust/keys/halt-1.key",
            "-o",
            "json",
        )
    )
    for gate in deployment.gates:
        await until_answered(gate.view, "EG901")
    await deployment.there.restart()
    denial = await settle(lambda: answered(deployment.there.view, "EG901"), deployment.limit_s)
    state = await deployment.view.state()
    expect(state["state"] == "halted" and state["halts"], f"state is {state['state']}")
    clear = (
        "clear",
        output["halt_id"],
        "--config",
        "authority.yaml",
        "--reason",
        "conformance",
        "--key",
        "trust/keys/resume-1.key",
    )
    refused = await deployment.attempt(*clear)
    expect(refused.status, "one key ended a halt")
    await deployment.succeed(*clear, "--key", "trust/keys/resume-2.key")
    await deployment.wait_until_open()
    return f"both {denial}, and after a restart; 1 key refused, 2 keys: open"


CHECKS = (altered_policy, altered_routes, other_region, broken_chain, halted)
