"""The health page in a browser, against a real fleet."""

import base64
import json
import re
from urllib.parse import urlencode

import pytest
from playwright.sync_api import expect

from sidecar.deployment.local_fleet.configuration import Timing
from tests.console import hostile
from tests.console.browser import NARROW, sideways_overflow
from tests.console.reports import Reports

pytestmark = [pytest.mark.campaign, pytest.mark.short_lease]

ALL_SERVE = "2 of 2 sidecars serve."


@pytest.fixture(scope="module")
def fleet_options():
    # Long enough for a busy machine, but short enough to wait for the end of a lease once.
    timing = Timing(ttl=5000, skew=500, interval=400, publish=200, poll=200, timeout=1000)
    return {"timing": timing}


def visit(page, fleet, query=""):
    page.goto(f"{fleet.url}/health{query}")
    page.wait_for_selector("[data-ready]")
    return page.locator(".verdict")


def part(page, title):
    return page.locator(".part", has=page.get_by_role("heading", name=title, exact=True))


def rows(fleet):
    value = fleet.api("health")
    return {row[0]: dict(zip(value["columns"], row, strict=True)) for row in value["instances"]}


def test_beat_and_reports_are_verified_and_changed_ones_are_not(page, fleet):
    name = fleet.instance()
    expect(visit(page, fleet, f"?instance={name}")).to_have_text(ALL_SERVE)
    signed = part(page, "Its signed report")
    expect(signed).to_contain_text(re.compile("verified here.*running"))
    expect(part(page, "Authorities")).to_contain_text(re.compile("covers 2 reports verified here"))
    expect(page.locator(".head")).to_contain_text("reported by this server")
    page.get_by_role("button", name="Verify all reports").click()
    expect(part(page, "Sidecars")).to_contain_text('2 signed reports, of which 2 said "running"')

    detail = fleet.api("health/instance", name=name)
    other = fleet.api("health/instance", name=fleet.instance(1))["report"]
    for report in (other, damaged(detail["report"])):
        page.route("**/api/health/instance?*", answer({**detail, "report": report}))
        expect(signed).to_contain_text("another sidecar" if report == other else "has not signed")
        expect(signed.locator(".mark")).to_have_text("does not verify")


def answer(value):
    return lambda route: route.fulfill(json=value)


def damaged(report):
    envelope = json.loads(base64.b64decode(report))
    payload = base64.b64decode(envelope["payload"]).replace(b'"running"', b'"halted"')
    envelope["payload"] = base64.b64encode(payload).decode()
    return base64.b64encode(json.dumps(envelope, separators=(",", ":")).encode()).decode()


def test_a_halt_shows_with_its_reason_as_text(page, fleet):
    verdict = visit(page, fleet)
    with fleet.halted(hostile.TEXT, "service:search"):
        expect(page.locator("#page .notice")).to_contain_text("A halt stops service search.")
        expect(page.locator("#page .notice")).to_contain_text(hostile.MARKUP)
        expect(verdict).to_have_text("1 of 2 sidecars serves. 1 is closed.")
        expect(page.locator(".members .badge[data-is='halted']")).to_have_count(1)
        expect(part(page, "Causes")).to_contain_text("epochgate explain EG902")
        assert fleet.api("summary") == {"total": 2, "serving": 1, "closed": 1, "halts": 1}
        page.set_viewport_size(NARROW)
        assert not sideways_overflow(page)
    expect(verdict).to_have_text(ALL_SERVE)


def test_hostile_reports_stay_text_and_the_states_equal_those_of_the_command(page, fleet):
    reports = Reports(fleet, 3, hostile.NAMES, period_s=0.3, silent_after_ms=3000)
    odd, held, skewed = reports.instances
    odd.changes |= {"build": hostile.TEXT, "state": "constructor", "reasons": ("EG999",)}
    held.close("EG702")
    skewed.changes["counters"] = {"clock-wrong": 1, "clock-ahead-ms": 9000, "wrong-clock.a": 1}
    with reports.publishing():
        verdict = visit(page, fleet, f"?instance={odd.name}")
        expect(verdict).to_have_text("3 of 5 sidecars serve. 2 are closed.")
        expect(part(page, "Its signed report")).to_contain_text(hostile.CONTROLS_SHOWN)
        expect(part(page, "Warnings")).to_contain_text(f"The clock of {skewed.name} is 9.0 s ahead")
        page.set_viewport_size(NARROW)
        assert not sideways_overflow(page)

        def agree():
            command = ("status", "--fleet", "--config", "authority.yaml", "-o", "json")
            listed = json.loads(fleet.command(*command))["instances"]
            shown = {name: (row["state"], row["reasons"]) for name, row in rows(fleet).items()}
            return shown == {one["instance"]: (one["state"], one["reasons"]) for one in listed}

        fleet.wait_until(agree, "the states of `status --fleet`")
    visit(page, fleet, "?" + urlencode({"instance": hostile.TEXT, "service": hostile.TEXT}))
    expect(page.locator("#card")).to_contain_text("The peers have no report of this sidecar.")
    assert not sideways_overflow(page)


def test_a_lost_peer_shows_from_each_side_and_lost_sources_grey_the_page(page, fleet):
    verdict = visit(page, fleet)
    peers = part(page, "Peers").locator("tbody tr")
    with fleet.peers_lost(2):
        expect(peers.last).to_contain_text(re.compile("not known.*fails for 2"))
        expect(peers.last).not_to_contain_text("answers in")
        expect(peers.first).to_contain_text(re.compile("answers in.*no failure reported"))
        notice = page.locator("#page .notice")
        expect(notice).to_contain_text(re.compile("No sidecar serves.*Peer p3 fails for all"))
        expect(page.locator("#page[data-stale]")).to_be_visible()
        expect(verdict).to_contain_text(re.compile("^At .*, 0 of 2 sidecars served."))
    expect(verdict).to_have_text(re.compile(r"^2 of \d sidecars serve."))


def test_a_killed_sidecar_is_not_known_and_hidden_reasons_are_not_sent(page, fleet):
    name = fleet.instance(1)
    fleet.start_console(hide=["reasons"])
    visit(page, fleet, f"?instance={name}")
    expect(page.locator("#card .badge")).to_have_text("running")
    fleet.sidecars[1].end()
    expect(page.locator("#card .badge")).to_have_text("silent")
    expect(page.locator("#card")).to_contain_text("epochgate explain silent-sidecar")
    expect(page.locator("#card .eight [data-is='?']")).to_have_count(8)
    assert (rows(fleet)[name]["kind"], rows(fleet)[name]["lease_left_ms"]) == ("unknown", None)
    fleet.halt("a secret", "route:model")
    value = fleet.wait_until(lambda: (value := fleet.api("health"))["halts"] and value)
    assert value["halts"][0]["reason"] == "(hidden)"
    assert "secret" not in json.dumps(value)


@pytest.mark.parametrize(
    ("path", "query", "status"),
    [("instance", {}, 400), ("instance", {"name": "x"}, 404), ("reason", {"code": "x"}, 404)],
)
def test_a_wrong_parameter_is_refused(fleet, path, query, status):
    assert fleet.try_api(f"health/{path}", **query)[0] == status
