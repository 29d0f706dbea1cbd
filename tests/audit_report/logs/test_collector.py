"""The verdict about the logs of a period: a sound fleet is complete, and nothing unknown is."""

import shutil

import msgspec
import pytest

from sidecar.audit.format import checkpoints
from sidecar.audit.read import journal_set
from sidecar.audit_report.logs import copies, list_findings, listing, log_findings, verdict
from sidecar.audit_report.logs.section import RecordPlace, Requests
from sidecar.authority.instances.day_list import DAY_MS, Surplus
from sidecar.core.log import cosignature, merkle
from sidecar.core.objects.trust import Role
from tests.audit_report.builders import Log, Pod, listed
from tests.audit_report.logs.fleet import END, MINUTE, Fleet, prune, reasons
from tests.support import builders
from tests.support.builders import DOMAIN, NOW


@pytest.fixture
def fleet(tmp_path):
    return Fleet(tmp_path)


def row(section, pod):
    return next(log for log in section.logs if log.name == pod.origin)


def running(pod, minute=60):
    """Return the entry of a pod that still reported in this minute."""
    return msgspec.structs.replace(listed(pod), last_report_ms=NOW + minute * MINUTE)


@pytest.mark.parametrize("period", [(None, None), (-1000, 60), (15, 25), (45, None), (None, 5)])
def test_a_sound_fleet_is_complete_for_each_period(fleet, period):
    assert reasons(fleet.check(*period)) == ["complete"]


def test_the_period_selects_the_records_and_observed_permits_are_counted_apart(fleet):
    pod = fleet.pods[0] = fleet.run_pod(1, stop=None)
    pod.permit(fleet.epoch, at=31 * MINUTE, reason="EG204")
    pod.deny(fleet.epoch, at=32 * MINUTE)
    pod.add("gap", {"denied": {"EG708": 5}}, at=33 * MINUTE)
    pod.add("stop", at=40 * MINUTE)
    fleet.write()
    section = fleet.check(20, 40)
    log = row(section, pod)
    assert log.requests == Requests(permitted=2, observed=1, denied=6)
    assert log.first == RecordPlace(3, NOW + 20 * MINUTE)
    assert log.last == RecordPlace(10, NOW + 33 * MINUTE)
    assert (log.key_source, section.requests.permitted) == ("list of instances", 4)


def test_without_a_list_nothing_is_complete(fleet):
    assert fleet.check(lists=False).reasons == (list_findings.NO_GOVERNANCE,)
    shutil.rmtree(fleet.authority.folder / "instances")
    assert fleet.check().reasons == (list_findings.NO_LIST,)


def test_a_removed_log_is_missing_only_while_its_instance_reported(fleet):
    shutil.rmtree(fleet.pods[1].folder)
    section = fleet.check(15, 25)
    assert reasons(section) == ["not complete", "missing"]
    assert section.reasons[0].log == fleet.pods[1].origin
    assert section.summary == "1 log is missing."
    assert reasons(fleet.check(40.01)) == ["not provable", "missing"]
    assert reasons(fleet.check(41)) == ["complete"]


def test_the_removed_log_of_one_worker_is_missing(fleet):
    parts = [fleet.run_pod(3, part=part) for part in ("follower", "worker-0")]
    fleet.pods += parts
    fleet.write()
    shutil.rmtree(parts[1].folder)
    assert [reason.log for reason in fleet.check().reasons] == [parts[1].origin]


def test_a_log_that_was_signed_anew_with_another_key_fails(fleet):
    forged = Log(fleet.pods[0].folder, fleet.pods[0].origin, builders.instance_key(9))
    forged.add("stop", at=0)
    forged.write()
    assert reasons(fleet.check()) == ["not complete", "damaged"]


def test_records_after_an_edited_one_are_still_counted(fleet):
    file = fleet.pods[0].folder / "00000000.jsonl"
    file.write_bytes(file.read_bytes().replace(b"/v1/chat", b"/v1/chit", 1))
    section = fleet.check(25)
    assert reasons(section) == ["not complete", "damaged"]
    assert "at record 1 or 2 (" in section.reasons[0].text
    assert section.requests.permitted == 2


