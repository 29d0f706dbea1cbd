"""The command `epochgate policy replay`, and the progress that it shows."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.cli.policy.commands import policy
from sidecar.cli.policy.replay import commands, progress
from sidecar.cli.policy.replay.progress import Progress
from sidecar.policy.manifests.loader import load_policy, load_routes
from tests.audit import journals
from tests.cli.policy.made import (
    CHAT,
    LAPSED,
    MODELS,
    OPS,
    Asked,
    policy_file,
    request,
    table_file,
    write_log,
)

BOOT = journals.BOOT


@pytest.fixture
def log(tmp_path: Path) -> Path:
    """Write a log: three permits of chat, and denials of models, /ops, without route or lease."""
    requests: list[Asked] = [
        *[request("POST", "/v1/chat?key=secret")] * 3,
        request("GET", "/v1/models"),
        request("GET", "/ops/reset"),
        request("GET", "/nowhere"),
        LAPSED,
    ]
    old = policy_file(tmp_path, "old", [CHAT, OPS])
    return write_log(tmp_path / "audit", old, table_file(tmp_path), requests)


def call(*arguments: object) -> Result:
    return CliRunner().invoke(policy, ["replay", *(str(argument) for argument in arguments)])


def said(log: Path, *rules: str, **more: str) -> dict[str, Any]:
    new = policy_file(log.parent, "new", rules, **more)
    table = log.parent / "routes.yaml"
    done = call("--audit", log, "--candidate", new, "--routes", table, "-o", "json")
    assert done.exit_code == 0, done.output
    value: dict[str, Any] = json.loads(done.stdout)
    return value


def flips(value: dict[str, Any], kind: str) -> list[tuple[Any, ...]]:
    return [
        (one["was"]["reason"], one["was"]["rule"], one["route"], one["now"]["reason"],
         one["now"]["rule"], one["count"])
        for one in value["groups"]
        if one["kind"] == kind
    ]  # fmt: skip


def test_replaying_the_original_policy_changes_nothing(log: Path) -> None:
    value = said(log, CHAT, OPS)
    assert value["kinds"]["same"] == 6
    assert value["not_replayable"] == {"not of the policy: EG102 lease-expired": 1}
    assert (value["decisions"], value["records"]) == (7, 10)
    assert value["logs"][0]["result"] == "verified"


def test_new_denials_are_listed_with_rule_and_route(log: Path) -> None:
    value = said(log, "{name: no-chat, action: deny, paths: [/v1/chat]}", CHAT, OPS)
    assert flips(value, "permit->deny") == [(None, "chat", "inference", "EG204", "no-chat", 3)]
    flip = next(one for one in value["groups"] if one["kind"] == "permit->deny")
    assert flip["examples"] == [f"{BOOT}-0", f"{BOOT}-2", f"{BOOT}-4"]


def test_new_permits_are_listed(log: Path) -> None:
    value = said(log, CHAT, MODELS, OPS)
    assert flips(value, "deny->permit") == [("EG204", None, None, None, "models", 1)]


def test_another_rule_with_the_same_decision_is_not_a_flip(log: Path) -> None:
    value = said(log, CHAT.replace("chat,", "talk,", 1), OPS)
    assert flips(value, "other rule or reason") == [(None, "chat", "inference", None, "talk", 3)]


def test_a_candidate_in_observe_mode_would_deny(log: Path) -> None:
    value = said(log, OPS, mode="observe")
    assert flips(value, "permit->would deny") == [(None, "chat", "inference", "EG204", None, 3)]
    assert value["kinds"]["deny->permit"] == 2  # it lets through what was denied


def test_without_a_route_table_denials_without_route_are_not_replayable(log: Path) -> None:
    new = policy_file(log.parent, "new", [CHAT])
    value = json.loads(call("--audit", log, "--candidate", new, "-o", "json").stdout)
    assert value["not_replayable"]["no route took it; give --routes"] == 1


def test_another_route_table_can_change_decisions(log: Path) -> None:
    table = table_file(log.parent, (log.parent / "routes.yaml").read_text().replace("/v1/**", "/x"))
    new = policy_file(log.parent, "new", [CHAT, OPS])
    done = call("--audit", log, "--candidate", new, "--routes", table, "-o", "json")
    assert flips(json.loads(done.stdout), "permit->deny") == [
        (None, "chat", "inference", "EG302", None, 3)
    ]


@pytest.mark.parametrize(
    ("rules", "way", "code"),
    [
        ([OPS], "permit-to-deny", 83), ([OPS], "deny-to-permit", 0), ([OPS], "any", 83),
        ([CHAT, MODELS], "deny-to-permit", 83), ([CHAT, MODELS], "permit-to-deny", 0),
        ([CHAT, OPS], "any", 0),
    ],
)  # fmt: skip
def test_fail_on_flip_sets_the_exit_status(
    log: Path, rules: list[str], way: str, code: int
) -> None:
    new = policy_file(log.parent, "new", rules)
    assert call("--audit", log, "--candidate", new, "--fail-on-flip", way).exit_code == code


def test_the_result_is_printed_as_tables(log: Path) -> None:
    new = policy_file(log.parent, "new", [MODELS, OPS])
    out = call("--audit", log, "--candidate", new).stdout
    assert out.startswith(f"verified: journal {log}\n")
    assert "assumptions: a valid lease, no halt, each recorded header sent once" in out
    line = next(line for line in out.splitlines() if line.startswith("permit->deny  3"))
    assert line.split()[2:6] == ["permit", "chat", "inference", "EG204"]
    assert "not of the policy: EG102 lease-expired  deny  -      1" in out


def test_a_changed_log_is_refused_without_results(log: Path) -> None:
    segment = log / "00000000.jsonl"
    segment.write_bytes(segment.read_bytes().replace(b'"permit"', b'"deny"', 1))
    done = call("--audit", log, "--candidate", policy_file(log.parent, "new", [CHAT]))
    assert done.exit_code == 80
    assert "verification failed" in done.stderr
    assert done.stdout == ""


def test_a_log_that_is_not_verified_is_marked(log: Path) -> None:
    new = policy_file(log.parent, "new", [CHAT])
    for place, flag in ((log, "--insecure-no-verify"), (log / "00000000.jsonl", "-otable")):
        out = call("--audit", place, "--candidate", new, flag, "-o", "json").stdout
        value = json.loads(out)
        assert (value["logs"][0]["result"], value["decisions"]) == ("not verified", 7)


def test_since_and_until_select_decisions(log: Path) -> None:
    new = policy_file(log.parent, "new", [CHAT])
    words = ("--since", "2027-01-15T08:00:00.001Z", "--until", "2027-01-15T08:00:00.003Z")
    value = json.loads(call("--audit", log, "--candidate", new, *words, "-o", "json").stdout)
    assert (value["decisions"], value["outside"]) == (2, 5)


def test_options_set_the_workload(log: Path) -> None:
    rule = CHAT[:-1] + ", validations: [{name: here, expression: \"workload.region == 'eu'\"}]}"
    new = policy_file(log.parent, "new", [rule])
    told = call("--audit", log, "--candidate", new, "--region", "eu", "-o", "json").stdout
    assert json.loads(told)["kinds"]["same"] == 3 + 1
    unknown = said(log, rule)["not_replayable"]
    assert unknown["not recorded: workload.region: give --region"] == 3


def test_a_missing_header_that_was_recorded_then_was_not_sent(tmp_path: Path) -> None:
    old = policy_file(tmp_path, "old", [CHAT], audit="{headers: [x-canary]}")
    requests = [request("POST", "/v1/chat", x_canary="yes"), request("POST", "/v1/chat")]
    log = write_log(tmp_path / "audit", old, table_file(tmp_path), requests)
    deny = "{name: no, action: deny, paths: [/v1/**], headers: [{name: x-canary, value: 'yes'}]}"
    assert said(log, deny, CHAT)["kinds"] | {"same": 0} == {
        "deny->permit": 0, "permit->deny": 1, "permit->would deny": 0, "other rule or reason": 0,
        "same": 0, "not replayable": 1,
    }  # fmt: skip
    new = policy_file(tmp_path, "new", [deny, CHAT])
    known = call("--audit", log, "--candidate", new, "--recorded-under", old, "-o", "json").stdout
    assert json.loads(known)["kinds"]["same"] == 1


def test_a_pipe_gets_one_line_per_interval(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    Progress("log", 100).show(1000, 50)
    assert capsys.readouterr().err == ""
    monkeypatch.setattr(progress, "PAUSE_NS", 0)
    shown = Progress("log", 100)
    shown.show(1000, 50)
    shown.end()
    assert capsys.readouterr().err == " 50%  1,000 records  log\n"


def test_a_terminal_gets_a_bar_that_is_cleared(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    monkeypatch.setattr(progress, "REDRAW_NS", 0)
    shown = Progress("log", 0)
    shown.show(7, 50)
    shown.end()
    said = capsys.readouterr().err
    assert "[" + "." * progress.WIDTH + "]   0%  7 records  log" in said
    assert said.endswith("\r\x1b[K")
    assert "\n" not in said


def test_for_replays_one_service_with_what_is_in_force_for_it(tmp_path, monkeypatch):
    rule = "{name: t, action: permit, paths: [/v1/chat], headers: [{name: x-tenant, value: a}]}"
    old = policy_file(tmp_path, "old", [CHAT], audit="{headers: [x-tenant]}")
    table = table_file(tmp_path)
    for name in (f"chat-{'a' * 16}-w1", f"chat-2-{'a' * 16}", f"embed-{'a' * 16}"):
        monkeypatch.setattr(journals, "INSTANCE", f"epochgate/test/{name}")
        requests = [request("POST", "/v1/chat"), request("GET", "/nowhere")]
        write_log(tmp_path / "audit" / name, old, table, requests)
    in_force = {"chat": EpochPlan(load_policy(old), load_routes(table), life_ms=1)}
    monkeypatch.setattr(commands, "read_in_force", lambda _, service: in_force[service])
    new = policy_file(tmp_path, "new", [rule])
    done = call("--audit", tmp_path / "audit", "--candidate", new, "--for", "chat", "-o", "json")
    value = json.loads(done.stdout)
    assert (value["decisions"], value["other_services"], value["not_replayable"]) == (2, 4, {})
    assert value["kinds"]["permit->deny"] == 1
