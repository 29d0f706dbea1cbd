"""Each page says what weakens a control, in a real browser in front of a real fleet."""

import re

import pytest
from playwright.sync_api import expect

from sidecar.audit.subjects import digest
from tests.console.browser import NARROW, PAGES, sideways_overflow, visit
from tests.console.fleet import DENIED, POLICY, SHARED_KEY

pytestmark = [pytest.mark.campaign, pytest.mark.redis, pytest.mark.slow]

OBSERVED = "The policy is only observed"


def issue(fleet, *options):
    number = fleet.issue(POLICY, *options)
    fleet.wait_until(lambda: all(fleet.newest_report(n).epoch.seq == number for n in (0, 1)))
    fleet.wait_until_serving()
    return number


def test_a_fleet_in_which_nothing_is_wrong_has_no_line_also_after_a_restart(page, fleet):
    visit(page, f"{fleet.url}/health?instance={fleet.instance()}")
    expect(page.locator("#fleet [data-is=running]")).to_be_visible()
    fleet.sidecars[0].end()
    fleet.sidecars[0].start()
    fleet.sidecars[0].wait_until_listening()
    expect(page.locator("#card")).to_contain_text(re.compile(r"running\s*as the console has seen"))
    expect(page.locator("#card .eight li").nth(1)).to_have_text("Policyholds")
    expect(page.locator("#controls")).to_be_hidden()


def test_after_a_dozen_ordinary_epochs_the_title_is_the_first_thing_on_the_page(page, fleet):
    (fleet.folder / "earlier.yaml").write_text(POLICY)
    rule = "    - {{name: more-{0}, action: permit, methods: [POST], paths: [/v1/more-{0}]}}\n"
    rollout = POLICY + rule.format("new") + "  rollout: {percent: 10, otherwise: earlier.yaml}\n"
    policies = [rollout, POLICY]
    policies += [POLICY + "".join(map(rule.format, range(count))) for count in range(10)]
    *_, last = (fleet.issue(policy) for policy in policies)
    fleet.wait_until(lambda: f"Epoch {last} " in str(fleet.api("controls")["permits"]))
    visit(page, f"{fleet.url}/health")
    expect(page.locator("main > :visible").first.locator("> :first-child > h1")).to_have_text(
        "Health"
    )
    expect(page.locator(".top #weaker")).to_be_hidden()
    visit(page, f"{fleet.url}/governance")
    expect(page.locator(".story li").first).to_contain_text("by the new rule more-8")
    issue(fleet)


def test_the_search_takes_the_line_of_audit_digest_and_explains_an_empty_result(page, fleet):
    fleet.request(headers={"x-user": "alice"})
    for text, headline, detail in (
        (digest.make(SHARED_KEY, "subject", "alice"), "1 decision matches.", "subject"),
        (digest.make(SHARED_KEY, "subject", "bob"), "No decision matches.", "as: subject"),
        (digest.make(bytes(32), "subject", "alice"), "Cannot tell", "another digest key"),
        ("alice", "No decision matches.", "understood as: route alice"),
    ):
        visit(page, f"{fleet.url}/lineage?q={text}")
        expect(page.locator(".verdict")).to_contain_text(headline)
        expect(page.locator("#page")).to_contain_text(detail)
    expect(page.get_by_label("Searched logs")).to_contain_text(str(fleet.log_folder()))


def test_observe_mode_is_on_each_page_and_each_page_fits_a_phone(page, fleet):
    page.set_viewport_size(NARROW)
    number = issue(fleet, "--enforcement=observe")
    observed = fleet.request(path=DENIED)
    fleet.wait_for_checkpoint(observed)
    queries = dict.fromkeys(("lineage", "proof"), f"?decision={observed.id}")
    for name in (*PAGES, "report"):
        visit(page, f"{fleet.url}/{name}{queries.get(name, '')}")
        expect(page.locator("#domain")).to_have_text("prod")
        expect(page.locator(".top #weaker")).to_have_text("observe mode")
        expect(page.locator("#controls")).to_contain_text(OBSERVED)
        if name in ("health", "governance"):
            expect(page.locator(".verdict")).to_contain_text(OBSERVED)
        if name == "health":
            expect(page.locator(".eight li").nth(1)).to_have_text("Policyonly observed in 2")
        if name == "lineage":
            expect(page.locator(".family .icon.soon")).to_have_count(1)
        expect(page.locator(".badge[data-is=running], .icon.permit")).to_have_count(0)
        assert sideways_overflow(page) == [], name

    issue(fleet, "--enforcement=enforce")
    with fleet.halted("a" * 200):
        visit(page, f"{fleet.url}/governance?epoch={number}")
        assert sideways_overflow(page) == []
    expect(page.locator("#controls")).to_be_hidden()
    page.get_by_role("link", name="History").click()
    marked = page.locator(".story li", has_text="observe mode")
    expect(marked).to_contain_text(f"Epoch {number}")
    expect(page.locator("#history h2")).to_be_in_viewport()


def test_a_shorter_retention_is_shown_and_without_logs_the_console_cannot_tell(page, fleet):
    sidecar = fleet.sidecars[0]
    sidecar.end()
    sidecar.spec["audit"] |= {"retention": "1h", "requestedModel": False}
    sidecar.configure()
    sidecar.start()
    visit(page, f"{fleet.url}/proof")
    expect(page.locator("#controls [data-is=weaker]")).to_contain_text("audit.retention")
    expect(page.locator("#controls [data-is=weaker]")).to_contain_text("audit.requestedModel")
    fleet.start_console(logs=[])
    visit(page, f"{fleet.url}/health")
    expect(page.locator("#controls")).to_be_hidden()
    expect(page.locator(".head + #doubts")).to_have_text(re.compile(r"^\d questions? about"))
    doubt = page.get_by_text(re.compile("Cannot tell.*no audit logs"))
    expect(doubt).to_be_hidden()
    page.locator("#doubts summary").click()
    expect(doubt).to_be_visible()


def test_a_lower_threshold_gets_the_banner(page, fleet):
    config = ("--config", "authority.yaml")
    roots = ("--key", "trust/keys/root-1.key", "--key", "trust/keys/root-2.key")
    fleet.command("trust", "set-threshold", "--role", "epoch", "1", *config, "--out", "draft.json")
    fleet.command("trust", "sign", "draft.json", *config, *roots)
    fleet.command("trust", "publish", "draft.json", *config)
    visit(page, f"{fleet.url}/health")
    expect(page.locator("#controls")).to_contain_text("needs 1 epoch key instead of 2")