def test_a_rewritten_log_contradicts_the_list(fleet):
    fleet.run_pod(1, minutes=(10, 21, 30)).write()
    assert reasons(fleet.check()) == ["not complete", "contradicted"]


@pytest.mark.parametrize(
    ("until", "expected"),
    [
        (None, ["not complete", "ends early"]), (50, ["not complete", "ends early"]),
        (25, ["not provable", "ends early"]), (20, ["complete"]),
    ],
)  # fmt: skip
def test_an_older_copy_is_complete_only_up_to_its_last_record(fleet, until, expected):
    fleet.run_pod(1, minutes=(10, 20), stop=None).write()
    assert reasons(fleet.check(until=until)) == expected


def test_the_advice_for_an_older_copy_names_its_last_record(fleet):
    fleet.run_pod(1, minutes=(10, 20), stop=None).write()
    text = fleet.check().reasons[0].text
    assert "--until 2027-01-15T08:20:00.000Z" in text
    assert listing.SOURCE in text
    assert log_findings.option_time(NOW + 7) == "2027-01-15T08:00:00.007Z"


def test_a_running_pod_is_complete_up_to_its_last_report(fleet):
    pod = fleet.run_pod(1, stop=None)
    fleet.write_list(running(pod), listed(fleet.pods[1]))
    pod.write()
    assert reasons(fleet.check(until=50)) == ["complete"]
    pod.permit(fleet.epoch, at=END + 2000)
    pod.write()
    section = fleet.check()
    assert (section.verdict, section.until_ms) == ("complete", NOW + END)
    assert "Later records are counted" in section.remarks[-1].text


def test_a_list_that_is_much_older_than_the_logs_proves_only_its_own_time(fleet):
    pod = fleet.run_pod(1, stop=None)
    fleet.write_list(running(pod), listed(fleet.pods[1]))
    pod.permit(fleet.epoch, at=END + 10 * MINUTE)
    pod.write()
    assert reasons(fleet.check()) == ["not provable", "not covered"]
    assert reasons(fleet.check(until=61)) == ["not provable", "not covered"]
    assert reasons(fleet.check(until=60)) == ["complete"]


def test_the_end_of_a_killed_pod_is_not_provable(fleet):
    fleet.pods[0] = fleet.run_pod(1, stop=None)
    fleet.write()
    assert reasons(fleet.check()) == ["not provable", "open end"]
    assert reasons(fleet.check(until=30)) == reasons(fleet.check(since=31)) == ["complete"]


def with_unsigned(pod, add):
    signed = pod.signed_note
    add()
    pod.write()
    (pod.folder / checkpoints.CHECKPOINT).write_bytes(signed)


def test_records_after_the_checkpoint_are_not_provable_if_they_are_in_the_period(fleet):
    pod = fleet.pods[0]
    with_unsigned(pod, lambda: pod.deny(None, at=45 * MINUTE))
    assert "unsigned" in reasons(fleet.check())
    assert reasons(fleet.check(until=35)) == ["complete"]


def test_an_unsigned_stop_record_does_not_confirm_the_end(fleet):
    pod = fleet.pods[0] = fleet.run_pod(1, stop=None)
    fleet.write()
    with_unsigned(pod, lambda: pod.add("stop", at=55 * MINUTE))
    assert reasons(fleet.check(until=50)) == ["not provable", "open end"]


def test_the_verdict_about_a_running_pod_ends_before_its_unsigned_records(fleet):
    pod = fleet.run_pod(1, stop=None)
    fleet.write_list(running(pod), listed(fleet.pods[1]))
    with_unsigned(pod, lambda: pod.deny(None, at=END - 300))
    section = fleet.check()
    assert (section.verdict, section.until_ms) == ("complete", NOW + END - 300)


