"""A fleet with systemd and one with Compose, from the commands of `init` to those of the manual.

systemd, sudo, Docker and Compose are the real programs. host.py says which images are substitutes.
"""

import re

import pytest
import yaml

from sidecar.deployment.platforms.programs import IMAGE
from tests.campaigns.walkthroughs.host import host, start_docker
from tests.campaigns.walkthroughs.terminal import printed_commands
from tests.support.manual_commands import assigned
from tests.support.shell import split_commands

PERMIT = "x-epochgate-decision: permit"
INSTALL_SIDECAR, RESTART_SIDECAR, WAIT_FOR_SIDECAR = assigned(__file__, "docs/deploy/hosts.md")
RESTART_UNIT, REPLACE_CONTAINER, INSTALL_UNIT = assigned(__file__, "docs/deploy/upgrade.md")
DISABLE_UNIT, REMOVE_CONTAINERS = assigned(__file__, "docs/deploy/uninstall.md")


@pytest.fixture
def terminal(tmp_path):
    with host(tmp_path) as opened:
        yield opened


def start_fleet(terminal, platform):
    """Run the commands that `init` prints. tests/campaigns/image builds the image."""
    terminal.serve(8000)
    created = terminal.run(f"epochgate init prod --for {platform} --service chat,embed")
    commands = split_commands(printed_commands(created))
    output = "".join(terminal.run(one) for one in commands if not one.startswith("docker build"))
    assert PERMIT in output
    assert "2 authorities sign beats" in output


def listeners(terminal):
    """Return the process ID for each TCP port that is open."""
    return dict(re.findall(r":(\d+) .*?pid=(\d+)", terminal.run("sudo ss -Hltnp")))


def replace_first_authority(terminal, commands):
    before = listeners(terminal)
    terminal.run(commands)
    terminal.until("curl -si http://127.0.0.1:17012/readyz", "200 OK")
    replaced = {port for port, pid in listeners(terminal).items() if before[port] != pid}
    assert replaced == {"17012", "17013"}
    terminal.until("curl -si http://127.0.0.1:17001/v1/models", PERMIT)


def test_containers_with_only_their_own_mounts_are_started_replaced_and_removed(terminal, tmp_path):
    start_docker(terminal)
    start_fleet(terminal, "compose")
    services = yaml.safe_load((tmp_path / "prod/compose.yaml").read_text())["services"]
    assert services["sidecar-embed"]["profiles"]
    assert not re.search("offline|on-call", str([one["volumes"] for one in services.values()]))
    terminal.run(
        f"docker tag {IMAGE} epochgate:next; sed -i s/{IMAGE}/epochgate:next/ compose.yaml"
    )
    replace_first_authority(terminal, REPLACE_CONTAINER)
    terminal.run(REMOVE_CONTAINERS)
    assert listeners(terminal).keys() == {"8000"}


def test_units_with_only_their_installed_files_are_started_restarted_and_removed(terminal):
    start_fleet(terminal, "systemd")
    installed = terminal.run("sudo find /etc/epochgate/prod -type f")
    assert set(re.findall(r"(\w+)-\d\.key", installed)) == {"beat", "log"}
    assert "sidecar-chat/passwords/writer" not in installed
    sidecar = terminal.run(f"cat /proc/{listeners(terminal)['17001']}/{{status,mounts}}")
    assert f"Uid:\t{terminal.run('id -u epochgate-sidecar').strip()}\t" in sidecar
    assert "NoNewPrivs:\t1" in sidecar
    assert " / overlay ro," in sidecar
    replace_first_authority(terminal, f"{INSTALL_UNIT}\n{RESTART_UNIT}")

    # The restarted sidecar has the changed configuration, and serves when the last command ends.
    terminal.run("sed -i s/17001/17005/ sidecar.yaml; echo '  drain: {delay: 0s}' >> sidecar.yaml")
    terminal.run(f"{INSTALL_SIDECAR}\n{RESTART_SIDECAR}\n{WAIT_FOR_SIDECAR}")
    request = "curl -si http://127.0.0.1:17005/v1/models"
    assert PERMIT in terminal.run(request)

    terminal.run("sudo systemctl kill --signal=KILL epochgate-prod-sidecar-chat")
    terminal.until("sudo systemctl show -P NRestarts epochgate-prod-sidecar-chat", "1")
    terminal.until(request, PERMIT)

    for unit in terminal.run("cd /etc/systemd/system; ls -r epochgate-*").split():
        terminal.run(f"{DISABLE_UNIT} {unit}")
    assert listeners(terminal).keys() == {"8000"}
