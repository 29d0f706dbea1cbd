"""The commands for Docker Compose in deploy/README.md, as text, with a stand-in for Docker."""

import re
import shutil
import sys
from pathlib import Path

import pytest

from tests.campaigns.walkthroughs.first_minute.trial import Terminal
from tests.support.paths import ROOT

ISOLATED = "unshare --net --pid --fork --kill-child --mount-proc"
START = """
ip link set lo up
docker() { python -m tests.campaigns.walkthroughs.docker_stand_in "$@"; }
epochgate examples deploy policies --out .
"""
# Prometheus scrapes both processes, has the rules, and serves the page that an alert links to.
PROMETHEUS = """
ask() { curl --silent --fail "http://127.0.0.1:9090/$1" | grep --quiet "$2"; }
for _ in $(seq 120); do ask 'api/v1/query?query=sum(up)' '"2"' && break || sleep 0.5; done
ask 'api/v1/query?query=sum(up)' '"2"'
ask api/v1/rules EpochgateGateClosed
ask user/runbooks/EpochgateGateClosed.md 'What to do'
"""


def test_the_steps_end_in_a_permitted_request(tmp_path):
    terminal = Terminal(Path(sys.prefix), tmp_path, PYTHONPATH=str(ROOT), no_proxy="*")
    if problem := terminal.run(f"{ISOLATED} ip link set lo up", check=False):
        pytest.skip(f"needs root, namespaces and the program ip: {problem}")
    blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "deploy/README.md").read_text(), re.DOTALL)
    monitored = PROMETHEUS if shutil.which("prometheus") else ""
    (tmp_path / "steps.sh").write_text(START + "".join(blocks) + monitored)
    assert '"id": "stand-in"' in terminal.run(f"{ISOLATED} bash -e steps.sh")
