"""A fleet of the first release changes from the shared account to accounts for services."""

import asyncio
import json
import subprocess

import pytest

from sidecar.cli.output.console import BAD_DATA, FAILURE
from sidecar.cli.scaffold import accounts
from tests.cli.peers.deployment import ADMINISTRATOR, Server, first_accounts
from tests.upgrade.fleet import RollingFleet
from tests.upgrade.releases import CURRENT, TIMEOUT_S

pytestmark = [pytest.mark.redis, pytest.mark.slow]


class FleetWithAccounts(RollingFleet):
    """The peers have the accounts of the first release, and an administrator."""

    def __init__(self, folder, first):
        super().__init__(folder, first)
        file = folder / accounts.ACL_FILE
        file.parent.mkdir()
        lines = [
            "user default reset",
            ADMINISTRATOR,
            *first_accounts(folder, "rolling", "", " +info"),
        ]
        file.write_text("\n".join(lines) + "\n")
        self.peers = [Server(peer.folder, {"aclfile": str(file)}) for peer in self.peers]

    def _login(self, account):
        return {"username": account, "passwordFile": accounts.password_file(account)}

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

    async def change_account(self, sidecar, release):
        """Give a sidecar the account of its service. Both sidecars' digests stay permitted.

        The epoch requires a digest, so a running sidecar would deny if its file were edited.
        """
        before = self.folder / f"{sidecar.name}.yaml"
        text = before.read_text()
        text = text.replace("username: reader", "username: rolling/chat")
        text = text.replace("passwords/reader", accounts.service_password_file("chat"))
        sidecar.name += "-next"
        (self.folder / f"{sidecar.name}.yaml").write_text(text)
        self.permitted.add(await self._measure(sidecar))
        options = [f"--config-sha256={digest}" for digest in self.permitted]
        await self.issue(CURRENT, "--policy", "policy.yaml", "--routes", "routes.yaml", *options)
        await self.replace(sidecar, release)
        before.unlink()


@pytest.fixture
async def fleet(first, tmp_path):
    fleet = FleetWithAccounts(tmp_path, first)
    try:
        await fleet.start()
        fleet.permitted = {await fleet._measure(sidecar) for sidecar in fleet.sidecars}
        yield fleet
    finally:
        await fleet.close()


async def test_no_request_is_denied_while_the_shared_account_is_replaced(fleet, first):
    new, old = fleet.sidecars
    add, drop = ("peers", "accounts", "--service", "chat"), ("peers", "accounts", "--drop-shared")
    refused = await fleet.command(*add)
    assert (refused.returncode, refused.stderr.count("version 0.1.0")) == (BAD_DATA, 2)
    for authority in fleet.authorities:
        await fleet.replace(authority, CURRENT)

    assert (await fleet.command(*add)).returncode == FAILURE
    for peer in fleet.peers:
        peer.do("ACL", "LOAD")
    assert (await fleet.command(*add)).returncode == 0

    await fleet.change_account(new, CURRENT)
    names = [(await sidecar.state(fleet.session))["instance"] for sidecar in (new, old)]
    seen = await fleet.command("wait", "--epoch", 2)
    assert "2 of 2" in seen.stdout + seen.stderr, "both ways of reporting are read"
    refused = await fleet.command(*drop)
    assert refused.returncode == BAD_DATA
    assert [name in refused.stderr for name in names] == [False, True]
    warnings = await fleet.warnings()
    assert [name in warnings for name in names] == [False, True]

    await fleet.change_account(old, first)
    assert "keeps sending reports that its account may not write" in await fleet.warnings()
    await fleet.replace(old, CURRENT)
    dropped = await fleet.command(*drop)
    assert dropped.returncode == 0, dropped.stdout + dropped.stderr
    assert b"reader" not in fleet.peers[0].do("ACL", "USERS")
    assert await fleet.warnings() == ""

    await fleet.load.stop()
    assert fleet.load.answers == {"200": sum(fleet.load.answers.values())}
