"""The state of a large fleet is made in slices."""

import asyncio
import json

from sidecar.authority import state_route


async def test_other_work_runs_between_the_slices_and_no_row_is_lost(monkeypatch) -> None:
    monkeypatch.setattr(state_route, "SLICE_ROWS", 2)
    steps = []

    def describe(members):
        steps.append("rows")
        asyncio.get_running_loop().call_soon(steps.append, "beat")
        return [{"instance": one} for one in members]

    route = state_route.route(lambda: "abcde", describe, lambda rows: {"instances": rows})
    response = await route.handler(None)
    assert [row["instance"] for row in json.loads(response.body)["instances"]] == [*"abcde"]
    assert steps == ["rows", "beat", "rows", "beat", "rows"]
