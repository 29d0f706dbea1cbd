"""A fleet of the first release changes from the shared account to accounts for services."""

import asyncio
import json
import subprocess

import pytest

from sidecar.core.reason import Reason
from sidecar.deployment.scaffold import accounts
from sidecar.terminal import BAD_DATA, FAILURE
from tests.campaigns.upgrade.fleet import RollingFleet
from tests.campaigns.upgrade.releases import CURRENT, TIMEOUT_S
from tests.support.paths import ROOT

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]


class FleetWithAccounts(RollingFleet):
    """A fleet whose accounts are changed with the commands of the current release."""

    async def command(self, *arguments):
        """Run a command of the current release, which may fail."""
        return await asyncio.to_thread(
            subprocess.run, CURRENT.command(*arguments, "--config", "authority-1.yaml"),
            cwd=self.folder, env=CURRENT.environment, capture_output=True, text=True, check=False,
            timeout=TIMEOUT_S,
        )  # fmt: skip

    async def warnings(self):
        done = await self.command("check", "--only", "accounts", "-o", "json")
        found = json.loads(done.stdout)["findings"]
        return " ".join(finding["text"] for finding in found if finding["result"] != "ok")

    async def permit_own_accounts(self):
        """Permit a copy of each sidecar's configuration that has the account of its service.

        The epoch requires a digest, so a running sidecar would deny if its file were edited.
        """
        for sidecar in self.sidecars:
            text = (self.folder / f"{sidecar.name}.yaml").read_text()
            text = text.replace("username: reader", "username: rolling/chat")
            text = text.replace("passwords/reader", accounts.service_password_file("chat"))
            (self.folder / f"{sidecar.name}-next.yaml").write_text(text)
        await self.permit(CURRENT, *(f"{sidecar.name}-next" for sidecar in self.sidecars))

    async def change_account(self, sidecar, release):
        """Restart a sidecar with the copy of its configuration."""
        before = self.folder / f"{sidecar.name}.yaml"
        sidecar.name += "-next"
        await self.replace(sidecar, release)
        before.unlink()

    async def replace_peer(self, peer):
        """Replace a peer by an empty Valkey server with the settings of the current release."""
        peer.stop()
        peer.program = None
        peer.options = {
            "include": str(ROOT / "deploy/redis/redis.conf"), "aclfile": peer.options["aclfile"],
        }  # fmt: skip
        await asyncio.to_thread(peer.start)

    async def wait_for_pod_keys(self, sidecar):
        """Wait until each peer has a report in the keys of the pod; it may be ready sooner."""

        async def has_reports():
            state = await sidecar.process.state(self.session)
            return json.dumps(state["peers"]).count("pod-keys") == len(self.peers)

        await sidecar.process.until(has_reports, "it reports in the keys of its pod")


@pytest.fixture
async def fleet(first, tmp_path):
    fleet = FleetWithAccounts(tmp_path, first, " +info")
    try:
        await fleet.start()
        yield fleet
    finally:
        await fleet.close()


async def test_no_request_is_denied_while_the_shared_account_is_replaced(fleet, first):
    new, old = by_nonce, by_clock = fleet.sidecars
    add, drop = ("peers", "accounts", "--service", "chat"), ("peers", "accounts", "--drop-shared")
    refused = await fleet.command(*add)
    assert (refused.returncode, refused.stderr.count("version 0.1.0")) == (BAD_DATA, 2)
    for authority in fleet.authorities:
        await fleet.replace(authority, CURRENT)

    assert (await fleet.command(*add)).returncode == FAILURE
    for peer in fleet.peers:
        peer.do("ACL", "LOAD")
    assert (await fleet.command(*add)).returncode == 0

    await fleet.permit_own_accounts()
    await fleet.change_account(new, CURRENT)
    await fleet.wait_for_pod_keys(new)
    names = [(await sidecar.process.state(fleet.session))["instance"] for sidecar in (new, old)]
    # On a fast machine, the hash still has a fresh report of the process before the restart.
    refused, warnings, seen = await asyncio.gather(
        fleet.command(*drop), fleet.warnings(), fleet.command("wait", "--epoch", 2)
    )
    assert "2 of 2" in seen.stdout + seen.stderr, "both ways of reporting are read"
    assert refused.returncode == BAD_DATA
    assert [name in refused.stderr for name in names] == [False, True]
    assert [name in warnings for name in names] == [False, True]

    await fleet.change_account(old, first)
    assert "keeps sending reports that its account may not write" in await fleet.warnings()
    await fleet.expect_control(CURRENT)
    await fleet.replace_peer(fleet.peers[0])
    await fleet.replace(old, CURRENT)
    await fleet.wait_for_pod_keys(old)
    dropped = await fleet.command(*drop)
    assert dropped.returncode == 0, dropped.stdout + dropped.stderr
    assert b"reader" not in fleet.peers[0].do("ACL", "USERS")
    assert await fleet.warnings() == ""

    await fleet.replace(fleet.authorities[0], first)
    await fleet.expect_control(CURRENT)
    # An authority of the first release sees no pod with an account, so it covers no nonces.
    fleet.load.endpoints.remove(by_nonce.inbound)
    await fleet.authorities[1].end()
    await fleet.expect_control(first, [by_clock])
    await by_nonce.wait_for_denial(fleet.session, "/v1/chat/completions", Reason.LEASE_EXPIRED)

    await fleet.load.stop()
    assert fleet.load.answers == {"200": sum(fleet.load.answers.values())}
