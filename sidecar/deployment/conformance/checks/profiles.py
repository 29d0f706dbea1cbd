"""Checks that the shipped profiles make their demands, and that sidecars enforce each demand."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from sidecar.core.peers import redis_keys
from sidecar.core.rules.profile import parse
from sidecar.deployment.conformance import demands
from sidecar.deployment.conformance.check import covers, expect, settle
from sidecar.deployment.conformance.demands import in_force, put_policy, put_profile
from sidecar.deployment.conformance.deployment import DOMAIN, TIMING, Deployment
from sidecar.deployment.conformance.symptoms import permitted, until_answered, until_contained
from sidecar.deployment.conformance.view import View
from sidecar.policy.manifests import loader
from sidecar.runtime.host import bundled_files

SECTION_10 = tuple(f"10.{number}" for number in range(1, 9))
SHORT_MS = 1_350
DRAIN_MS = 1_000
RULE_DRAIN_MS = 60_000
EARLY_MS = 50  # leases end a little early, to make up for the drift of the clock
LATE_MS = 900  # a sidecar that gets no CPU for longer reports EG107, and the check is repeated
STREAM_TOKENS = 250  # the upstream takes 5 s for them
# What the requirements of section 10 say about each profile.
SHIPPED: Mapping[str, Mapping[str, object]] = {
    "sovereign": {"freshness": "nonce", "peers": 5, "read": 4, "witnesses": 2},
    "multi-region": {"freshness": "both", "peers": 3, "read": 2},
    "financial": {"ttl_ms": 2_000, "peers": 5, "read": 4, "strict": True},
    "healthcare": {"drain_max_ms": 5_000, "omits_paths": True},
    "enterprise": {"freshness": "clock", "peers": 3, "read": 2, "drain_max_ms": 30_000},
    "multi-agent": {"parent_required": True, "drain_max_ms": 0},
    "kubernetes": {"drain_max_ms": 20_000},
    "distributed": {"freshness": "nonce", "peers": 5, "read": 3},
}


@covers(*SECTION_10)
async def shipped_profiles(_: Deployment) -> str:
    """Compile the shipped profiles: each makes the demands of its deployment context."""
    for name, wanted in SHIPPED.items():
        file = bundled_files.path(f"policies/profiles/{name}/profile.yaml")
        profile = parse(loader.load_profile(file))
        for field, value in wanted.items():
            found = getattr(profile, field)
            expect(found == value, f"{name}: {field} is {found}, not {value}")
    return f"{len(SHIPPED)} profiles make the demands of their contexts"


@covers(*SECTION_10)
async def withheld_profile(deployment: Deployment) -> str:
    """Withhold the profile that the epoch names, replace it by another one, then provide it."""
    view = deployment.view
    async with deployment.replaced_authority() as rogue:
        profile, other = put_profile(rogue, in_flight={"drain_ms": 5_000}), put_profile(rogue)
        raw = rogue.blob(profile.sha256)
        for peer in deployment.peers:
            peer.delete(redis_keys.blob_key(DOMAIN, profile.sha256))
        async with in_force(deployment, is_adopted=False, profile=profile):
            denial = await until_contained(view, 2, "EG205")
            rogue.put_blob(profile.sha256, rogue.blob(other.sha256))
            await view.wait_for_rounds(5)
            await until_contained(view, 2, "EG205")
            rogue.put_blob(profile.sha256, raw)
            await deployment.wait_until_open()
    return f"{denial}; likewise with other bytes; open with those that were signed"


@covers("10.1", "10.2", "10.8")
async def demanded_nonce(deployment: Deployment) -> str:
    """Demand a nonce by profile: beats that cover no report give no lease."""
    profile = put_profile(deployment.rogue, lease={"ttl_ms": TIMING.ttl, "freshness": "nonce"})
    async with deployment.replaced_authority() as rogue, in_force(deployment, profile=profile):
        rogue.choose_report = lambda _: None
        denial = await until_contained(deployment.view, 1, "EG108", shown="EG102")
    return f"{denial} while no report is covered"


@covers("10.1", "10.2", "10.3", "10.5", "10.8")
async def demanded_peers(deployment: Deployment) -> str:
    """Demand three agreeing peers by profile: two give no lease."""
    profile = put_profile(deployment.rogue, quorum={"n": 3, "r": 3, "w": 2})
    async with deployment.replaced_authority() as rogue, in_force(deployment, profile=profile):
        rogue.beat_for_peer = lambda number, beat: beat if number else None
        denial = await until_contained(deployment.view, 8, "EG801")
    return f"{denial} with two of three"


@covers("10.1")
async def demanded_witnesses(deployment: Deployment) -> str:
    """Demand cosignatures by profile while the only witness is silent, then demand two of them."""
    async with deployment.replaced_authority() as rogue:  # the paused authority is the witness
        one, two = (
            put_profile(rogue, audit={"max_unacked_ms": 500, "witnesses": count})
            for count in (1, 2)
        )
        async with in_force(deployment, profile=one):
            denial = await until_contained(deployment.view, 7, "EG705")
        async with in_force(deployment, is_adopted=False, profile=two):
            await until_contained(deployment.view, 2, "EG205")
    return f"{denial} without a cosignature; EG205 with one of two witnesses"


@covers("10.3", "10.5", "10.7")
async def demanded_ttl(deployment: Deployment) -> str:
    """Demand shorter leases by profile than trust document and configuration permit."""
    view, limit_ms = deployment.view, SHORT_MS - TIMING.skew
    lease = {"ttl_ms": SHORT_MS, "freshness": "clock", "skew_ms": TIMING.skew}
    profile = put_profile(deployment.rogue, lease=lease)
    async with deployment.replaced_authority() as rogue, in_force(deployment, profile=profile):
        began = len(view.records("decision"))
        await settle(lambda: permitted(view), view.limit_s)
        rogue.is_active = False
        denial = await until_answered(view, "EG102")
        # Counted from the date of the beat, so that the load of the machine does not matter.
        longest_ms = max(
            line["ts"] + max(line["lease_ms_left"], 0) - rogue.issued_at[line["beat"]["seq"]]
            for line in view.records("decision")[began:]
            if line["decision"] == "permit"
        )
        seen = f"a lease ends {longest_ms} ms after its beat, limit {limit_ms} ms"
        expect(longest_ms <= limit_ms, seen)
    return f"{denial}; {seen}"


@covers("10.4", "10.5", "10.7")
async def demanded_drain(deployment: Deployment) -> str:
    """Limit draining by profile: a stream outlasts its lease by this limit, not by its rule's."""
    return await _outlast_lease(deployment, DRAIN_MS)


