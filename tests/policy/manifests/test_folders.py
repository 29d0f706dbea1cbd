"""`policy check`, `test` and `fmt` in the folder of a project."""

import json
import shlex
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from sidecar.cli.policy.commands import policy
from tests.runtime.config.builders import SIDECAR
from tests.support.paths import ROOT


def run(line):
    return CliRunner().invoke(policy, shlex.split(line))


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copytree(ROOT / "policies/profiles/enterprise", "a")
    Path("sidecar.yaml").write_text(SIDECAR)
    Path("compose.yaml").write_text("services:\n  a: &peer {}\n  b: *peer\n")
    Path("pods.yaml").write_text("apiVersion: v1\nkind: Pod\n---\napiVersion: v1\nkind: Pod\n")
    Path("values.yml").write_text("replicas: 2\n")
    Path("a/._policy.yaml").write_bytes(b"\0\5\x16\7")


def test_files_of_other_kinds_are_skipped():
    checked = [row["file"] for row in json.loads(run("check . -o json").stdout)]
    assert checked == ["a/policy.yaml", "a/profile.yaml", "a/routes.yaml"]
    assert run("test . --fail-on-empty").exit_code == 0
    assert run("fmt --check .").exit_code == 0


@pytest.mark.parametrize("text", ["a: [", "apiVersion: epochgate.io/v1alpha1\nkind: GatePolcy\n"])
def test_a_file_that_may_be_a_policy_is_not_skipped(text):
    Path("new.yaml").write_text(text)
    done = run("check .")
    assert done.exit_code == 65
    assert "new.yaml" in done.stderr


def test_a_folder_without_policies_does_not_pass():
    shutil.rmtree("a")
    assert run("check .").exit_code == 65


def test_policies_with_the_same_file_name_can_be_told_apart():
    shutil.copytree("a", "b")
    rows = [line.split() for line in run("test .").stdout.splitlines()]
    assert {row[1] for row in rows if row[0] == "pass"} == {"a/policy.yaml", "b/policy.yaml"}


def test_the_command_suggested_for_an_edited_policy_tests_that_policy():
    edited = Path("a/policy.yaml").read_text().replace("POST", "PUT")
    Path("a/edited.yaml").write_text(edited)
    suggested = run("test a/edited.yaml").stderr.partition(": epochgate policy ")[2]
    assert suggested == "test a/cases.yaml --policy a/edited.yaml\n"
    assert run(suggested).exit_code == 2


def test_cases_that_were_copied_away_from_their_policy_say_which_key_to_change():
    shutil.copy("a/cases.yaml", ".")
    assert "spec.routes: routes.yaml does not exist" in str(run("test cases.yaml").exception)
    assert run("test cases.yaml --policy a/policy.yaml --routes a/routes.yaml").exit_code == 0
