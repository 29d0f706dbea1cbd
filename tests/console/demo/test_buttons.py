"""The demo page in a browser, with the real command behind it.

Each effect is also checked with requests of the test's own, at the sidecar and at the upstream.
"""

import http.client
import json
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from sidecar.deployment.local_fleet.fleet import run_command
from tests.console import hostile
from tests.console.browser import NARROW, sideways_overflow, watched_page
from tests.console.demo.launch import launched
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.campaign, pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]

WAIT_S = 60
CHAT = ("POST", "/v1/chat/completions")
MODELS = ("GET", "/v1/models")


@pytest.fixture(scope="module")
def demo(tmp_path_factory):
    with launched(tmp_path_factory.mktemp("demo")) as demo:
        yield demo


@pytest.fixture
def visitor(browser, demo):
    with watched_page(browser) as page:
        yield page
        page.goto("about:blank")
        permitted = f"request to another server: {demo.controls_url}/"
        page.problems[:] = [text for text in page.problems if not text.startswith(permitted)]


@pytest.fixture
def page(visitor, demo):
    """Return the page while tokens stream, and repair the fleet afterwards."""
    visitor.goto(demo.address)
    expect_streaming(visitor)
    yield visitor
    assert not hostile.injected(visitor)
    if any(control(demo, "GET", "/state")[1]["faults"].values()):
        control(demo, "POST", "/actions/repair")


def send(url, method, path, headers=None, body=None):
    connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=WAIT_S)
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response, response.read()
    finally:
        connection.close()


def control(demo, method, path, **changes):
    headers = {"Authorization": f"Bearer {demo.token}", **changes}
    headers = {name: value for name, value in headers.items() if value is not None}
    response, body = send(demo.controls_url, method, path, headers)
    return response, json.loads(body or "null")


def ask(demo, request=CHAT):
    """Return the reason of a denial or `permit`, after comparing it with what the upstream saw."""
    response, _ = send(demo.gate_url, *request, body="{}" if request == CHAT else None)
    has_arrived = response.headers["x-epochgate-decision-id"] in received(demo)
    assert has_arrived == (response.status == 200)
    return response.headers.get("x-epochgate-reason", "permit")


def received(demo):
    return (demo.folder / "upstream-seen.txt").read_text().split()


def status(demo):
    return json.loads(send(demo.status_url, "GET", "/v1/state")[1])


def paused(demo):
    """Return the role of each paused process."""
    pid, names = demo.process.pid, []
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        if "State:\tT" in Path(f"/proc/{child}/status").read_text():
            is_authority = "authority.yaml" in Path(f"/proc/{child}/cmdline").read_text()
            names.append("authority" if is_authority else "peer")
    return sorted(names)


def press(page, label):
    page.get_by_role("button", name=label).click()


def expect_streaming(page):
    expect(page.locator(".notice strong").last).to_have_text("The gate is open.")
    expect(page.locator(".streams")).to_contain_text("so far")


def last_step(page):
    return page.locator(".happened ol").first


def test_a_silent_authority_closes_the_gate_and_cuts_the_stream(page, demo):
    press(page, "Silence the authority")
    expect(page.locator(".speech .cut")).to_be_visible()
    assert (paused(demo), ask(demo)) == (["authority"], "EG102")
    expect(page.get_by_role("img", name="Authority: silent")).to_be_visible()
    expect(page.get_by_text("because the authority is silent")).to_be_visible()
    cut = last_step(page).get_by_text("after the last beat").inner_text()
    assert int(re.search(r"([\d,]+) ms after", cut)[1].replace(",", "")) > 3000
    press(page, "Resume the authority")
    expect_streaming(page)
    assert (paused(demo), ask(demo)) == ([], "permit")


def test_one_peer_of_three_is_no_quorum(page, demo):
    press(page, "Cut two of three peers")
    expect(page.get_by_text("The gate closed by itself.")).to_be_visible()
    assert (paused(demo), ask(demo)) == (["peer", "peer"], "EG102")
    assert "EG801" in status(demo)["causes"]
    expect(last_step(page)).to_contain_text("gets no beat from p1")
    press(page, "Reconnect the peers")
    expect_streaming(page)
    assert (paused(demo), ask(demo)) == ([], "permit")


