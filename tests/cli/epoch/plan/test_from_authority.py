"""`epoch plan` without a password, against a running authority."""

import contextlib
import time

import pytest

from sidecar.deployment.local_fleet import processes
from sidecar.terminal import (
    UNAVAILABLE,
    UNVERIFIABLE,
    VERIFICATION_FAILED,
)
from tests.cli.epoch.plan.clone import OWN, write
from tests.support import builders


@pytest.mark.campaign
def test_an_authority_counts_only_with_its_trust_document_its_files_and_its_peers(clone, tmp_path):
    address = f"127.0.0.1:{processes.free_ports(1)[0]}"
    config = clone.write_config()
    config.write_text(config.read_text().replace("127.0.0.1:0", address))
    clone.write_config = lambda: config

    def plan(trust="trust.json"):
        return clone.fleet.run("epoch", "plan", "--trust", trust, "--url", f"http://{address}")

    def wait_for(wanted):
        deadline = time.monotonic() + 30
        while (found := plan().exit_code) != wanted:
            assert time.monotonic() < deadline, found
            time.sleep(0.05)

    assert clone.fleet.run("trust", "init", "--domain", "test", "--out", "other").exit_code == 0
    with clone.authority():
        wait_for(0)
        assert plan("other/trust.json").exit_code == VERIFICATION_FAILED
        write("policy.yaml", OWN)
        assert (plan().exit_code, "that no commit of" in plan().stderr) == (UNVERIFIABLE, True)
        write("policy.yaml", builders.POLICY)
        digest = ("--model", f"llama={'a' * 64}")
        assert clone.epoch("issue", "--for", "embed", *digest).exit_code == 0
        wait_for(UNVERIFIABLE)
        said = plan().stderr
        assert ("required digests" in said, "--unshallow" in said) == (True, False)
        with contextlib.ExitStack() as paused:
            for server in clone.servers[1:]:
                server.pause()
                paused.callback(server.resume)
            wait_for(UNAVAILABLE)
