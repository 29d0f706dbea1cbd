"""The page shows the report, keeps all text as text, and fits screens and paper."""

import re
from html import unescape

import pytest
from msgspec.structs import replace
from playwright.sync_api import expect

from sidecar.audit_report.document import Finding
from sidecar.audit_report.page import (
    changes,
    decisions,
    governed,
    limits,
    logs,
    parts,
    requirements,
    stops,
    subject,
    summary,
    timeline,
    words,
)
from sidecar.audit_report.page.markup import element
from sidecar.audit_report.page.report_html import render
from sidecar.audit_report.period import Period
from sidecar.audit_report.summary import answered
from tests.audit_report.page import samples
from tests.audit_report.page.samples import at, log
from tests.console import hostile
from tests.console.browser import chromium, sideways_overflow, watched_page

NUMBERS = parts.LogNumbers([samples.name(1)])
REPORTS = (samples.empty, samples.clean, samples.eventful, samples.about_one_person)


def text_of(content):
    source = content if isinstance(content, str) else element("div", None, content).source
    source = re.sub(r"</(td|dt)>", " ", source)
    return " ".join(unescape(re.sub(r"<[^>]*>", "", source)).split())


def bars(report, kind):
    source = element("div", None, timeline.render(report, NUMBERS)).source.split('"legend"')[0]
    return re.findall(rf'<rect class="{kind}" x="([\d.]+)%" width="([\d.]+)%" y="15%"', source)


def test_each_section_shows_its_facts():
    report = samples.eventful()
    replay = report.governed.replay
    for content, expected in (
        (logs.render(report.logs, NUMBERS), "0.3.0 missing seen from 2026-12-01 03:00:00"),
        (governed.render(report.governed), "Epoch 2 observed In force from 2026-12-01 08:00:00"),
        (governed.render(report.governed), f"{samples.BOB}; 2 of 3 keys, 2 needed"),
        (decisions.render(report.decisions, replay, NUMBERS), "12,021 permitted7 of them let"),
        (stops.render(report.stops, NUMBERS), "record 6000 84 ms 2026-12-01 16:00:00"),
        (changes.render(report.changes, NUMBERS), "audit.retention: from 720h to not set"),
        (limits.render(report.not_proved, NUMBERS), "Applies to log 1."),
        (requirements.render(report.requirements, NUMBERS), "in part One halt took effect."),
        (subject.render(samples.about_one_person().subject), "14 requests do not say who asked"),
    ):
        assert expected in text_of(content)


@pytest.mark.parametrize("make", REPORTS)
def test_each_link_leads_to_a_place_on_the_page(make):
    page = render(make())
    targets = set(re.findall(r'href="([^"]*)"', page))
    assert targets
    assert targets <= {f"#{name}" for name in re.findall(r' id="([^"]*)"', page)}
    assert page == render(make())


@pytest.mark.parametrize("make", REPORTS)
def test_no_text_of_a_report_becomes_markup_or_hides_other_text(make):
    page = render(samples.with_text(make(), hostile.TEXT + "\ud800"))
    assert not re.search(r"<img|<svg data|</script|['\"]>&lt;/textarea", page)
    assert not re.search("[\x00-\x09\x0b-\x1f\x9b\u202e\u200b\u2028\ud800]", page)
    assert r"\u202etxt.exe" in page


def test_many_findings_of_one_kind_do_not_push_another_kind_off_the_first_page():
    report = samples.eventful()
    many = [
        Finding(kind="missing-log", level="fault", section=1, text=f"No. {n}.") for n in range(9)
    ]
    listed = replace(report.summary, findings=(*many, *report.summary.findings))
    first_page = text_of(summary.render(replace(report, summary=listed)))
    assert "Epoch 2 was only observed." in first_page
    assert "8 of 14 findings. Not shown here: 5 faults and 1 note." in first_page
    assert "No. 8." in text_of(summary.all_findings(listed))


def test_the_first_page_shows_no_note_in_place_of_a_warning_and_cuts_no_finding():
    texts = [f"{'Something happened. ' * 20}Point {n}." for n in range(summary.FINDINGS_MAX)]
    findings = [Finding(kind="policy-change", level="warning", section=2, text=t) for t in texts]
    findings.append(Finding(kind="prune", level="note", section=5, text="Only a note."))
    report = samples.clean()
    report = replace(report, summary=replace(report.summary, findings=tuple(findings)))
    first_page = text_of(summary.render(report))
    assert all(text in first_page for text in texts)
    assert "Only a note." not in first_page


def test_of_very_many_logs_the_missing_one_is_listed_and_drawn_and_the_others_are_counted():
    report = samples.with_logs(samples.clean(), *map(log, range(1001)), log(2000, "missing"))
    text = text_of(render(report))
    assert f"1 {samples.name(2000)}" in text
    assert "2 further entries are in report.json." in text
    assert "988 more complete" in text
    assert len(bars(report, "fault")) == 1


def test_the_time_line_draws_spans_at_their_times_and_cuts_them_at_the_period():
    report = samples.eventful()
    report = replace(report, summary=replace(report.summary, period=Period(at(10), at(20))))
    assert bars(report, "observed") == [("0", "10")]
    assert bars(report, "stop") == [("50", "10")]
    assert bars(report, "fault") == [("0", "100"), ("0", "100")]


def test_a_report_about_one_person_shows_the_replay_to_which_its_findings_point():
    page = render(samples.about_one_person())
    assert "requests of this person" in page
    assert "Do the decisions match the signed policy?" in page


def test_a_log_that_no_list_of_instances_knows_is_not_called_complete():
    assert logs.state(log(1))[0] == "complete"
    assert logs.state(replace(log(1), instance=None))[0] == "intact"


def test_a_time_that_is_no_date_does_not_prevent_the_page():
    damaged = replace(log(1), last=samples.logs.RecordPlace(9, 2**53 - 1))
    report = samples.with_logs(samples.clean(), damaged)
    report = replace(report, summary=replace(report.summary, period=Period()))
    assert words.time(2**53 - 1) in text_of(render(report))


@pytest.mark.campaign
@pytest.mark.slow
def test_in_a_browser_hostile_text_runs_nothing_and_fits_a_phone_and_paper(tmp_path):
    file = tmp_path / "report.html"
    with chromium() as browser, watched_page(browser) as page:
        for make in (samples.about_one_person, samples.eventful):
            file.write_text(render(samples.with_text(make(), hostile.TEXT)))
            page.goto(file.as_uri())
            # The security policy accepts the style sheet.
            expect(page.locator(".verdict")).to_have_css("background-color", "rgb(176, 31, 26)")
            for media, width in (("screen", 360), ("screen", 820), ("print", 680)):  # 680 px: A4
                page.emulate_media(media=media)
                page.set_viewport_size({"width": width, "height": 800})
                assert sideways_overflow(page) == [], (media, width)


def test_the_page_names_served_models_and_tools():
    report = samples.eventful()
    row = replace(report.decisions.models[0], served_model="big", requested_tool="wipe")
    report = answered(replace(report, decisions=replace(report.decisions, models=(row,))))
    text = text_of(render(report))
    for words_on_page in ("served as big", "tool wipe", "routes served “big”", "tools: “wipe”"):
        assert words_on_page in text
