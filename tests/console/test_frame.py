"""What all pages share, in a real browser in front of a real fleet: main.js and lib/."""

import json
import re
import zipfile
from datetime import UTC, datetime

import pytest
from playwright.sync_api import expect

from sidecar.deployment.local_fleet.processes import free_ports
from tests.console import hostile
from tests.console.browser import PAGES, sideways_overflow, visit, wait_until_drawn, watched_page
from tests.console.fleet import SHORT_LEASES
from tests.console.screenshots import resize

pytestmark = [pytest.mark.campaign, pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]

TITLES = {
    "governance": "Governance", "health": "Health",
    "lineage": "Lineage", "proof": "Proof",
    "demo": "Demo",
}  # fmt: skip
# The colours of the marks of state in a page, without those that are grey.
COLOURS = """() => [...document.querySelectorAll("#page :is(.badge, .mark, .cell), #page .icon")]
  .flatMap((e) => ["color", "backgroundColor", "fill"].map((name) => getComputedStyle(e)[name]))
  .filter((colour) => {
    const [red, green, blue, alpha] = colour.match(/[\\d.]+/g)?.map(Number) ?? [0, 0, 0];
    return alpha !== 0 && Math.max(red, green, blue) - Math.min(red, green, blue) > 32;
  })"""


@pytest.fixture(scope="module")
def fleet_options():
    return {"timing": SHORT_LEASES}


@pytest.fixture(scope="module")
def urls(fleet):
    """Return the URL of each page at which it shows hostile text."""
    fleet.clear(fleet.halt(hostile.TEXT, by=hostile.HEADER), hostile.TEXT)
    fleet.wait_until_serving()
    headers = {"x-request-id": hostile.HEADER}
    child = fleet.request(0, hostile.RECORDED_PATH, parent=fleet.request(), headers=headers)
    fleet.wait_for_checkpoint(child)
    queries = dict.fromkeys(("lineage", "proof"), f"?decision={child.id}")
    return {name: f"{fleet.url}/{name}{queries.get(name, '')}" for name in PAGES}


@pytest.fixture(scope="module")
def script_page(browser, fleet):
    with watched_page(browser) as page:
        visit(page, f"{fleet.url}/proof")
        yield page


@pytest.fixture
def run(script_page):
    """Return a function that runs a script with the exports of lib/ and an empty element `box`."""

    def run(script, value=None):
        return script_page.evaluate(
            f"""async (value) => {{
              const {{ h, render }} = await import("./static/lib/dom.js");
              const format = await import("./static/lib/format.js");
              document.getElementById("box")?.remove();
              const box = document.body.appendChild(h("div", {{ id: "box" }}));
              {script}
            }}""",
            value,
        )

    return run


def shows(page, name):
    expect(page).to_have_title(f"{TITLES[name]} - Epochgate")
    expect(page.locator("nav [aria-current=page]")).to_have_attribute("href", name)
    expect(page.locator("#page")).to_have_attribute("data-page", name)
    wait_until_drawn(page)


def follow(page, name):
    page.locator(f".top nav a[href={name}]").click()
    shows(page, name)


@pytest.mark.parametrize("name", PAGES)
def test_a_shared_address_opens_its_page_which_fits_each_window(page, urls, name):
    page.goto(urls[name])
    shows(page, name)
    expect(page.locator("#domain")).to_have_text("prod")
    expect(page.locator("#page h1")).to_have_count(1)
    for width in (360, 768, 3840):
        resize(page, {"width": width, "height": 800})
        assert sideways_overflow(page) == [], f"at {width} px"


def test_links_and_the_back_button_change_the_page_without_loading_the_document(page, fleet, urls):
    page.goto(fleet.url)
    shows(page, "health")
    visit(page, urls["lineage"])
    page.evaluate("window.isSameDocument = true")
    for name in ("proof", "governance", "governance"):
        follow(page, name)
    expect(page.locator("main")).not_to_contain_text(urls["lineage"].rpartition("=")[2])
    page.go_back()
    shows(page, "proof")
    page.go_back()
    shows(page, "lineage")
    assert page.url == urls["lineage"]
    expect(page.locator("main")).to_contain_text(hostile.RECORDED_PATH)
    page.go_forward()
    shows(page, "proof")
    assert page.evaluate("window.isSameDocument")


