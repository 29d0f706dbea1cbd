"""Commands that add an extra. tests/campaigns/walkthroughs runs them in real environments."""

import shlex
import sys
import tomllib

import pytest

from sidecar.runtime.host import installation
from tests.support.paths import ROOT


def test_the_extras_are_those_of_the_package():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    assert project["optional-dependencies"] == installation.EXTRAS


@pytest.mark.parametrize(
    ("present", "installer"),
    [
        ({"pip", "uv"}, ["/my env/python", "-m", "pip", "install"]),
        ({"pip", "pipx_metadata.json"}, ["pipx", "inject", "gate"]),
        ({"uv"}, ["uv", "pip", "install", "--python", "/my env/python"]),
        (set(), ["pip3", "--python", "/my env/python", "install"]),
    ],
)
def test_the_command_uses_the_installer_that_is_present(tmp_path, monkeypatch, present, installer):
    environment = tmp_path / "gate"
    environment.mkdir()
    for name in present:
        (environment / name).touch(0o700)
    monkeypatch.setenv("PATH", str(environment))
    monkeypatch.setattr(sys, "prefix", str(environment))
    monkeypatch.setattr(sys, "executable", "/my env/python")
    monkeypatch.setattr(installation, "find_spec", lambda name: name in present or None)
    command = installation.install_command("policy")
    assert shlex.split(command) == [*installer, "cel-expr-python>=0.1.3"]
    assert command.endswith("'")  # without quotes, the shell would take `>` for a redirection
