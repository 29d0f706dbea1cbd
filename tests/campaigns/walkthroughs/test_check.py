"""`epochgate check` finds what was broken in a running deployment."""

import re
import shutil

import pytest

from tests.campaigns.walkthroughs.terminal import printed_commands

SLOW_CLOCK = """
import time
real = time.time_ns
time.time_ns = lambda: real() - 3_000_000_000
"""


def test_each_fault_is_named_with_what_to_do(initialised):
    terminal, (first, second, third) = initialised.terminal, initialised.peers

    def expect(pattern):
        return terminal.until("epochgate check; echo status $?", f"(?s){pattern}")

    terminal.run("epochgate halt --reason drill")
    output = expect("a halt is in force.*gate is closed .halted.*status 1")
    terminal.run(re.search(r"To end it: (.*)", output)[1])

    terminal.run("epochgate epoch issue --keep --enforcement observe; kill -KILL '%?authority-2'")
    expect("warning +authorities +1 authority.*only observed.*status 0")
    assert terminal.attempt("epochgate check --only bypass --strict")[0] == 1

    (terminal.scratch / "sitecustomize.py").write_text(SLOW_CLOCK)
    terminal.run("PYTHONPATH=$HOME:$PYTHONPATH epochgate run authority --config authority-2.yaml &")
    expect(r"failed +clocks +the clock of authority \w+ is [23]\.\d s behind")

    third.do("ACL", "SETUSER", "prod-writer", "resetpass", ">another")
    expect("p3 .* refused user name or password.*warning +quorum +2 of 3")
    second.pause()
    expect("failed +quorum +1 of 3")
    first.stop()
    expect("failed +quorum +0 of 3.*status 1")


@pytest.mark.skipif(not shutil.which("nft", path="/usr/sbin:/usr/bin"), reason="needs nft")
def test_missing_nftables_rules_are_a_way_around_the_gate(isolated):
    isolated.serve(8000)
    isolated.run(printed_commands(isolated.run("epochgate init prod")))
    isolated.run("echo '  intercept: {ports: [8000]}' >> sidecar.yaml")
    check = "epochgate check --config sidecar.yaml --only bypass"
    assert "rules for port 8000 are missing" in isolated.attempt(check)[1]
    assert "rules keep clients" in isolated.run(f"epochgate intercept install\n{check}")
