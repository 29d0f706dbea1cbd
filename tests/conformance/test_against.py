"""`epochgate conformance --against` inspects a running sidecar and changes nothing."""

import json

import pytest
from click.testing import CliRunner

from sidecar.cli.conformance.checks import all_checks
from sidecar.cli.main import epochgate

pytestmark = [pytest.mark.redis, pytest.mark.slow]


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
    assert (results["3.1"], results["4.6"]) == ("held", "not run")
    assert results["11.1"] == "not run"
    assert "needs the console" in document["items"][-1]["seen"]
    assert deployment.received_ids() == before