def test_a_log_without_its_checkpoint_is_not_provable(fleet):
    (fleet.pods[0].folder / checkpoints.CHECKPOINT).unlink()
    (fleet.pods[0].folder / checkpoints.VKEY).unlink()
    assert reasons(fleet.check()) == ["not provable", "unsigned"]


def test_an_instance_without_records_needs_its_empty_folder(fleet):
    entry = listed(pod := Pod(fleet.logs, 3))
    empty = msgspec.structs.replace(entry.logs[0], size=0, root=merkle.EMPTY_ROOT.hex())
    fleet.write_list(*map(listed, fleet.pods), msgspec.structs.replace(entry, logs=(empty,)))
    assert reasons(fleet.check()) == ["not provable", "missing"]
    Log(pod.folder, pod.origin, pod.signer).write()
    assert reasons(fleet.check()) == ["complete"]


def test_a_log_that_no_list_knows_is_not_provable_in_its_time(fleet):
    fleet.run_pod(3, minutes=(), stop=5).write()
    assert reasons(fleet.check()) == reasons(fleet.check(1, 2)) == ["not provable", "unlisted"]
    assert reasons(fleet.check(6)) == ["complete"]


def test_logs_of_another_domain_and_governance_logs_are_not_counted(fleet):
    other = Log(fleet.logs / "other", "epochgate/other/model-1", builders.instance_key(3))
    other.add("gap", {"denied": {"EG708": 5}}, at=0)
    other.write()
    fleet.authority.log.write(fleet.logs / "governance")
    seen = []
    section = fleet.check(on_record=seen.append)
    assert (section.verdict, section.requests.denied) == ("complete", 0)
    assert [log.is_counted for log in section.logs].count(False) == 2
    assert {record.inst for record in seen} == {pod.origin for pod in fleet.pods}


def test_pruned_records_matter_only_inside_the_period(fleet):
    prune(fleet.pods[0], 3, at=41 * MINUTE)
    fleet.write_list()
    section = fleet.check(5)
    assert reasons(section) == ["not complete", "pruned"]
    assert "--since 2027-01-15T08:10:00.001Z" in section.reasons[0].text
    assert reasons(fleet.check(11)) == ["complete"]


def test_an_archive_supplies_the_pruned_records_once(fleet):
    pod, seen = fleet.pods[0], []
    pod.write(fleet.logs / "archive")
    prune(pod, 3, at=41 * MINUTE)
    fleet.write_list()
    section = fleet.check(on_record=seen.append)
    assert (section.verdict, row(section, pod).folders) == ("complete", ("pod-1", "archive"))
    assert [record.seq for record in seen if record.inst == pod.origin] == list(range(10))


def test_records_between_an_archive_and_the_journal_are_missing(fleet):
    fleet.run_pod(1, minutes=(10,), stop=None).write(fleet.logs / "archive")
    prune(fleet.pods[0], 5, at=41 * MINUTE)
    fleet.write_list()
    assert "Records 3 to 4 were pruned" in fleet.check().reasons[0].text
    assert reasons(fleet.check(until=9)) == reasons(fleet.check(21)) == ["complete"]


def test_the_longest_copy_counts_once(fleet):
    old = fleet.run_pod(1, minutes=(10,), stop=None).write(fleet.folder / "old")
    journal_set.copy(old, fleet.logs / "an-export")
    section = fleet.check()
    assert (section.verdict, section.requests.permitted) == ("complete", 6)
    twice = copies.group([old, old / ".." / "old"], None, lambda _name: True)
    assert [len(log.copies) for log in twice] == [1]


def test_copies_that_differ_are_two_histories(fleet):
    fleet.run_pod(1, minutes=(11,), stop=None).write(fleet.logs / "copy")
    assert reasons(fleet.check()) == ["not complete", "two histories"]


def test_a_conflict_that_a_log_store_noted_is_not_provable(fleet):
    (fleet.pods[0].folder / "conflict").write_bytes(b"a refused request")
    assert reasons(fleet.check()) == ["not provable", "conflict"]


