"""The answers on the first page never claim more than the sections show."""

import re
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from sidecar.audit_report import answers, findings, outputs
from sidecar.audit_report.changes.section import Change, ChangedValue, Keeping, Sink
from sidecar.audit_report.decisions.section import ModelFiles
from sidecar.audit_report.document import Report
from sidecar.audit_report.governed.section import EarlierLoosening, Replay, Section
from tests.audit_report.builders import Pod
from tests.audit_report.changes.test_collector import changes_of
from tests.audit_report.page import samples
from tests.audit_report.page.samples import clean, epoch, log, with_logs


def answer(report, key):
    (found,) = (one for one in answers.of_report(report) if one.key == key)
    return found


def with_epochs(*epochs, **replay):
    return replace(clean(), governed=Section(epochs, Replay(**replay)))


def with_counts(**counts):
    report = clean()
    total = replace(report.decisions.total, **counts)
    return replace(report, decisions=replace(report.decisions, total=total))


@pytest.mark.parametrize(
    ("second", "are_all", "were_changed"),
    [
        (log(2), "yes", "no"),
        (log(2, "missing"), "no", "cannot-tell"),
        (log(2, "damaged"), "yes", "yes"),
        (log(2, "unlisted", "not provable"), "cannot-tell", "cannot-tell"),
        (log(2, "open end", "not provable"), "yes", "cannot-tell"),
    ],
)
def test_the_answers_about_the_logs_follow_from_their_findings(second, are_all, were_changed):
    report = with_logs(clean(), log(1), second)
    assert answer(report, "all-logs").answer == are_all
    assert answer(report, "records-changed").answer == were_changed


def test_without_evidence_no_answer_says_that_all_was_well():
    starts = ("all-logs", "records-changed", "control-off", "wrongly-served", "approved")
    assert {answer(samples.empty(), start).answer for start in starts} == {"cannot-tell"}


@pytest.mark.parametrize(
    ("report", "word"),
    [
        (clean(), "no"),
        (with_epochs(epoch(1, 0, 1), epoch(2, 1, None, "partly observed")), "yes"),
        (with_epochs(epoch(1, 0, 1), epoch(2, 1, None, "unknown")), "cannot-tell"),
        (with_epochs(epoch(1, 0, None, may_loosen=("A rule changed.",))), "cannot-tell"),
        (with_counts(observed=1), "yes"),
    ],
)
def test_no_control_was_off_only_if_each_epoch_is_known_to_be_enforced(report, word):
    assert answer(report, "control-off").answer == word


@pytest.mark.parametrize(
    ("report", "word", "tone"),
    [
        (clean(), "no", None),
        (replace(clean(), stops=None), "cannot-tell", None),
        (with_epochs(not_replayable=1), "cannot-tell", None),
        (with_logs(clean(), log(1, "missing")), "cannot-tell", None),
        (with_epochs(differ=1), "cannot-tell", "fault"),
        (with_counts(observed=1), "yes", "warning"),
        (with_counts(late=1), "yes", "warning"),
        (
            replace(clean(), stops=samples.stops.Section((samples.halt(passed_during=1),))),
            "yes",
            "fault",
        ),
    ],
)
def test_each_way_to_serve_a_wrong_request_is_named(report, word, tone):
    found = answer(report, "wrongly-served")
    assert (found.answer, found.level) == (word, tone)


@pytest.mark.parametrize("threshold", [None, 3])
def test_an_epoch_without_enough_checked_signatures_is_not_called_approved(threshold):
    report = with_epochs(epoch(1, 0, 1), epoch(2, 1, None, threshold=threshold))
    assert answer(report, "approved").answer == "cannot-tell"


def test_the_answer_about_models_says_how_many_of_its_records_are_not_verified():
    report = samples.eventful()
    models = (replace(report.decisions.models[0], not_verified=5),)
    report = replace(report, decisions=replace(report.decisions, models=models))
    assert "5 of the records are not verified." in answer(report, "what-answered").text


def test_those_who_stopped_and_resumed_are_named_by_their_keys_and_not_by_what_they_typed():
    text = answer(samples.eventful(), "stopped").text
    assert f"Halted by {samples.ADA}. Cleared by {samples.ADA} and {samples.BOB}." in text
    assert "on call" not in text


def with_changes(report, **fields):
    return replace(report, changes=replace(report.changes, **fields))


def weaker_settings(hours):
    loosened = ("deletes records after 1h instead of 720h",)
    return Change(
        kind="settings", at_ms=samples.at(hours), record=samples.REF, text="", looser="yes",
        loosened=loosened,
    )  # fmt: skip


def found_in(report):
    found = findings.of_report(report, SimpleNamespace(faults=()))
    return sorted(found, key=findings.gravity)


def test_weaker_settings_are_a_warning_and_part_of_the_answer():
    report = with_changes(clean(), counts={"settings": 1}, changes=(weaker_settings(9),))
    (finding,), found = found_in(report), answer(report, "control-off")
    assert (finding.level, found.answer) == ("warning", "yes")
    assert finding.text == (
        "The settings of a gate became weaker on 2026-12-01 09:00:00 UTC: the gate of chat now "
        "deletes records after 1h instead of 720h."
    )
    assert finding.text in found.text