def test_theme_and_zone_follow_the_system_until_the_visitor_chooses(page, urls):
    def is_dark():
        colour = page.evaluate("getComputedStyle(document.body).color")
        return int(re.search(r"\d+", colour)[0]) > 128

    page.emulate_media(color_scheme="dark")
    visit(page, urls["lineage"])
    assert is_dark()
    time = page.locator("time[data-ms]").first
    at = datetime.fromtimestamp(int(time.get_attribute("data-ms")) // 1000, UTC)
    expect(time).to_have_text(re.compile(rf"(?!{at:%H})\d\d:{at:%M:%S}.* \({at:%H:%M} UTC\)"))
    page.locator("#theme").click()
    page.locator("#zone").click()
    for _ in ("at once", "after a reload"):
        expect(time).to_have_text(re.compile(rf"{at:%H:%M:%S}\S* UTC$"))
        expect(page.locator("#zone")).to_have_attribute("aria-pressed", "true")
        assert not is_dark()
        page.reload()


def test_the_keyboard_reaches_the_bar_in_reading_order_and_can_skip_it(page, fleet):
    def press(key):
        page.keyboard.press(key)
        return page.evaluate("document.activeElement.id || document.activeElement.textContent")

    visit(page, f"{fleet.url}/lineage")
    order = [press("Tab").split()[0] for _ in range(11)]
    links = ["Governance", "Health", "Lineage", "Proof", "Report", "Demo"]
    assert order == ["Skip", "Epochgate", *links, "fleet", "zone", "theme"]
    page.locator(".skip").focus()
    expect(page.locator(".skip")).to_be_in_viewport()
    assert press("Enter") == "main"
    press("Tab")
    expect(page.locator("main :focus")).to_have_count(1)
    page.locator(".top nav a[href=proof]").focus()
    assert press("Enter") == "main"


def test_a_visitor_downloads_the_report_of_this_fleet(page, fleet, urls):
    """It is here, and not in report/, so that it needs no fleet of its own."""
    visit(page, urls["health"])
    page.get_by_role("link", name="Report").click()
    page.get_by_label("From").first.fill("yesterday")
    page.get_by_role("button", name="Make the report").click()
    expect(page.locator("#page").get_by_role("alert")).to_contain_text("must be like")
    resize(page, {"width": 360, "height": 800})
    assert sideways_overflow(page) == []
    page.get_by_label("From").first.fill("1h")
    page.keyboard.press("Enter")
    with page.expect_download() as download:
        page.get_by_role("link", name="Download the report").click()
    with zipfile.ZipFile(download.value.path()) as archive:
        (folder,) = zipfile.Path(archive).iterdir()
        report = json.loads((folder / "report.json").read_bytes())
        assert "Questions and answers" in (folder / "report.html").read_text("utf-8")
    assert len(report["logs"]["logs"]) == len(fleet.sidecars)
    assert report["governed"]["epochs"][0]["source"] == "governance log"


def says_that_it_lost_its_sources(page):
    notice = page.locator("#lost strong")
    expect(notice).to_contain_text("lost its sources")
    expect(page.locator("#fleet")).to_have_text("not known")
    assert notice.evaluate("(element) => parseFloat(getComputedStyle(element).fontSize)") >= 24
    assert page.evaluate(COLOURS) == []


def recovers(page):
    expect(page.locator("#lost")).to_be_hidden()
    expect(page.locator("#fleet")).to_have_text("all serve")
    expect(page.locator("#page")).not_to_have_attribute("data-stale", "")
    assert page.evaluate(COLOURS)


def test_without_a_quorum_of_peers_the_live_pages_turn_grey_until_it_returns(page, fleet):
    visit(page, f"{fleet.url}/health")
    recovers(page)
    with fleet.peers_lost():
        says_that_it_lost_its_sources(page)
        expect(page.locator("#alert")).to_contain_text("lost its sources")
        follow(page, "governance")
        says_that_it_lost_its_sources(page)
        follow(page, "proof")
        expect(page.locator("#lost")).to_be_hidden()
    follow(page, "health")
    recovers(page)


def test_a_page_whose_server_was_killed_turns_grey_until_it_runs_again(page, fleet):
    visit(page, f"{fleet.url}/governance")
    recovers(page)
    fleet.console.end()
    try:
        says_that_it_lost_its_sources(page)
        expect(page.locator("#page")).to_contain_text(re.compile("epoch", re.IGNORECASE))
    finally:
        fleet.start_console()
    recovers(page)


def test_a_stream_that_stays_silent_without_ending_is_opened_again(page, fleet):
    """That happens when a laptop changes its network."""
    held = []
    page.route("**/api/events*", lambda route: held.append(route), times=1)  # noqa: PLW0108
    page.goto(f"{fleet.url}/demo")
    expect(page.locator("#domain")).to_have_text("prod")
    assert held


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("[text(1), field()]", "[text(2), field()]"),
        ("[false, field()]", "[text(1), field()]"),
        ("[text(1), field()]", "[null, field()]"),
        ("[row(2), field(3)]", "[row(1), row(2), field(3)]"),
        ("[row(1), row(2), field(3), row(4)]", "[row(2), field(3), text(5)]"),
        ("[row(1), field(2), row(3)]", "[row(3), field(2), row(1)]"),
        ("[field(1), row(2), row(3)]", "[row(2), row(3), field(1)]"),
        ("[row(1), row(2), field(3)]", "[field(3), row(1), row(2)]"),
    ],
)
def test_render_keeps_focus_and_typed_text_while_the_neighbours_change(run, before, after):
    state = run(f"""
      const text = (n) => h("p", null, n), row = (n) => h("div", {{ "data-key": n }}, n);
      const field = (n) => h("div", {{ "data-key": n }}, h("input", {{ value: "old" }}));
      render(box, {before});
      const input = box.querySelector("input");
      input.focus();
      input.value = "typed";
      input.setSelectionRange(1, 3);
      render(box, {after});
      const isRight = box.isEqualNode(h("div", {{ id: "box" }}, {after}));
      return [document.activeElement === input, input.value, input.selectionEnd, isRight];
    """)
    assert state == [True, "typed", 3, True]