def restart(fleet, *, stop):
    if stop:
        fleet.authority.log.add("stop", at=12 * MINUTE + 100)
    fleet.authority.log.add("start", at=14 * MINUTE - 100)
    fleet.write_list(covered=((0, 12 * MINUTE), (14 * MINUTE, END)))


def test_a_time_in_which_the_authority_was_stopped_is_only_a_remark(fleet):
    restart(fleet, stop=True)
    section = fleet.check(5)
    assert section.verdict == "complete"
    assert "did not run from 2027-01-15 08:12:00 UTC" in section.remarks[0].text


def test_the_time_after_a_crash_of_the_authority_is_not_provable(fleet):
    restart(fleet, stop=False)
    assert reasons(fleet.check()) == ["not provable", "not covered"]
    assert reasons(fleet.check(14)) == reasons(fleet.check(until=12)) == ["complete"]


def test_the_time_in_which_an_older_authority_kept_no_list_is_not_provable(fleet):
    fleet.authority.log.add("stop", at=12 * MINUTE)
    fleet.authority.log.add("start", at=14 * MINUTE)
    fleet.write_list(covered=((14 * MINUTE, END),))
    assert "--since 2027-01-15T08:14:00.000Z" in fleet.check().reasons[0].text


@pytest.mark.parametrize(
    ("minute", "issuers", "expected"),
    [(12.05, "a", "complete"), (13, "a", "not provable"), (10, "ab", "not provable")],
)
def test_a_stop_proves_nothing_if_permits_point_to_another_authority(
    fleet, minute, issuers, expected
):
    """`up` and `trust init` create keys for two authorities, and often only one of them runs."""
    fleet.authority.next_trust(at=2, roles={**builders.ROLES, Role.LOG: (2, 1)})
    pod = fleet.pods[0] = Pod(fleet.logs, 1)
    for issuer in issuers:
        beat = {"issuer": issuer * 64, "seq": 1, "sha": "0" * 64}
        pod.permit(fleet.epoch, at=int(minute * MINUTE), beat=beat)
    pod.add("stop", at=40 * MINUTE)
    pod.write()
    restart(fleet, stop=True)
    assert fleet.check(5).verdict == expected


def test_a_removed_day_and_a_full_list_are_not_provable(fleet):
    first = next((fleet.authority.folder / "instances").iterdir())
    surplus = Surplus(count=2, names=(), since_ms=NOW + DAY_MS, until_ms=NOW + DAY_MS)
    fleet.authority.write_list([], [(DAY_MS, DAY_MS + MINUTE)], surplus)
    assert "left out 2 instances" in fleet.check().reasons[0].text
    first.unlink()
    assert "is missing" in fleet.check().reasons[0].text


def test_a_cosignature_is_shown_only_if_the_log_has_its_checkpoint(fleet):
    witness, pod = builders.signer(Role.WITNESS), fleet.pods[0]
    fleet.authority.next_trust(at=2, roles={**builders.ROLES, Role.WITNESS: (1, 1)})
    fleet.write_list()
    key = cosignature.WitnessKey(f"epochgate/{DOMAIN}/witness/1", witness.public)
    for log, count in ((pod, 1), (fleet.run_pod(1, minutes=(11,)), 0)):
        signature = witness.sign(cosignature.signed_message(log.checkpoint.text(), 5))
        line = cosignature.Cosignature(key, 5, signature).line
        (pod.folder / checkpoints.COSIGNED).write_bytes(log.signed_note + line.encode())
        assert len(row(fleet.check(), pod).witnesses) == count


def test_long_lists_are_cut_but_keep_the_logs_with_findings(fleet, monkeypatch):
    monkeypatch.setattr(verdict, "LOGS_MAX", 1)
    shutil.rmtree(fleet.pods[1].folder)
    section = fleet.check()
    assert ([log.name for log in section.logs], section.logs_left_out) == (
        [fleet.pods[1].origin],
        1,
    )
    assert section.requests.permitted == 3
