"""`tools/suites.py` runs each suite once, goes on after a failure, and chooses suites by path."""

import re
import subprocess
import tomllib

import pytest

from tests.support.paths import ROOT
from tools import suites
from tools.suites import LONG, Suite

MAKEFILE = """
good:
\t@echo good >>ran
once:
\t@echo once >>ran; test -e failed || { touch failed; false; }
hangs:
\t@tail -f /dev/null
"""


@pytest.fixture
def folder(tmp_path, monkeypatch):
    (tmp_path / "Makefile").write_text(MAKEFILE)
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_a_suite_that_fails_only_once_fails_the_run_and_the_next_one_still_runs(folder, capfd):
    assert suites.run({"first": Suite("once SEED=7"), "second": Suite("good")}) == 1
    assert (folder / "ran").read_text().split() == ["once", "good"]
    output = capfd.readouterr().out
    rows = re.findall(r"\| (\w+) +\| (\w+) +\| +\d+ \|", output)
    assert rows == [("first", "FAILED"), ("second", "passed"), ("all", "FAILED")]
    assert output.endswith("did not pass:\n  make once SEED=7\n")
    assert suites.run({"first": Suite("once")}) == 0


def test_a_suite_that_cannot_run_or_does_not_end_has_not_passed(folder, capfd, monkeypatch):
    assert suites.run({"good": Suite("good", "sh no-such-program")}) == 1
    assert "NOT RUN, missing: no-such-program" in capfd.readouterr().out
    monkeypatch.setattr(suites, "LIMIT_S", 0.1)
    assert suites.run({"hangs": Suite("hangs")}) == 1
    assert "FAILED, did not end" in capfd.readouterr().out


def test_each_suite_is_a_target_of_the_makefile():
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    for suite in (suites.CHECK | LONG | suites.with_seed(7)).values():
        assert next(word for word in suite.arguments.split() if word[0].isalpha()) in targets


def test_the_table_names_only_paths_suites_and_folders_that_exist():
    for patterns, words in suites.BY_PATH.items():
        assert [one for one in patterns.split() if not any(ROOT.glob(one))] == []
        others = set(words.split()) - LONG.keys()
        assert [word for word in others if not (ROOT / "tests" / word).is_dir()] == []


@pytest.mark.parametrize(
    "path", ["new/folder.txt", "Makefile", "requirements.lock", "tests/support/builders.py"]
)
def test_an_unknown_path_selects_everything(path):
    assert suites.for_paths(["README.md", path]) == LONG


def test_known_paths_select_their_suites_and_their_own_long_tests():
    assert list(suites.for_paths(["README.md"])) == ["walkthroughs"]
    paths = ["sidecar/console/run.py", "tests/cli/test_wait.py", "tests/cli/test_deleted.py"]
    assert [suite.arguments for suite in suites.for_paths(paths).values()] == [
        "time-limits",
        "campaigns 'TESTS=tests/cli/test_wait.py tests/console'",
    ]


def test_each_compiled_module_selects_the_tests_of_the_compiled_build():
    build = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]
    compiled = build["targets"]["wheel"]["hooks"]["mypyc"]["include"]
    assert [path for path in compiled if "test-compiled" not in suites.for_paths([path])] == []


def test_committed_moved_edited_and_new_files_count_as_changed(folder):
    script = """
        git init -q; git config user.name test; git config user.email test@example.com
        echo 1 | tee edited moved same; git add .; git commit -qm first; git tag first
        git mv moved 'mövéd here'; git commit -qm second; echo 2 | tee edited new
    """
    subprocess.run(["sh", "-ec", script], check=True, capture_output=True)
    assert suites.changed_paths("first") == ["edited", "moved", "mövéd here", "new"]
    with pytest.raises(SystemExit, match="SINCE=COMMIT"):
        suites.changed_paths("no-such-commit")
