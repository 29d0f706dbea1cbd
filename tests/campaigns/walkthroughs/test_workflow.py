"""The steps of deploy/github/epochgate.yaml run against a Git repository and a real fleet."""

import contextlib
import json
import re
import shlex
import subprocess

import pytest
import yaml

from tests.campaigns.walkthroughs.example_fleet import REQUEST, ExampleFleet
from tests.support import programs
from tests.support.paths import ROOT

FILE = ROOT / "deploy/github/epochgate.yaml"
JOBS = yaml.safe_load(FILE.read_text())["jobs"]
INSTALL = "Install Epochgate"
SIGN = "epochgate sign draft.json --key keys/offline/holder-{0}/epoch-{0}.key"
STATUS_URL = {"vars.EPOCHGATE_STATUS_URL": "http://127.0.0.1:17012"}


class Runner:
    """Runs a job in a new folder, as a runner of GitHub would. `prod` is the repository."""

    def __init__(self, fleet, base):
        self.terminal, self.base, self.folder = fleet.terminal, base, base / "prod"
        self._count = 0

    def secret(self, account):
        password = (self.folder / "passwords" / account).read_text().strip()
        return {f"secrets.EPOCHGATE_{account.upper()}": password}

    def commit(self):
        self.terminal.run("git add -A && git commit -qm change")

    def epoch(self):
        shown = self.terminal.run("epochgate epoch show -o json 2>/dev/null")
        return json.loads(shown)["seq"]

    def run(self, job, settings, commit="main"):
        """Return the exit status of the job for a commit, its summary, and its artifact."""
        self._count += 1
        work = self.base / f"job-{self._count}"
        work.mkdir()
        summary, outputs, artifact = work / "summary", work / "outputs", None
        summary.touch()
        outputs.touch()
        settings = {**settings, "github.event.pull_request.head.sha": "change"}
        fixed = {"RUNNER_TEMP": work, "GITHUB_STEP_SUMMARY": summary, "GITHUB_OUTPUT": outputs}
        fixed["GITHUB_SHA"] = self.terminal.run(f"git rev-parse {commit}").strip()

        def fill(text):
            return re.sub(r"\$\{\{ (\S+) }}", lambda name: settings.get(name[1], ""), text)

        for step in JOBS[job]["steps"]:
            given = step.get("with", {})
            if step.get("uses", "").startswith("actions/checkout@"):
                depth = "--depth 1" if given.get("fetch-depth", 1) else ""
                branch, to = fill(given.get("ref", "event")), work / given["path"]
                self.terminal.run(f"git branch -f event {commit}")
                self.terminal.run(f"git clone -q {depth} -b {branch} file://{self.folder} {to}")
            elif "uses" in step:
                assert step["if"] == "steps.plan.outputs.draft == 'true'"
                artifact = work / given["path"] if "draft=true" in outputs.read_text() else None
            elif step["name"] != INSTALL:  # this fleet has no route to an index of packages
                values = fixed | {name: fill(text) for name, text in step.get("env", {}).items()}
                command = [
                    "env", "-C", str(work / step.get("working-directory", "")),
                    *(f"{name}={value}" for name, value in values.items()),
                    "bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", step["run"],
                ]  # fmt: skip
                status, output = self.terminal.attempt(shlex.join(command))
                assert not list(work.glob("*/passwords/*"))
                if status:
                    return status, output, None
        return 0, summary.read_text(), artifact


@pytest.fixture
def runner(tmp_path):
    with contextlib.closing(ExampleFleet(tmp_path)) as fleet:
        fleet.start().terminal.run("""
            git config --global user.name tester && git config --global user.email a@example.org
            git init -q -b main
        """)
        found = Runner(fleet, tmp_path)
        found.commit()
        yield found


def test_the_workflow_passes_actionlint():
    command = [programs.require("actionlint"), FILE]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


def test_each_job_installs_the_compiler_of_expressions():
    steps = [step for job in JOBS.values() for step in job["steps"] if step.get("name") == INSTALL]
    assert ['"epochgate[policy] @ ' in step["run"] for step in steps] == [True, True]


def check_that_nothing_is_published_by_accident(runner, writer):
    """Try a withdrawn change and a failing case, and leave the signed change on main again."""
    run = runner.terminal.run
    run("git tag signed && git rm -qr services")
    runner.commit()
    status, summary, _ = runner.run("publish", writer, "signed")  # an old job is run again
    assert (status, runner.epoch(), "not the newest commit" in summary) == (0, 1, True), summary

    run("git checkout signed services && cp cases.yaml services/model/")
    runner.commit()
    status, output, _ = runner.run("publish", writer)
    assert (status, runner.epoch(), "fails under the new epoch" in output) == (65, 1, True), output

    run("git rm -q services/model/cases.yaml")
    runner.commit()


def test_a_change_is_checked_and_published_once_when_it_has_its_signatures(runner):
    run, writer = runner.terminal.run, runner.secret("writer")
    assert "No difference" in run("git clone -q . ../clone && env -C ../clone epochgate epoch plan")
    run("git switch -qc change && mkdir -p services/model && cp policy.yaml services/model")
    run("sed -i s,/v1/models,/v1/other,g services/model/policy.yaml")
    run("sed -i s/1702/1709/ authority.yaml")  # the check must not use the peers of the change
    runner.commit()
    status, summary, _ = runner.run("check", runner.secret("viewer"))
    assert status == 0, summary
    assert "#### Policy of model" in summary
    status, summary, draft = runner.run("check", STATUS_URL)  # without any secret
    assert status == 0, summary
    assert "#### Policy of model" in summary
    assert "0 of 2 needed signatures" in summary

    run("git checkout main authority.yaml")
    run(f"cp {draft} draft.json && {SIGN.format(1)}")
    runner.commit()
    run("git switch -q main && git merge -q change")
    status, summary, draft = runner.run("publish", writer)
    assert (status, runner.epoch()) == (0, 1), summary
    assert draft.read_bytes() == (runner.folder / "draft.json").read_bytes()

    run(SIGN.format(2))
    runner.commit()
    check_that_nothing_is_published_by_accident(runner, writer)
    status, summary, _ = runner.run("publish", writer)
    assert status == 0, summary
    assert "The draft was published" in summary
    assert "decision: deny" in run(REQUEST)

    status, summary, draft = runner.run("publish", writer)
    assert (status, draft, runner.epoch()) == (0, None, 2), summary
    assert "No difference: epoch 2" in summary

    # The files of epoch 2 are now only in the history. Its signed draft must not be used again.
    run("git switch -qC change && git rm -qr services")
    runner.commit()
    status, summary, _ = runner.run("check", STATUS_URL)
    assert status == 0, summary
    assert "**Removes:** entry:model" in summary
    assert "0 of 2 needed signatures" in summary

    status, output, _ = runner.run("check", {"secrets.EPOCHGATE_VIEWER": "wrong"})
    assert status == 69, output
