"""The commands that explain, compare and replay policies treat a handshake as the gate does."""

import pytest
from click.testing import CliRunner

from sidecar.cli.policy.commands import policy
from sidecar.policy.diff import effect
from tests.cli.policy.made import policy_file, table_file
from tests.gate.proxy.websocket.tunnels import rule
from tests.policy.replay.test_candidate import candidate, said

WIDE = "{name: wide, action: permit, paths: [/v1/**]}"
SOCKETS = "{name: ws, action: permit, paths: [/v1/*], headers: [{name: upgrade, value: websocket}]}"
RECORDED = said(method="GET", annotations={"websocket-handshake": "true"})


def explained(folder, rules, **more):
    file, table = policy_file(folder, "p", rules, **more), table_file(folder)
    request = ["--method=GET", "--path=/v1/chat", "-Hconnection: upgrade", "-Hupgrade: websocket"]
    return CliRunner().invoke(policy, ["explain", str(file), f"--routes={table}", *request]).output


@pytest.mark.parametrize(("rules", "result"), [([WIDE], "deny EG011"), ([WIDE, SOCKETS], "permit")])
def test_explain_skips_rules_for_requests(tmp_path, rules, result):
    output = explained(tmp_path, rules)
    assert output.startswith(f"GET /v1/chat: {result}")
    assert "upgrade websocket is not among the headers of the rule" in output


def test_a_validation_of_the_model_denies_a_handshake_in_the_gate_and_in_a_replay(tmp_path):
    validations = """[{name: v, expression: "request.model != 'big'"}]"""
    assert "deny EG203" in explained(tmp_path, [SOCKETS], validations=validations)
    replay = candidate(tmp_path, SOCKETS, validations=validations)
    assert "EG203" in repr(replay.group_of(RECORDED))


def test_adding_the_upgrade_header_to_a_permit_rule_does_not_count_as_tightening():
    old, new = rule("r", "/ws", websocket=False), rule("r", "/ws")
    assert effect.of_matching("headers", old, new, is_contested=False) is effect.EITHER


def test_a_replay_tells_a_recorded_handshake_from_a_request(tmp_path):
    plain, replay = said(method="GET"), candidate(tmp_path, WIDE)
    assert "EG011" not in repr(replay.group_of(plain))
    assert "EG011" in repr(replay.group_of(RECORDED))
    assert "'ws'" in repr(candidate(tmp_path, WIDE, SOCKETS).group_of(RECORDED))
