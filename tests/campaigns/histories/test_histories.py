"""The report and `epochgate explain` say what happened in random histories of a real fleet.

EG_TEST_HISTORY_SEEDS="1 2 3" plays other histories, and lets a period begin after each step.
EG_TEST_HISTORY_FOLDER keeps the fleets; a history that is there is judged without playing it again.
"""

import json
import os
import shutil
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.campaigns.histories import judge, plans
from tests.campaigns.histories.diary import Diary
from tests.campaigns.histories.stage import Stage, run
from tests.system.drills.harness.runner import start_forks

SEEDS = (223, 916)
OTHER_SEEDS = tuple(map(int, os.environ.get("EG_TEST_HISTORY_SEEDS", "").split()))
KEPT = os.environ.get("EG_TEST_HISTORY_FOLDER")
ROUTINE = "routine"


@pytest.fixture(scope="module")
def forks():
    with closing(start_forks()) as server:
        yield server


def _report(forks, folder, diary, since_ms=0):
    """Make a report in the folder of the fleet, and return how it differs from the diary."""
    since = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=since_ms)
    options = ["--since", since.isoformat(timespec="milliseconds")] if since_ms else []
    out = f"report-{since_ms}" if since_ms else "report"
    finished = run(forks, folder, "audit", "report", "-O", out, *options)
    assert finished.status in (0, 80, 81), finished.text
    report = json.loads((folder / out / "report.json").read_text())
    period = judge.Period(diary, since_ms)
    differences = [
        *judge.answers(period, report), *judge.warnings(period, report),
        *judge.counts(period, report),
        *judge.page(report, (folder / out / "report.html").read_text()),
    ]  # fmt: skip
    if (finished.status == 0) == bool(period.lost):
        differences.append(f"The exit status is {finished.status}.")
    return [f"{out}: {difference}" for difference in differences]


def _starts(diary):
    """Return when periods begin: after a step and before its requests, while all logs exist."""
    kinds = [*(step.kind for step in diary.steps), "remove-log"]
    starts = [step.settled_ms for step in diary.steps[: kinds.index("remove-log")]]
    return starts if OTHER_SEEDS else [starts[len(starts) // 2]]


def _explanations(forks, folder, diary):
    """Explain the last request of each kind, and return how that differs from the diary."""
    requests = {
        (
            one.served,
            one.served and one.forbidden,
            one.served and one.approved,
            one.names_model,
        ): one
        for one in judge.Period(diary).requests
        if not one.closed
    }
    for request in requests.values():
        finished = run(forks, folder, "explain", request.decision_id)
        yield from judge.explanation(diary, request, finished.text)


@pytest.mark.parametrize("seed", OTHER_SEEDS or (ROUTINE, *SEEDS))
def test_report_and_explain_say_what_the_test_did(seed, forks, tmp_path):
    folder, differences = Path(KEPT or tmp_path).absolute() / f"history-{seed}", []
    if not (folder / "diary.json").exists():
        shutil.rmtree(folder, ignore_errors=True)
        with closing(Stage(folder, forks, seed)) as stage:
            stage.play(plans.ROUTINE if seed == ROUTINE else plans.draw(seed))
            differences += [f"running: {one}" for one in _report(forks, folder, stage.diary)]
            stage.stop()
            stage.diary.save(folder / "diary.json")
    diary = Diary.load(folder / "diary.json")
    for since_ms in (0, *_starts(diary)):
        differences += _report(forks, folder, diary, since_ms)
    differences += _explanations(forks, folder, diary)
    if differences:
        steps = ", ".join(f"{step.kind} {step.service or ''}".strip() for step in diary.steps)
        pytest.fail("\n".join([f"{folder}: {steps}", *differences]), pytrace=False)


def test_the_usual_histories_contain_every_kind_of_step():
    drawn = {kind for seed in SEEDS for kind in plans.draw(seed)}
    assert drawn | set(plans.ROUTINE) == set(plans.KINDS)
