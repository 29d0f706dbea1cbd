"""Checks of several peers and sidecars: lost quorums, conflicts, rollbacks and divergence."""

import msgspec

from sidecar.core import canonical
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Mark
from sidecar.core.peers import redis_keys
from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.gate import Gate
from sidecar.deployment.conformance.symptoms import (
    until_answered,
    until_contained,
    until_failed,
    until_open,
)
from sidecar.deployment.conformance.view import codes
from sidecar.deployment.local_fleet.processes import paused


@covers("2.4", "3.8", "4.6", "8.6", "9.2", "9.7")
async def minority(deployment: Deployment) -> str:
    """Publish beats to one of three peers: one peer is no quorum."""
    view = deployment.view
    after, rounds = len(view.records("lifecycle")), len(view.records("sync"))
    async with deployment.replaced_authority() as rogue:
        rogue.beat_for_peer = lambda number, raw: raw if number == 0 else None
        denial = await until_contained(view, 8, "EG801")
        failed = await until_failed(view, 2, "EG801", after)
        rogue.beat_for_peer = lambda _, raw: raw
        await deployment.wait_until_open()
    vectors = [line["detail"] for line in view.records("sync")[rounds:]]
    peer_ids = {peer.id for peer in deployment.peers}
    lost = [vector for vector in vectors if vector["outcome"] == "EG801"]
    expect(lost and set(lost[0]["peers"]) == peer_ids, f"rounds on record: {vectors}")
    recorded = codes(view.records("lifecycle")[after:])
    listed = [line["detail"]["evidence"].get("reasons", []) for line in view.records("lifecycle")]
    expect(all(reasons == sorted(reasons) for reasons in listed), "reasons are not sorted")
    return f"{denial}; {failed}, reasons {sorted(recorded)}; the round is on record, peer by peer"


@covers("4.6", "6.3")
async def lost_peers(deployment: Deployment) -> str:
    """Freeze two peers, then empty one: the sidecars recover, and the peer is filled again."""
    peer, domain = deployment.peers[2], deployment.rogue.trust.domain
    with paused(*deployment.peers[:2]):
        denial = await until_contained(deployment.view, 8, "EG801")
    await deployment.wait_until_open()
    peer.client.flushall()
    epoch = deployment.rogue.newest_epoch()
    digests = (epoch.sha256, epoch.predicate.policy.sha256, epoch.predicate.routes.sha256)

    async def refilled() -> None:
        keys = [
            redis_keys.epoch_key(domain, digests[0]),
            *(redis_keys.blob_key(domain, x) for x in digests[1:]),
        ]
        missing = [key for key in keys if peer.get(key) is None]
        expect(not missing, f"{peer.id} lacks {missing}")

    await settle(refilled, deployment.limit_s)
    await deployment.wait_until_open()
    return f"{denial}; an emptied peer has epoch, policy and routes again"


@covers("4.8", "5.1", "5.5", "7.6", "9.1")
async def forked_stream(deployment: Deployment) -> str:
    """Sign two beats with one number: both sidecars are quarantined until two keys clear it."""
    view = deployment.there.view
    async with deployment.replaced_authority() as rogue:
        await until_open(view)
        rogue.is_active = False
        raws = [rogue.sign_beat()]
        raws.append(rogue.sign_beat(seq=rogue.seq, interval_ms=99))
        deployment.peers[0].put(rogue.beat_key, raws[0])
        deployment.peers[1].put(rogue.beat_key, raws[1])
        for gate in deployment.gates:
            await until_answered(gate.view, "EG803")
        state = await view.state()
        expect(state["state"] == "quarantined", f"state is {state['state']}")
        evidence = state["holds"][0]["evidence"]
        await settle(lambda: _stored(deployment.there, evidence), deployment.limit_s)
        rogue.is_active = True
        await deployment.there.restart()
        await until_answered(view, "EG803")
        conflicts = [line["detail"] for line in deployment.view.records("conflict")]
        matching = [conflict for conflict in conflicts if conflict["evidence"] == evidence]
        expect(matching, f"conflicts on record: {conflicts}")
        expect(
            sorted(matching[0]["envelopes"]) == sorted(canonical.digest(raw) for raw in raws),
            "the record names other envelopes",
        )
        output = await deployment.succeed("evidence", "--config", str(deployment.here.sidecar.file))
        expect(evidence in output, f"epochgate evidence says {output}")
        clear = (
            "clear",
            evidence,
            "--config",
            "authority.yaml",
            "--reason",
            "conformance",
            "--key",
            "trust/keys/resume-1.key",
        )
        refused = await deployment.attempt(*clear)
        expect(refused.status, "one key ended a quarantine")
        await deployment.succeed(*clear, "--key", "trust/keys/resume-2.key")
        await deployment.wait_until_open()
    return "quarantined EG803, and after a restart; both envelopes on record; 2 keys: open"


