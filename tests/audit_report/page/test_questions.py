"""The answers on the first page never claim more than the sections show."""

import pytest
from msgspec.structs import replace

from sidecar.audit_report.governed.section import Replay, Section
from sidecar.audit_report.page import questions
from tests.audit_report.page import samples
from tests.audit_report.page.samples import clean, epoch, log, with_logs


def answer(report, start):
    (found,) = (one for text, one in questions.answers(report).items() if text.startswith(start))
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
        (log(2), "Yes", "No"),
        (log(2, "missing"), "No", "Yes"),
        (log(2, "damaged"), "Yes", "Yes"),
        (log(2, "unlisted", "not provable"), "Not provable", "Not provable"),
        (log(2, "open end", "not provable"), "Yes", "Not provable"),
    ],
)
def test_the_answers_about_the_logs_follow_from_their_findings(second, are_all, were_changed):
    report = with_logs(clean(), log(1), second)
    assert answer(report, "Are these all").word == are_all
    assert answer(report, "Were records").word == were_changed


def test_without_evidence_no_answer_says_that_all_was_well():
    starts = ("Are these all", "Were records", "Was a control", "Was anything", "Who approved")
    assert {answer(samples.empty(), start).tone for start in starts} == {"open"}


@pytest.mark.parametrize(
    ("report", "word"),
    [
        (clean(), "No"),
        (with_epochs(epoch(1, 0, 1), epoch(2, 1, None, "partly observed")), "Yes"),
        (with_epochs(epoch(1, 0, 1), epoch(2, 1, None, "unknown")), "Not known"),
        (with_epochs(epoch(1, 0, None, may_loosen=("A rule changed.",))), "Rules changed"),
        (with_counts(observed=1), "Yes"),
    ],
)
def test_no_control_was_off_only_if_each_epoch_is_known_to_be_enforced(report, word):
    assert answer(report, "Was a control").word == word


@pytest.mark.parametrize(
    ("report", "word", "tone"),
    [
        (clean(), "None found", "plain"),
        (replace(clean(), stops=None), "None found", "open"),
        (with_epochs(not_replayable=1), "None found", "open"),
        (with_logs(clean(), log(1, "missing")), "None found", "open"),
        (with_epochs(differ=1), "Possibly", "fault"),
        (with_counts(observed=1), "Yes", "warning"),
        (with_counts(late=1), "Yes", "warning"),
        (
            replace(clean(), stops=samples.stops.Section((samples.halt(passed_during=1),))),
            "Yes",
            "fault",
        ),
    ],
)
def test_each_way_to_serve_a_wrong_request_is_named(report, word, tone):
    assert answer(report, "Was anything")[:2] == (word, tone)


@pytest.mark.parametrize("threshold", [None, 3])
def test_an_epoch_without_enough_checked_signatures_is_not_called_approved(threshold):
    report = with_epochs(epoch(1, 0, 1), epoch(2, 1, None, threshold=threshold))
    assert answer(report, "Who approved").word == "Not provable"


def test_the_answer_about_models_says_how_many_of_its_records_are_not_verified():
    report = samples.eventful()
    models = (replace(report.decisions.models[0], not_verified=5),)
    report = replace(report, decisions=replace(report.decisions, models=models))
    assert "5 of these records are not verified." in answer(report, "Which model").text


def test_those_who_stopped_and_resumed_are_named_by_their_keys_and_not_by_what_they_typed():
    text = answer(samples.eventful(), "Who stopped").text
    assert f"Halted by {samples.ADA}. Cleared by {samples.ADA} and {samples.BOB}." in text
    assert "on call" not in text
