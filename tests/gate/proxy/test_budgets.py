"""Budgets of a policy, as clients see them."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

from sidecar.core import canonical
from sidecar.core.decision import partial_halts
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.reason import Reason
from sidecar.core.request.source_body import ModelBody
from sidecar.core.rules import policy, policy_body
from tests.gate.proxy.world import World, made_policy, request, running
from tests.support.builders import make_epoch, make_trust

BUDGETS = policy_body.BudgetsBody(models=("small",))
JSON = "Content-Type: application/json\r\n"


@asynccontextmanager
async def serving_small(**asks: Any) -> AsyncIterator[World]:
    """Yield a world whose policy reads the model from bodies and permits only `small`."""
    body = canonical.load(made_policy().raw, policy.PolicyBody, policy.MAX_BYTES)
    said = {name: getattr(body, name) for name in body.__struct_fields__}
    said |= {"budgets": BUDGETS, "model": ModelBody(max_bytes=1024), **asks}
    made = policy.parse(canonical.dump(policy.PolicyBody(**said)))
    epoch = make_epoch(make_trust(), policy_blob=made.raw)
    async with running() as world:
        lease = world.gate.snapshot.lease
        assert lease is not None
        limits = partial_halts.compile_halts(NO_HALTS, epoch, made, None)
        held = replace(lease, epoch_sha256=epoch.sha256)
        world.gate.publish(
            replace(world.base, lease=held, epoch=epoch, policy=made, partial_halts=limits)
        )
        yield world


async def test_a_model_list_is_served_under_a_model_budget() -> None:
    async with serving_small() as world:
        assert (await world.ask(request("GET", "/v1/models"))).status == 200
        empty = request("POST", "/v1/batches/1/cancel", "Content-Length: 0\r\n")
        assert (await world.ask(empty)).status == 200


async def test_a_client_is_told_why_its_model_is_unknown() -> None:
    async with serving_small() as world:
        for headers, body, why in (
            (JSON, b'{"model": "big"}', "the policy does not serve this model"),
            (JSON, b"[]", "the model can't be determined: the body "),
            ("Content-Type: text/plain\r\n", b"small", "the model can't be determined: the "),
            (JSON + "Content-Encoding: gzip\r\n", b"x", "the body is compressed"),
        ):
            response = await world.ask(request(headers=headers, body=body))
            assert (response.status, response.reason) == (403, "EG204")
            assert why in json.loads(response.body)["detail"]
        assert (await world.ask(request(headers=JSON, body=b'{"model": "small"}'))).status == 200


async def test_an_observed_budget_only_marks_requests() -> None:
    async with serving_small(mode="observe") as world:
        response = await world.ask(request(headers=JSON, body=b'{"model": "big"}'))
        assert response.status == 200
        assert response.headers[b"x-epochgate-observed"] == b"EG204"
        assert world.observer.observed == [Reason.POLICY_DENY]
        response = await world.ask(request(headers=JSON, body=b'{"model": "small"}'))
        assert b"x-epochgate-observed" not in response.headers
