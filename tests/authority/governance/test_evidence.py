"""A real authority keeps the evidence that `governance export` then gets from its status port."""

import asyncio
import signal

import pytest
from click.testing import CliRunner

from sidecar.audit_report import governance
from sidecar.cli.governance.export import export
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.authority.test_run import LIMIT_S, Authority
from tests.support import builders
from tests.system.integration.harness import HOST, Hand


@pytest.mark.campaign
async def test_a_pod_is_listed_at_a_clean_stop_and_exported_after_a_restart(valkeys, tmp_path):
    hand = Hand(valkeys)
    keys = {"beat": "beat.key", "log": "log.key"}
    listen = {"status": f"{HOST}:0", "public": f"{HOST}:0"}
    authority = Authority(tmp_path / "state", hand, 1, keys=keys, listen=listen)
    builders.signer(Role.LOG).save(authority.folder / "log.key")
    for client in hand.clients:
        with client:
            client.hset(redis_keys.reports_key("test"), "pod", builders.report_bytes())
    try:
        authority.start()
        await authority.status_port()
        async with asyncio.timeout(LIMIT_S):
            while not any(authority.folder.glob("signed/*.json")):
                await asyncio.sleep(0.01)
        assert authority.end() == 0
        authority.start()
        url, trust_file = f"http://{HOST}:{await authority.status_port()}", tmp_path / "trust.json"
        trust_file.write_bytes(hand.trust_raw)
        words = ["--from", url, "--trust", str(trust_file), "-O", str(tmp_path / "export")]
        done = CliRunner().invoke(export, words)
    finally:
        authority.end(signal.SIGKILL)
    assert done.exit_code == 0, done.output
    lists = governance.load([tmp_path / "export"], trust_file).instances
    assert [one.instance for one in lists.entries] == [builders.report_body().instance]
