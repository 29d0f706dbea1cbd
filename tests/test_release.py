"""The workflows, and the checks that stop a release. walkthroughs/test_wheel.py has its files."""

import shutil
import subprocess
import sys

import pytest
import yaml

from sidecar import __version__
from tests.support import programs
from tests.support.paths import ROOT
from tools import dist, release_tag

WORKFLOWS = sorted((ROOT / ".github/workflows").iterdir())
CI, FULL, RELEASE = (yaml.safe_load(path.read_text()) for path in WORKFLOWS)
TAG = f"v{__version__}"


def commands(job):
    return [step["run"] for step in job.get("steps", ()) if "run" in step]


def test_the_workflows_pass_actionlint():
    command = [programs.require("actionlint"), *WORKFLOWS]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_a_release_is_built_by_the_nightly_workflow_after_the_tag_is_checked():
    assert commands(CI["jobs"]["test"])[-1] == ".ci/run"
    assert commands(FULL["jobs"]["test"])[-1] == ".ci/full"
    assert {"schedule", "workflow_call"} <= FULL[True].keys()  # YAML reads the key `on` as true
    assert RELEASE["jobs"]["build"]["uses"] == "./.github/workflows/full.yaml"
    order = {name: job.get("needs") for name, job in RELEASE["jobs"].items()}
    assert order == {"tag": None, "build": "tag", "draft": "build", "pypi": "draft"}


def test_no_job_that_runs_our_code_may_write():
    for workflow in (CI, FULL, RELEASE):
        for job in workflow["jobs"].values():
            if "write" in job.get("permissions", workflow["permissions"]).values():
                assert "actions/checkout" not in str(job["steps"])


@pytest.fixture
def tree(tmp_path):
    """What the check of the tag reads, with a changelog that is ready for the release."""
    for name in ("tools/release_tag.py", "sidecar/__init__.py", "deploy/helm/Chart.yaml"):
        (tmp_path / name).parent.mkdir(parents=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "CHANGELOG.md").write_text(f"# Changelog\n\n## {__version__}\n\n## 0.1.0\n")
    return tmp_path


@pytest.mark.parametrize("tag", [TAG, __version__, f"{TAG}-rc1", "v0.1.0"])
def test_the_workflow_accepts_only_the_tag_of_the_version(tree, tag):
    (step,) = commands(RELEASE["jobs"]["tag"])
    done = subprocess.run(
        ["sh", "-c", step.replace("python3", f"{sys.executable} -S")],
        cwd=tree, env={"GITHUB_REF_NAME": tag}, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert done.returncode == (tag != TAG), done.stderr
    assert (f"needs the tag {TAG}" in done.stderr) == (tag != TAG)


@pytest.mark.parametrize(
    ("file", "start"),
    [
        ("sidecar/__init__.py", '__version__ = "'),
        ("deploy/helm/Chart.yaml", "\nversion: "),
        ("deploy/helm/Chart.yaml", "appVersion: "),
        ("CHANGELOG.md", "## "),
    ],
)
def test_a_file_with_another_version_is_named(tree, file, start):
    (tree / file).write_text((tree / file).read_text().replace(start, f"{start}9"))
    (problem,) = release_tag.problems(TAG, tree)
    assert problem.startswith(f"{file}: ")


def test_a_file_that_is_not_in_git_stops_the_release(tree, tmp_path_factory):
    source = shutil.copytree(tree, tmp_path_factory.mktemp("unpacked") / "source")
    subprocess.run("git init -q && git add .", shell=True, cwd=tree, check=True)
    dist.refuse_untracked(source, tree)
    (source / "deploy/helm/my values.yaml").touch()
    with pytest.raises(SystemExit, match=r"`git add`:\n  deploy/helm/my values\.yaml$"):
        dist.refuse_untracked(source, tree)
