"""The commands that explain, compare and replay policies treat a handshake as the gate does."""

import pytest
from click.testing import CliRunner

from sidecar.cli.policy.commands import policy
from sidecar.explain.policy import effect
from tests.cli.policy.made import policy_file, table_file
from tests.explain.replay.test_candidate import candidate, said
from tests.proxy.websocket.tunnels import rule

WIDE = "{name: wide, action: permit, paths: [/v1/**]}"
SOCKETS = "{name: ws, action: permit, paths: [/v1/*], headers: [{name: upgrade, value: websocket}]}"


@pytest.mark.parametrize(("rules", "result"), [([WIDE], "deny EG011"), ([WIDE, SOCKETS], "permit")])
def test_explain_skips_rules_for_requests(tmp_path, rules, result):
    done = CliRunner().invoke(
        policy,
        [
            "explain", str(policy_file(tmp_path, "p", rules)), f"--routes={table_file(tmp_path)}",
            "--method=GET", "--path=/v1/chat", "-Hconnection: upgrade", "-Hupgrade: websocket",
        ],
    )  # fmt: skip
    assert done.stdout.startswith(f"GET /v1/chat: {result}"), done.output
    assert "upgrade websocket is not among the headers of the rule" in done.stdout


def test_adding_the_upgrade_header_to_a_permit_rule_does_not_count_as_tightening():
    old, new = rule("r", "/ws", websocket=False), rule("r", "/ws")
    assert effect.of_matching("headers", old, new, is_contested=False) is effect.EITHER


def test_a_replay_tells_a_recorded_handshake_from_a_request(tmp_path):
    plain, replay = said(method="GET"), candidate(tmp_path, WIDE)
    recorded = said(plain, annotations={"websocket-handshake": "true"})
    assert "EG011" not in repr(replay.group_of(plain))
    assert "EG011" in repr(replay.group_of(recorded))
    assert "'ws'" in repr(candidate(tmp_path, WIDE, SOCKETS).group_of(recorded))
