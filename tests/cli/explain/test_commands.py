"""Every reason can be explained, by code and by slug."""

import json

import pytest
from click.testing import CliRunner

from sidecar.cli.explain.commands import explain
from sidecar.core.reason import Reason
from sidecar.explain import catalog
from sidecar.explain.advice import ADVICE


@pytest.mark.parametrize("code", ["EG102", "eg102", "lease-expired"])
def test_a_code_is_explained(code: str) -> None:
    done = CliRunner().invoke(explain, [code])
    assert done.exit_code == 0
    assert "EG102 lease-expired: Lease has expired" in done.output
    assert ADVICE["EG102"].check in done.output
    assert "503" in done.output


def test_one_reason_as_json_has_its_status() -> None:
    value = json.loads(CliRunner().invoke(explain, ["EG204", "-o", "json"]).output)
    assert (value["status"], value["retryable"], value["validation"]) == (403, False, 2)


def test_without_a_code_all_are_listed() -> None:
    lines = CliRunner().invoke(explain, []).output.splitlines()
    assert [line.split()[0] for line in lines[1:]] == [reason.code for reason in Reason]
    assert len(json.loads(CliRunner().invoke(explain, ["-o", "json"]).output)) == len(Reason)


def test_an_unknown_code_is_a_usage_error() -> None:
    done = CliRunner().invoke(explain, ["EG999"])
    assert done.exit_code == 64
    assert "EG999" in done.stderr


def test_an_incident_is_printed_with_each_command_in_a_line_of_its_own() -> None:
    for runbook in catalog.incidents():
        lines = CliRunner().invoke(explain, [runbook.name]).output.splitlines()
        assert [line.strip() for line in lines if line.strip() in runbook.commands] == (
            runbook.commands
        )


@pytest.mark.parametrize("name", ["EG109", "epochgateexpired"])
def test_a_reason_and_an_alert_name_the_incidents_behind_them(name: str) -> None:
    assert "\n  expired-epoch " in CliRunner().invoke(explain, [name]).output
    value = json.loads(CliRunner().invoke(explain, [name, "-o", "json"]).output)
    assert "expired-epoch" in value["related"]


def test_alerts_and_incidents_are_listed() -> None:
    assert "\nEpochgateGateClosed " in CliRunner().invoke(explain, ["--list", "alerts"]).output
    listed = json.loads(CliRunner().invoke(explain, ["--list", "incidents", "-o", "json"]).output)
    assert {one["kind"] for one in listed} == {"incident"}
    assert CliRunner().invoke(explain, ["EG102", "--list", "alerts"]).exit_code == 64


def test_a_misspelled_name_gets_a_suggestion() -> None:
    assert "did you mean EpochgateGateClosed?" in CliRunner().invoke(explain, ["GateClosed"]).stderr


def test_every_reason_has_advice_and_nothing_else_has() -> None:
    assert list(ADVICE) == [reason.code for reason in Reason]
    assert all(advice.means and advice.check for advice in ADVICE.values())


@pytest.mark.parametrize(
    ("code", "command"),
    [("EG109", "epoch renew"), ("EG606", "trust renew"), ("EG103", "check"), ("EG801", "check")],
)
def test_the_advice_names_the_command_that_helps(code: str, command: str) -> None:
    assert f"`epochgate {command}`" in ADVICE[code].check