@covers("10.6")
async def demanded_cut(deployment: Deployment) -> str:
    """Forbid draining by profile: a stream ends with its lease, although its rule would drain."""
    return await _outlast_lease(deployment, 0)


@covers("10.6")
async def demanded_parent(deployment: Deployment) -> str:
    """Demand parent decisions by profile: only a request that names a permit is forwarded."""
    rogue, view = deployment.rogue, deployment.view
    async with in_force(deployment, policy=put_policy(rogue, parent=demands.OPTIONAL_PARENT)):
        first = await settle(lambda: permitted(deployment.there.view), view.limit_s)
    child = first.as_parent

    async def look() -> None:
        answer = await view.ask()
        expect(answer.code == "EG207", f"a request without a parent got {answer}")
        await permitted(view, child)

    async with in_force(deployment, profile=put_profile(rogue, parent="required")):
        await settle(look, view.limit_s)
    return "denied EG207 without a parent; permitted with a permit of the other sidecar"


@covers("10.4")
async def demanded_records(deployment: Deployment) -> str:
    """Demand records without paths by profile."""
    view = deployment.view
    profile = put_profile(deployment.rogue, audit={"paths": "none"})
    async with in_force(deployment, profile=profile):
        answer = await settle(lambda: permitted(view), view.limit_s)
        record = await _record(view, "decision", answer.decision_id)
        expect(not record["path"], f"a record contains the path {record['path']}")
    return "the record of an answered request is in the log, without its path"


async def _outlast_lease(deployment: Deployment, limit_ms: int) -> str:
    """Let the lease expire during a stream, and expect that it is cut `limit_ms` later."""
    rogue, view = deployment.rogue, deployment.view
    draining = {"in_flight": {"drain_ms": RULE_DRAIN_MS}}
    rules = [rule | draining for rule in demands.newest_policy(rogue)["rules"]]
    policy = put_policy(rogue, rules=rules)
    profile = put_profile(rogue, in_flight={"drain_ms": limit_ms} if limit_ms else "cut")
    async with (
        deployment.replaced_authority(),
        in_force(deployment, policy=policy, profile=profile),
    ):
        await deployment.wait_until_open()
        rogue.is_active = False
        answer = await view.stream(STREAM_TOKENS)
        await until_answered(view, "EG102")
        expect(answer.status == HTTPStatus.OK, f"the request for a stream got {answer}")
        outcome = await settle(lambda: _record(view, "outcome", answer.decision_id), view.limit_s)
        beat = view.records("decision")[-1]["beat"]["seq"]
        over_ms = outcome["ts"] - (rogue.issued_at[beat] + TIMING.ttl - TIMING.skew)
        seen = f"a stream ended {max(over_ms, 0)} ms after its lease, limit {limit_ms} ms"
        expect(-EARLY_MS <= over_ms - limit_ms <= LATE_MS, seen)
        expect(b'"stop"' not in answer.body, "the client received the whole stream")
    return seen


async def _record(view: View, kind: str, decision_id: str) -> dict[str, Any]:
    records = [record for record in view.records(kind) if record["decision_id"] == decision_id]
    expect(records, f"the {kind} of an answered request is not in the log")
    return records[0]


CHECKS = (
    shipped_profiles,
    withheld_profile,
    demanded_nonce,
    demanded_peers,
    demanded_witnesses,
    demanded_ttl,
    demanded_drain,
    demanded_cut,
    demanded_parent,
    demanded_records,
)
