"""Over HTTP/2 with TLS, no request reaches the upstream without a record or after the deadline."""

import asyncio
import json

import pytest
from click.testing import CliRunner

from sidecar.cli.main import epochgate
from sidecar.deployment.conformance import campaign
from sidecar.deployment.conformance.checks import all_checks
from sidecar.deployment.local_fleet.transport import Transport

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]

TRANSPORT = Transport.HTTP2_TLS
NAMES = ("silent_authority", "killed_gate", "full_disk", "demanded_cut", "demanded_durability")


@pytest.mark.parametrize(
    "check", campaign.choose(all_checks.EVERY, NAMES), ids=lambda one: one.name
)
def test_a_check_holds(check, deployment):
    result = campaign.run_check(check, deployment)
    assert result.held, result.seen


@pytest.mark.parametrize("transport", ["http1-tls", "http2-tls"])
def test_a_running_sidecar_is_inspected_with_the_certificate_of_its_configuration(
    transport, deployment
):
    async def wait():
        async with deployment.connected():
            await deployment.wait_until_open()

    asyncio.run(wait())
    view, sidecar = deployment.view, deployment.here.sidecar
    listen = {
        "EPOCHGATE_LISTEN__INBOUND": view.inbound.removeprefix("https://"),
        "EPOCHGATE_LISTEN__STATUS": view.status.removeprefix("http://"),
    }
    options = ["--config", str(sidecar.file), "--transport", transport, "--only", "1.6"]
    done = CliRunner().invoke(epochgate, ["conformance", *options, "-o", "json"], env=listen)
    assert done.exit_code == 0, done.output
    document = json.loads(done.stdout)
    assert [one["check"] for one in document["checks"]] == ["unrouted_request", "refused_methods"]
    assert document["run"]["transport"] == transport
