"""The health page with the signed reports of thousands of instances."""

import pytest
from playwright.sync_api import expect

from tests.console.health.test_part import part, visit
from tests.console.reports import Reports

pytestmark = pytest.mark.campaign


@pytest.fixture(scope="module")
def fleet_options():
    return {"services": ("search",)}


def many(fleet, count, *services):
    return Reports(fleet, count, *services, period_s=15, silent_after_ms=60_000)


def test_two_clicks_lead_from_one_red_square_among_1000_to_the_command(page, fleet):
    reports = many(fleet, 999)
    sick = reports.instances[400]
    sick.close("EG205")
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    with reports.publishing():
        expect(visit(page, fleet)).to_have_text("999 of 1,000 sidecars serve. 1 is closed.")
        expect(page.locator(".field a[data-is]")).to_have_count(1000)
        page.locator(".field [data-is='closed']").click()
        card = page.locator("#card")
        expect(card).to_be_focused()
        expect(card).to_contain_text(sick.name)
        expect(card).to_contain_text("Requirement of the epoch is not met (EG205)")
        expect(card).to_contain_text("set parent.keyFile")
        expect(card.locator(".eight [data-is='-']").last).to_have_text("PolicyEG205")
        card.get_by_role("button", name="Copy", exact=True).last.click()
        assert page.evaluate("navigator.clipboard.readText()") == "epochgate explain EG205"

        for number, instance in enumerate(reports.instances[:50]):
            instance.close("EG702" if number < 45 else "EG205")
        reports.publish(reports.instances[:50])
        expect(part(page, "Causes").locator("summary")).to_have_text([
            "Audit log cannot be written (EG702) in 45 sidecars",
            "Requirement of the epoch is not met (EG205) in 6 sidecars",
        ])  # fmt: skip
        expect(page.locator(".field [data-is='closed']")).to_have_count(51)
        page.get_by_role("link", name="table", exact=True).click()
        expect(page.locator(".members .badge[data-is='contained']")).to_have_count(40)
        page.get_by_role("link", name="Next").click()
        expect(page.locator(".members .badge[data-is='contained']")).to_have_count(11)


def test_3000_instances_of_500_services_are_listed_by_service_with_the_worst_first(page, fleet):
    fleet.start_console()  # which forgets the instances of the test before
    reports = many(fleet, 2999, [f"service-{number}" for number in range(500)])
    reports.instances[321].close()
    with reports.publishing():
        expect(visit(page, fleet)).to_have_text("2,999 of 3,000 sidecars serve. 1 is closed.")
        first = page.locator(".members tbody tr").first
        expect(first).to_have_text("service-3215 serving, 1 closedEG205")
        first.get_by_role("link").click()
        expect(part(page, "6 of 3,000 sidecars").locator("tbody tr")).to_have_count(6)
        expect(first).to_contain_text(reports.instances[321].name)