def test_render_replaces_attributes_and_handlers_but_leaves_details_open(run):
    state = run("""
      const calls = [];
      const draw = (attributes) => render(box, h("details", attributes, h("summary", null, "s")));
      draw({ title: "a", style: { "--at": 1 }, onclick: () => calls.push("old") });
      const details = box.firstChild;
      details.open = true;
      draw({ style: { "--at": 2 }, onclick: () => calls.push("new") });
      details.click();
      const at = details.style.getPropertyValue("--at");
      draw(null);
      details.click();
      return [calls, at, details.getAttributeNames()];
    """)
    assert state == [["new"], "2", ["open"]]


def test_hostile_text_stays_text_and_its_control_characters_become_visible(run):
    script = """
      render(box, h("p", { title: value }, value));
      return [box.querySelectorAll("*").length, box.textContent, box.firstChild.title];
    """
    elements, text, title = run(script, hostile.TEXT)
    assert (elements, title) == (1, text)
    assert hostile.MARKUP in text
    assert hostile.CONTROLS_SHOWN in text


def test_durations_and_shell_words_are_written_as_people_and_shells_read_them(run):
    durations = run("return value.map(format.duration)", [-5, 340, 3440, 41_900, 720_000, 3e9])
    assert durations == ["0 ms", "340 ms", "3.4 s", "41 s", "12 min", "34 days"]
    words = run("return value.map(format.shellWord)", ["chat-1", "", "a b", "it's $(id)", "a\n"])
    assert words == ["chat-1", "''", "'a b'", r"'it'\''s $(id)'", "'a\n'"]


def test_the_watched_page_notices_each_kind_of_misbehaviour(browser, fleet):
    """Otherwise, all tests with hostile text would pass whatever a page does."""
    (port,) = free_ports(1)
    script = f"""
      setTimeout(() => {{ throw new Error("planted"); }});
      document.body.appendChild(document.createElement("p")).dataset.injected = "";
      document.body.setAttribute("style", "color: red");
      fetch("http://127.0.0.1:{port}/").catch(() => alert("planted"));
    """
    for bypass_csp, expected in (
        (False, ("script error", "injected", "style-src-attr refuses", "connect-src refuses")),
        (True, ("request to another server", "dialog")),
    ):
        with (
            pytest.raises(AssertionError) as caught,
            watched_page(browser, bypass_csp=bypass_csp) as page,
        ):
            page.goto(f"{fleet.url}/proof")
            with page.expect_event("dialog"):
                page.evaluate(f"() => {{ {script} }}")
            resize(page, page.viewport_size)
        assert [word for word in expected if word not in str(caught.value)] == []