@covers("4.8")
async def rolled_back(deployment: Deployment) -> str:
    """Publish fresh, valid beats that name the previous epoch."""
    async with deployment.replaced_authority() as rogue:
        older = rogue.newest_epoch()
        await deployment.wait_until_served(rogue.publish_epoch())
        rogue.epoch = older
        denial = await until_contained(deployment.view, 8, "EG802")
        rogue.epoch = None
        await deployment.wait_until_open()
    return denial


@covers("4.8", "5.1")
async def confused_types(deployment: Deployment) -> str:
    """Store a validly signed epoch in place of each beat."""
    async with deployment.replaced_authority() as rogue:
        epoch_key = redis_keys.epoch_key(rogue.trust.domain, rogue.newest_epoch().sha256)
        raw = deployment.peers[0].get(epoch_key)
        rogue.beat_for_peer = lambda _, __: raw
        denial = await until_contained(deployment.view, 6, "EG609")
        rogue.beat_for_peer = lambda _, raw: raw
        await deployment.wait_until_open()
    return denial


@covers("7.3", "2.4")
async def two_epochs(deployment: Deployment) -> str:
    """Publish beats for different epochs to different peers: no sidecar renews its lease."""
    async with deployment.replaced_authority() as rogue:
        older = rogue.newest_epoch()
        newer = rogue.publish_epoch(is_head=False)
        rogue.beat_for_peer = lambda number, _: (
            None if number == 2 else rogue.sign_beat(epoch=_mark(older if number else newer))  # noqa: PLR2004
        )
        denial = await until_contained(deployment.view, 8, "EG805")
        rogue.beat_for_peer = lambda _, raw: raw
        rogue.epoch = older
        await deployment.wait_until_open()
    return denial


@covers("7.3", "4.7")
async def diverged_fleet(deployment: Deployment) -> str:
    """Report more diverged instances than the epoch tolerates."""
    async with deployment.replaced_authority() as rogue:
        before = rogue.newest_epoch().predicate
        demand = msgspec.structs.replace(before.telemetry, max_diverged=0)
        # Authorities count diverged instances only if the epoch lists them.
        listed = msgspec.structs.replace(before.scope, instances=rogue.reporting_keys())
        await deployment.wait_until_served(rogue.publish_epoch(telemetry=demand, scope=listed))
        rogue.diverged = 1
        denial = await until_contained(deployment.view, 8, "EG807")
        rogue.diverged = 0
        await deployment.wait_until_open()
        restored = rogue.publish_epoch(telemetry=before.telemetry, scope=before.scope)
        await deployment.wait_until_served(restored)
    return denial


async def _stored(gate: Gate, evidence: str) -> None:
    # The sidecar quarantines itself before it stores the reason, so a restart has to wait.
    expect(evidence.encode() in gate.marks.read_bytes(), "the contradiction is not stored")


def _mark(named: Epoch) -> Mark:
    return Mark(seq=named.seq, sha256=named.sha256)


CHECKS = (
    minority,
    lost_peers,
    forked_stream,
    rolled_back,
    confused_types,
    two_epochs,
    diverged_fleet,
)
