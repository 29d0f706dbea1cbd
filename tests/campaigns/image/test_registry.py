"""The manual's commands that need a registry or a package index."""

import json
import re
import shutil
import sys

import pytest

from sidecar import __version__
from tests.campaigns.image.build import REGISTRY, run
from tests.support import programs
from tests.support.manual_commands import assigned
from tests.support.paths import ROOT

PUSH, EXTEND = assigned(__file__, "docs/start/install.md")
(BUILD_AND_PUSH,) = assigned(__file__, "docs/kubernetes/install.md")


@pytest.fixture(scope="module")
def terminal(docker, image):
    """A terminal on a host that has the registry of the manual on its loopback interface."""
    terminal = docker.terminal
    storage = {"filesystem": {"rootdirectory": "/tmp/images"}}
    config = {"version": "0.1", "storage": storage, "http": {"addr": "127.0.0.1:80"}}
    (file := terminal.scratch / "registry.json").write_text(json.dumps(config))
    terminal.run(f"echo 127.0.0.1 {REGISTRY} | sudo tee -a /etc/hosts")
    terminal.start(f"sudo {programs.require('docker-registry')} serve {file}", "listening on")
    return terminal


@pytest.mark.parametrize("command", [PUSH, BUILD_AND_PUSH], ids=["install", "kubernetes"])
def test_the_image_is_pushed(terminal, command):
    terminal.run("sudo rm -rf /tmp/images/docker/registry/v2/repositories/epochgate/_manifests")
    terminal.run(command.replace("REGISTRY", REGISTRY))
    listed = terminal.run(f"curl -s http://{REGISTRY}/v2/epochgate/tags/list")
    assert json.loads(listed)["tags"] == [__version__]


def test_the_list_of_packages_gets_an_extra_and_keeps_its_versions(tmp_path):
    uv = re.search(r"^UV := (\S+)", (ROOT / "Makefile").read_text(), re.MULTILINE)[1]
    run(sys.executable, "-m", "pip", "install", "--quiet", "--target", tmp_path / "uv", uv)
    for name in ("pyproject.toml", "requirements.lock"):
        shutil.copy(ROOT / name, tmp_path)
    run("sh", "-c", f"PATH={tmp_path}/uv/bin:$PATH; {EXTEND}", cwd=tmp_path)
    before, after = (
        set(re.findall(r"^[\w.-]+==\S+", (folder / "requirements.lock").read_text(), re.MULTILINE))
        for folder in (ROOT, tmp_path)
    )
    assert before < after
    assert any(name.startswith("opentelemetry") for name in after - before)
