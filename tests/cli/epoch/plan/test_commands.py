"""`epoch plan`, `sign` and `publish` bring real peers to what the files say."""

import shutil
from pathlib import Path

import pytest

from sidecar.core import canonical
from tests.cli.epoch.plan.clone import OWN, Clone, write
from tests.support.signing_cases import CASES


def test_without_a_difference_no_draft_is_written(clone):
    assert "No difference: epoch 1" in clone.plan("--draft", "draft.json", status=0).stdout
    assert not Path("draft.json").exists()


def test_the_files_make_the_first_epoch(files, peers, tmp_path):
    assert not Clone(tmp_path, peers).apply()["compared"]


def test_a_folder_adds_an_entry_and_its_removal_removes_it_and_other_settings_stay(clone):
    write("services/embed/policy.yaml", OWN)
    assert clone.apply()["services"] == "embed"
    assert clone.json("epoch", "show", "--for", "embed")["policy"]["sha256"] == canonical.digest(
        OWN
    )
    shutil.rmtree("services")
    assert clone.apply()["removes"] == ["entry:embed"]
    assert clone.newest()["telemetry"]["max_unacked_ms"] == 30_000
    assert clone.life_ms() == 7_200_000


@pytest.mark.parametrize("folder", [".", "services/embed"])
def test_strict_writes_no_draft_if_a_test_case_fails(clone, folder):
    write(f"{folder}/policy.yaml", OWN)
    write(f"{folder}/cases.yaml", CASES.replace("policy.json", "policy.yaml"))
    refused = clone.plan("--strict", "--draft", "draft.json", status=65)
    assert "the test case 'chat' in" in refused.stderr
    assert not Path("draft.json").exists()
    Path(folder, "cases.yaml").unlink()
    clone.plan("--strict", "--draft", "draft.json")


def test_files_that_are_only_observed_get_a_warning_although_nothing_differs(clone):
    assert "not enforced" not in clone.plan(status=0).output
    assert clone.issue("--keep", "--enforcement", "observe").exit_code == 0
    assert "so the files are not enforced" in clone.plan(status=0).stderr
