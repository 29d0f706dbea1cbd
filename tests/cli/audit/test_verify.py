"""`epochgate audit verify` with a period, the list of instances and remembered checkpoints."""

import json
import shutil

import pytest
from click.testing import CliRunner

from sidecar.cli.audit.verify import verify
from tests.audit_report.builders import Log
from tests.audit_report.logs.fleet import MINUTE, Fleet
from tests.support import builders


@pytest.fixture
def fleet(tmp_path):
    return Fleet(tmp_path)


def call(*arguments):
    return CliRunner().invoke(verify, [str(one) for one in arguments], catch_exceptions=False)


def test_the_answer_names_the_log_its_records_the_clocks_and_ends_with_the_verdict(fleet):
    pod = fleet.pods[0] = fleet.run_pod(1, stop=None)
    pod.permit(fleet.epoch, at=31 * MINUTE, reason="EG204")
    pod.add("stop", at=40 * MINUTE)
    fleet.write()
    period = ("--since", "2027-01-15T08:15", "--until", "2027-01-15T08:35")
    done = call(fleet.logs, *fleet.authority.options, *period)
    assert done.exit_code == 0
    for text in (
        f"log          {pod.origin}",
        "first        record 3 at 2027-01-15T08:20:00.000Z",
        "last         record 8 at 2027-01-15T08:31:00.000Z",
        "4 permitted; 1 let through, only observed; 0 denied",
        "the word of the sidecar",
    ):
        assert text in done.stdout
    assert "log.vkey" not in done.stdout
    assert done.stdout.splitlines()[-1].startswith("verdict: complete. ")


def test_the_verdict_sets_the_exit_status_only_if_the_user_asks_for_it(fleet):
    done = call(fleet.logs)
    assert (done.exit_code, "verdict: not provable" in done.stdout) == (0, True)
    assert call(fleet.logs, "--since", "2027-01-15").exit_code == 81


def test_a_removed_log_exits_80_also_if_no_log_is_left(fleet):
    for count, pod in enumerate(fleet.pods, 1):
        shutil.rmtree(pod.folder)
        done = call(fleet.logs, *fleet.authority.options, "-o", "json")
        answer = json.loads(done.stdout)
        assert (done.exit_code, answer["verdict"]) == (80, "not complete")
        assert len(answer["completeness"]["reasons"]) == count
        assert "No folder contains this log" in call(fleet.logs, *fleet.authority.options).stdout


def test_a_folder_without_a_log_is_an_error(fleet):
    (empty := fleet.folder / "empty").mkdir()
    done = call(fleet.logs, empty)
    assert (done.exit_code, done.stdout) == (81, "")
    assert "contains no audit log" in done.stderr


def test_copies_in_two_arguments_must_agree(fleet):
    copy = fleet.run_pod(1, minutes=(10,), stop=None).write(fleet.folder / "copy")
    done = call(fleet.logs, copy)
    assert (done.exit_code, "6 permitted" in done.stdout) == (0, True)
    fleet.run_pod(1, minutes=(11,), stop=None).write(copy)
    assert call(fleet.logs, copy).exit_code == 80


def test_an_older_copy_fails_against_a_remembered_checkpoint(fleet):
    pod, file = fleet.pods[0], fleet.folder / "kept"
    file.write_bytes(pod.signed_note)
    assert call(pod.folder, "--remembered", file).exit_code == 0
    fleet.run_pod(1, minutes=(10,), stop=None).write()
    done = call(pod.folder, "--remembered", file)
    assert (done.exit_code, "shows that it had 8" in done.stdout) == (80, True)
    done = call(pod.folder, "--remembered", fleet.authority.trust_file)
    assert (done.exit_code, "is a trust document" in done.stderr) == (65, True)


def test_a_given_key_must_be_the_one_in_the_list(fleet):
    forged = Log(fleet.pods[0].folder, fleet.pods[0].origin, builders.instance_key(9))
    forged.add("stop", at=0)
    forged.write()
    done = call(fleet.logs, *fleet.authority.options, "--key", forged.key)
    assert (done.exit_code, "is not the one in the list" in done.stdout) == (80, True)
