"""Checks of the trust document: signature thresholds, a missing version, and a rotation."""

import msgspec

from sidecar.core.peers import redis_keys
from sidecar.deployment.conformance.check import covers, expect
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.symptoms import until_contained
from sidecar.runtime.host import signer

ROOTS = ("--key", "trust/keys/root-1.key", "--key", "trust/keys/root-2.key")


@covers("4.4", "5.4", "9.5")
async def too_few_signatures(deployment: Deployment) -> str:
    """Publish an epoch with one signature although the trust document requires two."""
    one_key = ("--key", "trust/keys/epoch-1.key")
    refused = await deployment.attempt(*deployment.issue_command("policy.yaml")[:-4], *one_key)
    expect(refused.status, "the command took one key for an epoch")
    async with deployment.replaced_authority() as rogue:
        before = rogue.newest_epoch()
        rogue.publish_epoch(is_head=False, keys=1, reason="one key")
        denial = await until_contained(deployment.view, 6, "EG602")
        rogue.epoch = before
        await deployment.wait_until_open()
    return f"{denial}; the command refuses to sign one"


@covers("5.4", "7.4", "4.4")
async def withheld_trust(deployment: Deployment) -> str:
    """Publish beats that name a newer trust document which no peer has."""
    async with deployment.replaced_authority() as rogue:
        newer = msgspec.structs.replace(
            rogue.newest_epoch().predicate.trust, version=rogue.trust.version + 1, sha256="0" * 64
        )
        rogue.beat_changes = {"trust": newer}
        denial = await until_contained(deployment.view, 6, "EG607")
        rogue.beat_changes = {}
        await deployment.wait_until_open()
    return denial


@covers("2.7", "5.4", "7.4")
async def rotated_trust(deployment: Deployment) -> str:
    """Revoke a key: authority and sidecars adopt the new trust document while they serve."""
    before = deployment.rogue.trust.version
    keys = deployment.folder / "trust" / "keys"
    old = "trust/trust.json" if before == 1 else f"trust/trust-{before}.json"
    new = f"trust/trust-{before + 1}.json"
    revoked = signer.load(keys / "halt-2.key").key_id
    options = ("--reason", "conformance", "--trust", old, "--out", new)
    await deployment.succeed("trust", "revoke", revoked, *options)
    refused = await deployment.attempt("trust", "publish", new, "--config", "authority.yaml")
    expect(refused.status, "a trust document without signatures was published")
    await deployment.succeed("trust", "sign", new, "--previous", old, *ROOTS)
    await deployment.succeed("trust", "publish", new, "--config", "authority.yaml")
    await deployment.wait_until_spread(
        lambda beat: beat.trust.version == before + 1,
        lambda state: state["trust_version"] == before + 1,
    )
    await deployment.wait_until_open()
    recorded = [line["detail"]["version"] for line in deployment.view.records("trust")]
    expect(before + 1 in recorded, f"trust documents on record: {recorded}")
    await _halt_revoked(deployment)
    return f"both and the authority at version {before + 1}, on record; a revoked key stops nothing"


async def _halt_revoked(deployment: Deployment) -> None:
    """Sign a halt with the revoked key: no sidecar obeys it, even if the command accepts it."""
    key = redis_keys.halts_key(deployment.rogue.trust.domain)
    before = deployment.peers[0].hash(key)
    await deployment.attempt(
        "halt",
        "--config",
        "authority.yaml",
        "--reason",
        "conformance",
        "--key",
        "trust/keys/halt-2.key",
    )
    await deployment.view.wait_for_rounds(4, "agreed")
    for gate in deployment.gates:
        answer = await gate.view.ask()
        expect(answer.code != "EG901", f"a revoked key halted a sidecar: {answer}")
    for peer in deployment.peers:
        for field in peer.hash(key).keys() - before.keys():
            peer.client.hdel(key, field)
    await deployment.wait_until_open()


CHECKS = (too_few_signatures, withheld_trust, rotated_trust)
