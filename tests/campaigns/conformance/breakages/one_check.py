"""Run one check on the copy of the product in the working folder, and print its result as JSON."""

import asyncio
import json
import sys
from dataclasses import asdict
from pathlib import Path

import sidecar
from sidecar.deployment.conformance import campaign
from sidecar.deployment.conformance.checks import all_checks
from sidecar.deployment.conformance.deployment import Deployment
from sidecar.deployment.conformance.symptoms import until_open
from sidecar.deployment.local_fleet.fleet import running
from tests.system.integration.forks import forked_fleets


async def launch(deployment, limit_s):
    """Start the deployment with the usual patience, then shorten it for the check."""
    await deployment.launch()
    async with deployment.connected():
        for gate in deployment.gates:
            await until_open(gate.view, 1)
            deployment.limit_s = gate.view.limit_s = limit_s


def main(name, limit_s):
    assert Path(sidecar.__file__).is_relative_to(Path.cwd()), "the copy was not imported"
    (check,) = campaign.choose(all_checks.EVERY, [name])
    (folder := Path.cwd() / "fleet").mkdir()
    deployment = Deployment(folder)
    with forked_fleets(), running(deployment):
        deployment.prepare()
        asyncio.run(launch(deployment, float(limit_s)))
        json.dump(asdict(campaign.run_check(check, deployment)), sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
