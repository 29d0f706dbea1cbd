"""The ready-made policies list the operations of their servers, and the manual agrees with them."""

import json
import re

import pytest
from click.shell_completion import ShellComplete

from sidecar.cli.main import epochgate
from sidecar.deployment.scaffold.policies import READY_MADE
from sidecar.policy.testing import cases
from tests.support.paths import ROOT
from tests.system.policies.test_policies import FOLDER, load

PAGE = (ROOT / "docs/reference/ready-made.md").read_text()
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


def test_the_rule_and_the_route_for_the_sign_in_of_mcp_permit_it_during_a_halt(tmp_path):
    rule, route = re.findall(r"^```yaml\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
    for name, key, added in (("mcp", "  rules:\n", rule), ("mcp.routes", "  routes:\n", route)):
        text = (FOLDER / f"{name}.yaml").read_text()
        (tmp_path / f"{name}.yaml").write_text(text.replace(key, key + added))
    (tmp_path / "cases.yaml").write_text("""
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: sign-in}
spec:
  policies: [mcp.yaml]
  routes: mcp.routes.yaml
  cases:
    - name: token
      given: {request: {method: POST, path: /token, body: code=1}, halts: ["tool:wipe"]}
      expect: {decision: permit, rule: permit-sign-in}
""")
    assert [result.passed for result in cases.run(load(tmp_path / "cases.yaml"))] == [True]


@pytest.mark.parametrize("name", ["sglang", "tgi"])
def test_the_health_checks_that_run_a_model_pass_a_closed_gate_only_while_exempt(tmp_path, name):
    """The manual names them, so that users can take them out of the route table."""
    row = re.search(rf"^\| `{name}` \| (.*?) (is|are) exempt.* one token", PAGE, re.MULTILINE)
    assert row, "the manual does not say which health checks run the model"
    targets = re.findall("`(.*?)`", row[1])
    lines = (FOLDER / f"{name}.routes.yaml").read_text().splitlines(keepends=True)
    without = [line for line in lines if not any(f"target: {one}," in line for one in targets)]
    for routes, decision in ((lines, "exempt"), (without, "deny")):
        (tmp_path / "routes.yaml").write_text("".join(routes))
        listed = [
            {
                "name": target,
                "given": {"request": {"method": "GET", "path": target}, "lease": "none"},
                "expect": {"decision": decision},
            }
            for target in targets
        ]
        spec = {"policies": [f"{FOLDER}/{name}.yaml"], "routes": "routes.yaml", "cases": listed}
        head = {"apiVersion": "epochgate.io/v1alpha1", "kind": "GatePolicyTest"}
        file = tmp_path / "cases.yaml"
        file.write_text(json.dumps(head | {"metadata": {"name": name}, "spec": spec}))
        assert {result.passed for result in cases.run(load(file))} == {True}, decision
