"""Checks of what can be traced afterwards: start, decisions, and requests between agents."""

from collections.abc import Mapping
from typing import Any

from sidecar.core import canonical
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from sidecar.core.request import parent_decision as parent
from sidecar.deployment.conformance.check import BrokenError, covers, expect, settle
from sidecar.deployment.conformance.demands import OPTIONAL_PARENT, in_force, put_policy
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.view import Answer, View

STEPS = tuple(range(1, 11))
TRACE = "0af7651916cd43dd8448eb211c80319c"
HEADER = parent.HEADER.decode()
NOWHERE = "/v1/nowhere"  # a path with a route, but without a rule that permits it


@covers("8.1", *(f"9.{step}" for step in STEPS))
async def first_passage(deployment: Deployment) -> str:
    """Find the ten steps to the first lease on record, in order, each with time and evidence."""

    async def look() -> list[Mapping[str, Any]]:
        steps_on_record = [line["detail"] for line in deployment.view.records("lifecycle")]
        approved = [at for at, step in enumerate(steps_on_record) if step["step"] == 10]  # noqa: PLR2004
        expect(approved, f"steps on record: {[step['step'] for step in steps_on_record]}")
        return steps_on_record[approved[0] - 9 : approved[0] + 1]

    steps = await settle(look, deployment.limit_s)
    expect(
        tuple(step["step"] for step in steps) == STEPS, f"steps: {[step['step'] for step in steps]}"
    )
    expect(all(step["ok"] for step in steps), "one of them failed")
    fields = {"step", "ok", "ms", "evidence"}
    expect(all(step.keys() == fields for step in steps), "fields are missing")
    epoch_sha256 = steps[7]["evidence"]["epoch"]
    expect(_epoch_held(deployment, epoch_sha256), "the peers hold no epoch that step 8 names")
    spent_ms = sum(step["ms"] for step in steps)
    states = [line["detail"]["to"] for line in deployment.view.records("transition")]
    expect("running" in states, f"transitions: {states}")
    return f"steps 1 to 10 in {spent_ms} ms; step 8 names an epoch that the peers hold"


@covers("6.6", "8.3", "8.4", "8.7", "9.9")
async def traced_request(deployment: Deployment) -> str:
    """Trace a response through its decision ID to the record, its policy, epoch and beat."""
    view = deployment.view
    answer = await view.ask(headers={"traceparent": f"00-{TRACE}-b7ad6b7169203331-01"})
    expect(answer.status == 200, f"a request got {answer}")  # noqa: PLR2004
    decision = answer.headers.get("x-epochgate-decision-id", "")
    expect(decision, f"the answer names no decision: {dict(answer.headers)}")
    record = await settle(lambda: _recorded(view, decision), deployment.limit_s)
    expect(decision.endswith(f"-{record['seq']}"), "the id is not the place in the log")
    expect(record["trace_id"] and TRACE in record["trace_id"], f"trace is {record['trace_id']}")
    expect(record["route"] and record["upstream"] and record["rule"], "no route, rule or upstream")
    expect(_epoch_held(deployment, record["epoch"]["sha"]), "no peer holds the epoch that it names")
    policy = deployment.rogue.blob(record["policy_sha"])
    expect(canonical.digest(policy) == record["policy_sha"], "no peer holds its policy")
    expect(record["beat"]["issuer"] and record["trust_v"], "no beat or trust document")
    route = f"route {record['route']} to {record['upstream']}"
    return f"{route}, epoch, policy and beat resolved; one outcome; trace id kept"


@covers("8.7")
async def descended_request(deployment: Deployment) -> str:
    """Send a request with a parent decision: the record names it, and a denied parent denies it."""
    async with in_force(deployment, policy=put_policy(deployment.rogue, parent=OPTIONAL_PARENT)):
        await deployment.wait_until_open()
        return await _descend(deployment)


async def _descend(deployment: Deployment) -> str:
    """Send a request here, and one there that names the first as its parent."""
    here, there = deployment.here.view, deployment.there.view
    permitted, denied = _token(await here.ask(), 200), _token(await here.ask("GET", NOWHERE), 403)
    child = await there.ask(headers={HEADER: permitted})
    record = await settle(
        lambda: _recorded(there, _token(child, 200).partition(".")[0]), deployment.limit_s
    )
    parent = permitted.partition(".")[0]
    expect(record["parent_id"] == parent, f"parent of {parent} is {record['parent_id']}")
    code = Reason.PARENT_DENIED.code
    for token in (denied, denied.replace(".deny.", ".permit."), "none"):
        answer = await there.ask(headers={HEADER: token})
        expect(answer.code == code, f"the child of {token} got {answer}")
    parents = [line["parent_id"] for line in there.records("decision") if line["reason"] == code]
    expect(parents[-3:] == [denied.partition(".")[0], None, None], f"their parents are {parents}")
    return "the child of a permit in the other pod names it; of a denial, altered or not: EG207"


def _token(got: Answer, status: int) -> str:
    expect(got.status == status, f"a request got {got}")
    token = got.headers.get("x-epochgate-token", "")
    expect(token, f"the answer has no token: {dict(got.headers)}")
    return token


async def _recorded(view: View, decision: str) -> Mapping[str, Any]:
    records = [line for line in view.records() if line.get("decision_id") == decision]
    kinds = [line["type"] for line in records]
    if kinds != ["decision", "outcome"]:
        raise BrokenError(f"records of the request: {kinds}")
    return records[0]


def _epoch_held(deployment: Deployment, sha256: str) -> bool:
    key = redis_keys.epoch_key(deployment.rogue.trust.domain, sha256)
    return any(peer.get(key) for peer in deployment.peers)


CHECKS = (first_passage, traced_request, descended_request)
