"""The commands for Docker Compose in deploy/README.md, with Docker and the images of host.py."""

import re

from tests.campaigns.walkthroughs.host import host, start_docker
from tests.support.paths import ROOT

README = (ROOT / "deploy/README.md").read_text()
PAUSE, DOWN = re.findall(r"`(docker compose [^`]+)`", README)
REQUEST = "curl -si http://127.0.0.1:17001/v1/models"
PROMETHEUS = "curl -s http://127.0.0.1:17090"


def test_the_steps_end_in_a_permitted_request_that_needs_two_peers(tmp_path):
    with host(tmp_path) as terminal:
        start_docker(terminal, monitoring=True)
        terminal.run("epochgate examples deploy policies --out .")
        blocks = re.findall(r"```sh\n(.*?)```", README, re.DOTALL)
        assert '"id": "stand-in"' in terminal.run("".join(blocks))

        # Prometheus scrapes both processes, has the rules, and serves the page of an alert.
        terminal.until(f"{PROMETHEUS}/api/v1/query -d 'query=sum(up)'", '"2"')
        assert "EpochgateGateClosed" in terminal.run(f"{PROMETHEUS}/api/v1/rules")
        assert "What to do" in terminal.run(f"{PROMETHEUS}/user/runbooks/EpochgateGateClosed.md")

        terminal.run(PAUSE)
        terminal.until(REQUEST, "200 OK")
        terminal.run(PAUSE.replace("peer-1", "peer-2"))
        terminal.until(REQUEST, "503 Service")

        terminal.run(DOWN)
        assert terminal.run("docker ps --all --quiet") == ""
        assert "sidecar-state" in terminal.run("docker volume ls")
        terminal.run(f"{DOWN} --volumes")
        assert terminal.run("docker volume ls --quiet") == ""