def test_a_forged_epoch_is_noticed_and_ignored(page, demo):
    epoch = status(demo)["epoch"]
    press(page, "Forge an epoch")
    expect(last_step(page)).to_contain_text("on p3: Signature is not valid (EG601)")
    wait_until(lambda: "EG601" in status(demo)["causes"])
    assert status(demo)["epoch"] == epoch
    assert (ask(demo), ask(demo, ("DELETE", "/v1/models"))) == ("permit", "EG204")
    press(page, "Remove the forged epoch")
    wait_until(lambda: "EG601" not in status(demo)["causes"])


def test_a_new_policy_denies_the_old_route_and_links_to_the_evidence(page, demo):
    epoch = status(demo)["epoch"]["seq"]
    press(page, "Change the policy")
    denial = last_step(page).locator("li", has_text="GET /v1/models was denied")
    expect(denial).to_contain_text("EG204")
    assert (ask(demo, MODELS), ask(demo)) == ("EG204", "permit")
    assert status(demo)["epoch"]["seq"] == epoch + 1
    decision = denial.get_by_role("link", name="record").get_attribute("href").partition("=")[2]
    log = (demo.folder / "sidecar/audit/00000000.jsonl").read_text()
    assert f'"decision":"deny","decision_id":"{decision}"' in log
    denial.get_by_role("link", name="proof").click()
    expect(page).to_have_url(f"{demo.console_url}/proof?decision={decision}")
    page.reload()  # the token outlasts this, too
    page.get_by_role("link", name="Demo", exact=True).click()
    press(page, "Restore the policy")
    wait_until(lambda: ask(demo, MODELS) == "permit")


def test_a_halt_cuts_the_stream_and_needs_two_keys_to_clear(page, demo):
    press(page, "Halt")
    expect(page.locator(".streams")).to_contain_text(re.compile(r"cut after \d+ tokens? .*EG901"))
    expect(last_step(page)).to_contain_text("after the halt was signed")
    assert ask(demo) == "EG901"
    press(page, "Clear the halt")
    expect_streaming(page)
    expect(last_step(page)).to_contain_text("One resume key was refused")
    assert (ask(demo), status(demo)["halts"]) == ("permit", [])


def test_a_killed_sidecar_has_recorded_all_and_the_demo_goes_on(page, demo):
    page.get_by_role("button", name="Kill the sidecar").dblclick(delay=250)
    expect(last_step(page)).to_contain_text("requests that reached the upstream have a record")
    expect(last_step(page)).to_contain_text(f"All {len(received(demo)):,} requests")
    expect(page.locator(".speech .cut")).to_be_visible()
    with pytest.raises(ConnectionRefusedError):
        ask(demo)
    assert not demo.process.has_ended
    press(page, "Start the sidecar")
    expect_streaming(page)
    assert ask(demo) == "permit"


def test_one_button_repairs_all_faults_also_if_each_was_caused_twice(page, demo):
    epoch = status(demo)["epoch"]["seq"]
    halt = ("halt", "--config", "authority.yaml", "--key", "trust/keys/halt-1.key")
    assert run_command(demo.folder, *halt, "--reason", hostile.HEADER).status == 0
    with ThreadPoolExecutor() as pool:
        for names in (["forge", "restrict", "halt"], ["kill", "silence", "cut"]):
            list(pool.map(lambda name: control(demo, "POST", f"/actions/{name}"), names * 2))
    expect(page.locator("button[data-undo]")).to_have_count(6)
    page.set_viewport_size(NARROW)
    assert sideways_overflow(page) == []
    press(page, "Repair everything")
    expect(page.locator("button[data-undo]")).to_have_count(0)
    expect_streaming(page)
    wait_until(lambda: ask(demo, MODELS) == "permit")
    wait_until(lambda: status(demo)["causes"] == [])
    assert (paused(demo), status(demo)["epoch"]["seq"]) == ([], epoch + 2)


