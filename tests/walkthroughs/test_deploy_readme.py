"""The commands for Docker Compose in deploy/README.md, as text, with a stand-in for Docker."""

import re
import sys
from pathlib import Path

import pytest

from tests.paths import ROOT
from tests.walkthroughs.first_minute.trial import Terminal

ISOLATED = "unshare --net --pid --fork --kill-child --mount-proc"
START = """
ip link set lo up
docker() { python -m tests.walkthroughs.docker_stand_in "$@"; }
epochgate examples deploy policies --out .
"""


def test_the_steps_end_in_a_permitted_request(tmp_path):
    terminal = Terminal(Path(sys.prefix), tmp_path, PYTHONPATH=str(ROOT), no_proxy="*")
    if problem := terminal.run(f"{ISOLATED} ip link set lo up", check=False):
        pytest.skip(f"needs root, namespaces and the program ip: {problem}")
    blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "deploy/README.md").read_text(), re.DOTALL)
    (tmp_path / "steps.sh").write_text(START + "".join(blocks))
    assert '"id": "stand-in"' in terminal.run(f"{ISOLATED} bash -e steps.sh")
