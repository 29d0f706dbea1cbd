"""`epochgate conformance --against` inspects a running sidecar and changes nothing."""

import asyncio
import json

import pytest
from click.testing import CliRunner

from sidecar import __version__
from sidecar.cli.main import epochgate
from sidecar.core.log.record import TEST_ANNOTATION
from sidecar.deployment.conformance.checks import all_checks, read_only
from sidecar.explain import requirement_results

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]


@pytest.fixture(autouse=True)
def open_gate(deployment):
    async def wait():
        async with deployment.connected():
            await deployment.wait_until_open()

    asyncio.run(wait())


def test_a_gate_that_routes_every_path_is_not_called_broken(deployment, monkeypatch):
    monkeypatch.setattr(read_only, "UNROUTED", "/v1/models")
    view = deployment.view
    options = ["--against", f"{view.status},{view.inbound}", "--only", "unrouted_request"]
    done = CliRunner().invoke(epochgate, ["conformance", *options])
    assert done.exit_code == 0, done.output
    assert "not tested: GET /v1/models got 200" in done.output


def test_a_running_sidecar_conforms_and_its_upstream_gets_no_request(deployment):
    before, view = deployment.received_ids(), deployment.view
    options = ["--against", f"{view.status},{view.inbound}", "--audit", str(view.journal)]
    done = CliRunner().invoke(epochgate, ["conformance", *options, "-o", "json"])
    assert done.exit_code == 0, done.output
    document = json.loads(done.stdout)
    assert [result["check"] for result in document["checks"]] == [
        check.name for check in all_checks.ON_VIEW
    ]
    results = {row["item"]: row["result"] for row in document["items"]}
    assert (results["3.1"], results["4.6"]) == ("in part", "not tested")
    assert (results["2.6"], results["11.1"]) == ("not demanded", "not tested")
    run = requirement_results.parse(done.stdout_bytes).run
    assert (run.target, run.sidecar_version) == ("installation", __version__)
    marks = [record.get("annotations") for record in view.records("decision")[-2:]]
    assert marks == [{TEST_ANNOTATION: "conformance"}] * 2
    assert "needs the console" in document["items"][-1]["seen"]
    assert deployment.received_ids() == before