def test_a_loosening_before_the_period_is_called_that():
    dropped = ("no longer requires the digest of the model files llama",)
    report = with_epochs(epoch(5, -9, None, loosened=dropped))
    earlier = (EarlierLoosening(5, samples.at(-9), dropped),)
    report = replace(report, governed=replace(report.governed, earlier=earlier))
    found = answer(with_changes(report, earlier=(weaker_settings(-1),)), "control-off")
    assert found.answer == "no"
    assert found.text.count("before the period") == 2
    assert "epoch 5 no longer requires the digest" in found.text


def test_requests_with_unapproved_model_files_are_counted_and_come_before_other_warnings():
    files = ModelFiles(unapproved=2, files={"llama": (samples.SHA,)}, first_ms=samples.at(20))
    report = with_changes(clean(), counts={"settings": 1}, changes=(weaker_settings(9),))
    report = replace(report, decisions=replace(report.decisions, model_files=files))
    said = "2 requests were served with model files that no epoch had approved"
    assert answer(report, "wrongly-served").text == f"Yes. {said}."
    assert found_in(report)[0].text.startswith(said)


@pytest.mark.parametrize(("served", "level"), [((), "note"), (("new",), "warning")])
def test_files_that_served_before_an_epoch_approved_them_are_no_routine_change(served, level):
    value = ChangedValue(name="model llama", old="old", new="new")
    swap = Change(kind="model", at_ms=samples.at(1), record=samples.REF, text="", values=(value,))
    files = ModelFiles(files={"llama": served})
    report = with_changes(clean(), counts={"model": 1}, changes=(swap,))
    (finding,) = found_in(replace(report, decisions=replace(report.decisions, model_files=files)))
    assert finding.level == level
    assert "from sha256:old to sha256:new" in finding.text


def test_the_wait_for_the_first_epoch_and_a_restart_are_no_findings():
    routine = [replace(weaker_settings(1), kind=kind, loosened=()) for kind in ("wait", "restart")]
    report = with_changes(clean(), counts={"wait": 1, "restart": 1}, changes=tuple(routine))
    assert found_in(report) == []
    assert {one.level for one in answers.of_report(report)} == {None}


def test_the_finding_for_a_halt_has_its_effect_and_the_names_but_no_key_ids():
    halt = samples.halt()
    halt = replace(halt, cleared_at=halt.clears[0].issued_at + 48_000)
    (finding,) = found_in(replace(clean(), stops=samples.stops.Section((halt,))))
    assert finding.text == (
        "All requests were stopped by a halt on 2026-12-01 15:00:00 UTC, on the order of Ada "
        "Okafor. The reason given for it was “Leak of prompts”. The gates refused 240 requests and "
        "cut off 3 more. The halt was cleared on 2026-12-01 16:00:48 UTC by Ada Okafor and Bob "
        "Lindqvist."
    )


def test_a_halt_of_all_requests_comes_before_an_earlier_one_of_a_model():
    whole = samples.halt()
    partial = replace(whole, scope="model:big", began_at=whole.began_at - 1000)
    found = found_in(replace(clean(), stops=samples.stops.Section((partial, whole))))
    assert min(found, key=findings.gravity).text.startswith("All requests")
    assert "A clear was drafted on 2026-12-01 16:00:00 UTC" in found[0].text


def test_each_reason_for_a_closed_gate_has_its_own_count():
    pod = Pod(Path("unwritten"))
    for at, reason in ((0, "EG206"), (2, "EG206"), (4, "EG403")):
        pod.add("transition", {"to": "contained", "reason": reason, "causes": []}, at=at)
        pod.add("transition", {"to": "running"}, at=at + 1)
    (finding,) = found_in(replace(clean(), changes=changes_of(pod)))
    assert re.search(r"3 times.*EG206 \(.*\) 2 times; EG403 \(.*\) 1 time\.", finding.text)


def test_the_answer_about_models_names_model_files_policy_and_version_and_what_it_counts():
    report = replace(clean(), decisions=samples.eventful().decisions)
    assert answer(report, "what-answered").text == (
        "Yes. The permitted requests asked for “llama-70b”. The model files were “llama” "
        "(sha256:5c1f9a7be3d2). Epochgate 0.3.0 applied 1 policy: “chat” (sha256:5c1f9a7be3d2)."
    )
    row = replace(report.decisions.models[0], requested_model=None, permitted=11, denied=10)
    report = replace(report, decisions=replace(report.decisions, models=(row,)))
    assert answer(report, "what-answered").text.startswith(
        "Cannot tell, because no model is recorded for 11 permitted requests (nor for 10 denied "
    )


def test_retention_and_sinks_are_in_the_answer_and_in_the_guide():
    sink = Sink(name="[archive]", kind="log-store", is_required=True)
    logs = (Keeping(log="a", retention_ms=720 * samples.HOUR_MS, sinks=(sink,)), Keeping(log="b"))
    report = with_changes(clean(), keeping=logs)
    text = answer(report, "checkable-later").text
    guide = next(raw for name, raw in outputs.files(report, None) if name == "VERIFY.md").decode()
    for fact in ("30 days for 1 of the 2 logs", "retention of 1 of the 2 logs is not recorded"):
        assert fact in text
        assert fact in guide
    assert "[archive] (log-store)" in text
    assert "[archive]" not in guide


def test_a_stored_report_without_answers_can_still_be_read():
    stored = msgspec.to_builtins(samples.eventful())
    del stored["summary"]["answers"]
    assert msgspec.convert(stored, Report).summary.answers == ()
