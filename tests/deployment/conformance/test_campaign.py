"""Checks are chosen by item, section or name; the command prints and cleans up."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from sidecar.cli.main import epochgate
from sidecar.deployment.conformance import campaign
from sidecar.deployment.conformance.checks import all_checks
from sidecar.explain.requirements import ITEMS
from sidecar.terminal import CliError


def names(*only: str) -> set[str]:
    return {check.name for check in campaign.choose(all_checks.EVERY, only)}


def test_all_checks_are_chosen_by_default() -> None:
    assert names() == {check.name for check in all_checks.EVERY}


def test_an_item_a_section_or_a_check_is_chosen() -> None:
    assert names("4.6") == {"minority", "lost_peers"}
    assert names("rolled_back") == {"rolled_back"}
    assert {"silent_authority", "rolled_back"} <= names("4")
    assert "killed_gate" not in names("4")


def test_an_unknown_item_is_refused() -> None:
    with pytest.raises(CliError, match=r"12\.1"):
        names("12.1")


def test_items_are_listed_with_their_checks() -> None:
    done = CliRunner().invoke(epochgate, ["conformance", "--list", "-o", "json"])
    found = {row["item"]: row for row in json.loads(done.stdout)}
    assert list(found) == [item.id for item in ITEMS]
    assert "minority" in found["4.6"]["checks"]
    assert found["8.7"]["checks"] == ["traced_request", "descended_request"]
    table = CliRunner().invoke(epochgate, ["conformance", "--list"])
    assert [line for line in table.stdout.splitlines() if line.startswith("8.7 ")]


def test_a_sidecar_that_is_down_does_not_conform() -> None:
    done = CliRunner().invoke(
        epochgate, ["conformance", "--against", "http://127.0.0.1:1", "--only", "available_status"]
    )
    assert done.exit_code == 1
    assert "/livez answered 0" in done.output
    assert "not tested" in done.output
    assert "a running sidecar that did not say who it is" in done.output


@pytest.mark.campaign
def test_a_check_removes_its_deployment(tmp_path: Path) -> None:
    arguments = ["conformance", "--only", "traced_request", "-o", "json"]
    done = CliRunner(env={"TMPDIR": str(tmp_path)}).invoke(epochgate, arguments)
    assert done.exit_code == 0, done.output
    rows = {row["item"]: row for row in json.loads(done.stdout)["items"]}
    assert (rows["8.7"]["result"], rows["8.7"]["checks_total"]) == ("in part", 2)
    assert rows["1.1"]["result"] == "not tested"
    assert json.loads(done.stdout)["run"]["target"] == "test fleet"
    assert list(tmp_path.iterdir()) == []
