"""The ready-made policies list the operations of their servers, and the manual agrees with them."""

import re

import pytest
from click.shell_completion import ShellComplete

from sidecar.cli.main import epochgate
from sidecar.cli.scaffold.policies import READY_MADE
from tests.paths import ROOT
from tests.policies.test_policies import FOLDER, load

PAGE = (ROOT / "docs/ready-made-policies.md").read_text()
WITHOUT_SERVER = ("http", "kserve-v2")


def test_users_can_choose_each_shipped_policy_with_its_usual_port():
    names = {path.name.removesuffix(".routes.yaml") for path in FOLDER.glob("*.routes.yaml")}
    assert names - {"strict"} == set(READY_MADE)
    for name, made in READY_MADE.items():
        first = re.search(r'"127\.0\.0\.1:(\d+)"', (FOLDER / f"{name}.routes.yaml").read_text())
        assert int(first[1]) == made.port, name


def test_the_manual_says_how_each_version_was_checked():
    rows = [
        f"| `{name}` | {server.name} | {server.version} | {server.checked} | {made.port} |"
        for name, made in READY_MADE.items()
        for server in load(FOLDER / f"cases/{name}.yaml").servers
    ]
    assert re.findall(r"^\| `.* \| \d+ \|$", PAGE, re.MULTILINE) == rows
    assert {row.split("`")[1] for row in rows} == set(READY_MADE) - set(WITHOUT_SERVER)


@pytest.mark.parametrize(
    ("command", "typed", "offered"),
    [
        ("init", "l", [("plain", "llama-cpp"), ("plain", "litellm")]),
        ("up", "sg", [("plain", "sglang")]),
        ("up", "./", [("file", "./")]),
    ],
)
def test_the_shell_completes_the_name_of_a_policy(command, typed, offered):
    shell = ShellComplete(epochgate, {}, "epochgate", "_EPOCHGATE_COMPLETE")
    items = shell.get_completions([command, "--policy"], typed)
    assert [(item.type, item.value) for item in items] == offered