def test_the_page_needs_the_token_and_keeps_it_out_of_the_address(visitor, demo):
    visitor.goto(f"{demo.console_url}/demo")
    expect(visitor.get_by_text("The buttons need the token")).to_be_visible()
    expect(visitor.get_by_text("epochgate demo --stay")).to_be_visible()
    visitor.goto(f"{demo.console_url}/demo#token=0123")
    expect(visitor.get_by_text("The token does not fit")).to_be_visible()
    visitor.goto(demo.address)
    expect_streaming(visitor)
    assert visitor.url == f"{demo.console_url}/demo"


def test_without_an_answer_the_page_does_not_call_the_gate_open(page, demo):
    page.route(f"{demo.controls_url}/**", lambda route: route.abort())
    expect(page.get_by_text("The demo does not answer.")).to_be_visible()
    expect(page.get_by_text("The gate is open.")).to_have_count(0)
    expect(page.get_by_role("button", name="Halt")).to_be_disabled()
    expect(page.locator("[data-stale] .lease")).to_be_visible()
    page.unroute_all()
    expect_streaming(page)


def test_a_console_without_a_demo_says_how_to_start_one(visitor, demo):
    event = 'event: sources\ndata: {"domain": "prod", "heard_ms": null, "demo_url": null}\n\n'
    visitor.route(
        "**/api/events*", lambda route: route.fulfill(body=event, content_type="text/event-stream")
    )
    visitor.goto(demo.address)
    expect(visitor.get_by_text("No demo runs behind this console.")).to_be_visible()
    expect(visitor.get_by_text("epochgate demo --stay")).to_be_visible()
    assert visitor.problems == []


def test_the_other_pages_have_a_family_and_a_witness_to_show(page, demo):
    press(page, "Call agents")
    root = page.get_by_role("link", name="which agent").get_attribute("href").partition("=")[2]
    family = run_command(demo.folder, "audit", "lineage", root, "sidecar/audit").out
    assert len(set(re.findall(r"\b[0-9a-f]{16}-\d+", family))) == 7
    assert "EG207" in family
    assert (demo.folder / "trust/keys/witness-1.key").is_file()


@pytest.mark.parametrize(
    ("method", "headers", "expected"),
    [
        ("POST", {"Authorization": None}, 401),
        ("POST", {"Authorization": "Bearer "}, 401),
        ("POST", {"Authorization": "Bearer " + "0" * 32}, 401),
        ("POST", {"Authorization": "Bearer \xff"}, 401),
        ("POST", {"Origin": "http://other.example"}, 403),
        ("POST", {"Origin": "http://127.0.0.1:1"}, 403),
        ("POST", {"Origin": "null"}, 403),
        ("POST", {"Host": "other.example"}, 421),
        ("OPTIONS", {"Origin": "http://other.example"}, 403),
        ("OPTIONS", {}, 204),
        ("GET", {}, 405),
        ("GET", {"X-HTTP-Method-Override": "POST"}, 405),
        ("PUT", {}, 405),
    ],
)
def test_a_refused_request_changes_nothing(demo, method, headers, expected):
    response, _ = control(demo, method, "/actions/silence", **headers)
    assert response.status == expected
    assert "Access-Control-Allow-Origin" not in response.headers
    assert paused(demo) == []


def test_the_state_needs_the_token_too_and_unknown_actions_are_named(demo):
    assert control(demo, "GET", "/state", Authorization=None)[0].status == 401
    response, body = control(demo, "POST", "/actions/explode")
    assert (response.status, "silence" in body["error"]) == (404, True)


def test_the_controls_listen_on_loopback_and_only_the_output_has_the_token(demo):
    port = urlsplit(demo.controls_url).port
    sockets = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    listening = [row[1] for row in sockets if row[3] == "0A" and row[1].endswith(f":{port:04X}")]
    assert listening == [f"{socket.htonl(0x7F000001):08X}:{port:04X}"]
    files = [file for file in demo.folder.iterdir() if file.is_file()]
    assert [file.name for file in files if demo.token.encode() in file.read_bytes()] == ["demo.log"]
    assert send(demo.console_url, "POST", "/actions/halt")[0].status in (404, 405)


def test_only_the_demo_starts_the_controls():
    command = [sys.executable, "-m", "sidecar.deployment.demo.controls"]
    done = subprocess.run(command, input="", capture_output=True, text=True, check=False)
    assert (done.returncode, "epochgate demo --stay" in done.stderr) == (1, True)
