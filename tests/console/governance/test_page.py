"""The page Governance in a browser, against a real fleet.

The tests share the fleet, so each one issues the epochs that it needs.
"""

import base64
import json
import re
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from sidecar.console.governance import part
from sidecar.core import canonical, envelope
from sidecar.core.objects import epoch as epochs
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.fleet import EPOCH_KEYS
from sidecar.runtime.host.signer import sign
from tests.console import hostile
from tests.console.browser import NARROW, sideways_overflow
from tests.console.fleet import DOMAIN, POLICY, SHORT_LEASES
from tests.support import builders

pytestmark = [pytest.mark.campaign, pytest.mark.short_lease]

VERIFIED, REPORTED = "verified here", "reported by this server"
MODELS = "    - {name: models, action: permit, methods: [GET], paths: [/v1/models]}\n"
PATH = "/v1/'&amp;onerror=alert(4)%3Cimg" + hostile.LONG_WORD  # a policy cannot have < or "
CONFIG = ("--config", "authority.yaml")


@pytest.fixture(scope="module")
def fleet_options():
    return {"services": (), "timing": SHORT_LEASES}


def visit(page, fleet, query=""):
    page.goto(f"{fleet.url}/governance{query}")
    page.wait_for_selector("#page[data-ready]")


def box(page, title):
    return page.locator(".part").filter(has=page.get_by_role("heading", name=title, level=2))


def mark_of(page, title):
    return box(page, title).locator("header .mark")


def red(page, text):
    return page.locator('.notice[data-is="closed"]', has_text=text)


def verdict(page):
    return page.locator(".verdict")


def alter(page, route, change):
    """Let a function change the server's answers of one route."""

    def answer(request):
        body = request.fetch().json()
        change(body)
        request.fulfill(json=body)

    page.route(re.compile(f"/api/governance/{route}"), answer)


def replaced(item, old, new):
    """Change the payload of an envelope, and keep its signatures."""
    sealed = envelope.parse(base64.b64decode(item["bytes"]), 65536)
    payload = sealed.unverified_payload.replace(old, new)
    assert payload != sealed.unverified_payload
    raw = envelope.assemble(sealed.payload_type, payload, dict(sealed.signatures))
    item["bytes"] = base64.b64encode(raw).decode()


@contextmanager
def console_with(fleet, **changes):
    fleet.start_console(**changes)
    try:
        yield
    finally:
        fleet.start_console()


def test_a_new_epoch_appears_with_its_rules_its_difference_and_its_bytes(page, fleet):
    before = fleet.issue(POLICY)
    visit(page, fleet)
    number = fleet.issue(POLICY + MODELS, reason="list the models")
    expect(verdict(page)).to_have_text(f"Epoch {number} governs all services. No halt is in force.")
    expect(page.locator("#halts .mark")).to_have_text(VERIFIED)
    rules = box(page, "Policy").locator("tbody td:first-child")
    expect(rules).to_have_text(["1 no-admin", "2 chat", "3 models", "no rule"])
    for title in ("Policy", "Route table", "Trust document"):
        expect(mark_of(page, title)).to_have_text(VERIFIED)
    expect(mark_of(page, "What expires next")).to_have_text(REPORTED)
    expect(box(page, "What expires next")).to_contain_text(f"Epoch {number} expires in")
    difference = box(page, f"From epoch {before} to {number}")
    expect(difference.locator("tbody tr")).to_have_text([re.compile("rule models.*loosens")])
    entry = page.locator(".story li", has_text="list the models")
    expect(entry).to_contain_text(re.compile(f"2 of 3 epoch keys.*{VERIFIED}.*log record"))
    expect(entry).to_contain_text("policy reported as enforced")

    page.get_by_label("from epoch", exact=False).first.fill(str(number))
    page.get_by_label("to epoch").fill(str(before))
    page.get_by_role("button", name="Compare").click()
    difference = box(page, f"From epoch {number} to {before}")
    expect(difference.locator("tbody tr")).to_have_text([re.compile("rule models.*tightens")])

    visit(page, fleet, f"?epoch={before}")
    expect(verdict(page)).to_have_text(f"Epoch {before} no longer governs.")
    expect(rules).to_have_count(3)
    box(page, "Policy").get_by_role("link", name="signed bytes").click()
    expect(mark_of(page, "Signed bytes")).to_have_text(VERIFIED)
    digest = canonical.digest(page.locator(".raw").last.text_content().encode())
    assert (
        digest
        == fleet.api("governance/epochs", last=before)["epochs"][0]["fields"]["policy"]["sha256"]
    )


def test_the_sources_of_the_model_and_the_models_of_a_route_are_shown(page, fleet):
    model = "{maxBytes: 1KiB, sources: [{body: model}, {query: more, means: further}]}"
    rule = MODELS.replace("]}", "], runs: nothing, streamTimeout: 1m}")
    listed = "upstream: a, models: [{name: big, aliases: [b]}, {name: small, uses: [big]}]"
    (fleet.folder / "listed.yaml").write_text(
        "apiVersion: epochgate.io/v1alpha1\nkind: RouteTable\nmetadata: {name: listed}\nspec:\n"
        "  upstreams: {a: '127.0.0.1:1'}\n  routes:\n"
        f"    - {{name: one, paths: [/v1/**], {listed}}}\n"
        "    - {name: two, paths: [/v2/**], upstream: a, onlyModel: {name: tiny}}\n"
    )
    policy = POLICY.replace("spec:", f"spec:\n  tools: none\n  model: {model}") + rule
    fleet.issue(policy, "--routes", "listed.yaml", "--for=listed")
    try:
        visit(page, fleet, "?service=listed")
        shown = r"runs no model.*pause for 60 s.*body model.*query more \(further models\).*none"
        expect(box(page, "Policy")).to_contain_text(re.compile(shown))
        shown = "serves big, also called b.*serves small; uses big.*always runs tiny"
        expect(box(page, "Route table")).to_contain_text(re.compile(shown))
    finally:
        fleet.issue(POLICY, "--remove", "entry:*")


def test_each_of_500_services_shows_its_own_entry(page, fleet):
    fleet.issue(POLICY)
    rollout = "{percent: 10, otherwise: policy.yaml}"
    (fleet.folder / "own.yaml").write_text(
        POLICY.replace("spec:", f"spec:\n  mode: observe\n  rollout: {rollout}") + MODELS
    )
    names = [*hostile.NAMES, *(f"s{number}" for number in range(497))]
    options = [f"--for={name}" for name in names]
    fleet.command("epoch", "issue", *CONFIG, "--policy", "own.yaml", *options, *EPOCH_KEYS)
    try:
        visit(page, fleet)
        expect(box(page, "Services").locator("tbody tr")).to_have_count(500)
        expect(mark_of(page, "Services")).to_have_text(VERIFIED)
        expect(box(page, "From epoch")).to_contain_text("and 488 more")
        page.get_by_role("link", name="constructor", exact=True).click()
        expect(verdict(page)).to_contain_text("governs constructor.")
        shown = "Observe mode.*Rollout: 10%.*/v1/models.*The others use agents.*no-admin"
        expect(box(page, "Policy")).to_contain_text(re.compile(shown))
        expect(mark_of(page, "Policy")).to_have_text(VERIFIED)
        visit(page, fleet, "?service=other")
        expect(box(page, "Policy").locator("tbody tr")).to_have_count(3)
    finally:
        fleet.issue(POLICY, "--remove", "entry:*")


def test_a_halt_is_shown_and_its_command_clears_it(page, fleet):
    visit(page, fleet)
    halt_id = fleet.halt("answers with training data", "service:search", "ada")
    red(page, "Halted: service search.").wait_for()
    expect(red(page, "Halted")).to_contain_text(f"1 of 2 halt keys, 1 needed. {VERIFIED}")
    expect(verdict(page)).not_to_contain_text("No halt")
    _, *command = red(page, "Halted").locator("code").text_content().split()
    keys = ("--key", "trust/keys/resume-1.key", "--key", "trust/keys/resume-2.key")
    fleet.command(*command, *CONFIG, *keys)
    expect(verdict(page)).to_contain_text("No halt is in force.")
    expect(page.locator(".story li").first).to_contain_text(f"Clear of {halt_id[:8]}")
    page.locator(".story li").first.get_by_role("link").click()
    expect(box(page, "Signed bytes")).to_contain_text("2 of 3 resume keys, 2 needed")


def test_a_rotation_adds_keys_and_keeps_the_confirmed_fingerprint_valid(page, fleet):
    visit(page, fleet)
    first = fleet.api("governance/objects")["trust"][-1]
    page.get_by_label("fingerprint").fill("0" * 64)
    page.keyboard.press("Enter")
    expect(red(page, "The trust document does not verify.")).to_be_visible()
    page.get_by_role("button", name="Forget").click()
    page.get_by_label("fingerprint").fill(first["sha256"])
    page.keyboard.press("Enter")
    fleet.command("trust", "rotate", *CONFIG, "--role", "halt", "--generate", "1",
                  "--out-keys", "new-keys", "--out", "draft.json")  # fmt: skip
    fleet.command("trust", "sign", "draft.json", *CONFIG,
                  "--key", "trust/keys/root-1.key", "--key", "trust/keys/root-2.key")  # fmt: skip
    fleet.command("trust", "publish", "draft.json", *CONFIG)
    keys = box(page, "Trust document 2")
    count = len(first["fields"]["roles"]["halt"]["keyids"]) + 1
    expect(keys.locator("tr", has_text="halt")).to_contain_text(f"1 of {count}")
    expect(keys).to_contain_text("the document that you have confirmed")
    expect(page.locator(".story li").first).to_contain_text("Trust document 2")
    expect(page.locator("#halts .mark")).to_have_text(VERIFIED)


def test_altered_bytes_are_red_and_altered_fields_are_not_shown(page, fleet):
    fleet.issue(POLICY, reason="genuine")
    number = fleet.issue(POLICY, reason="genuine")

    def change_file(body):
        raw = base64.b64decode(body["bytes"]).replace(b"no-admin", b"altered!")
        body["bytes"] = base64.b64encode(raw).decode()
        body["fields"]["name"] = "altered"

    alter(page, "file", change_file)
    alter(page, "epochs", lambda body: replaced(body["epochs"][0], b"genuine", b"altered"))
    alter(page, "objects", lambda body: body["epoch"]["fields"].update(reason="altered", seq=99))
    visit(page, fleet)
    expect(verdict(page)).to_contain_text(f"Epoch {number} governs")
    expect(red(page, "Policy does not verify.")).to_be_visible()
    expect(red(page, "An epoch does not verify.")).to_be_visible()
    expect(mark_of(page, "Route table")).to_have_text(VERIFIED)
    expect(page.locator("#page")).not_to_contain_text("altered")

    alter(page, "objects", lambda body: replaced(body["epoch"], b"genuine", b"altered"))
    visit(page, fleet)
    expect(red(page, "The epoch does not verify.")).to_be_visible()
    expect(box(page, "Policy")).to_have_count(0)
    page.unroute_all(behavior="ignoreErrors")


def test_a_server_that_leaves_out_a_halt_or_an_epoch_is_noticed(page, fleet):
    old = fleet.api("governance/objects")["epoch"]
    with fleet.halted() as halt_id:

        def swap_halt(body):
            # The number of orders stays the same, so only their digest can show it.
            kept = [one for one in body["orders"] if one["fields"]["halt_id"] != halt_id]
            body["orders"] = kept + kept[:1]

        alter(page, "objects", swap_halt)
        visit(page, fleet)
        expect(red(page, "This server's answer does not verify.")).to_be_visible()
        expect(verdict(page)).to_have_text("It is not known what governs now.")
        expect(page.locator("#halts .mark")).to_have_text("not checked")
    fleet.issue(POLICY)
    alter(page, "objects", lambda body: body.update(epoch=old))
    visit(page, fleet)
    expect(verdict(page)).to_have_text("It is not known what governs now.")
    page.unroute_all(behavior="ignoreErrors")


def test_forged_objects_on_the_peers_are_red_and_do_not_govern(page, fleet):
    number = fleet.issue(POLICY)
    real = fleet.wait_until(
        lambda: (one := fleet.api("governance/objects")["epoch"])["fields"]["seq"] == number and one
    )
    payload = envelope.parse(base64.b64decode(real["bytes"]), 65536).unverified_payload
    payload = payload.replace(b'"seq":%d' % number, b'"seq":%d' % (number + 1))
    forged = sign(epochs.PAYLOAD_TYPE, payload, *builders.signers(Role.EPOCH, 2))
    blob_key = redis_keys.blob_key(DOMAIN, real["fields"]["policy"]["sha256"])
    peer, policy = fleet.peers[0], fleet.peers[0].get(blob_key)
    # The authority would repair the peers.
    with processes.paused(fleet.authority):
        peer.put(redis_keys.epoch_key(DOMAIN, canonical.digest(payload)), forged)
        halts = redis_keys.halts_key(DOMAIN)
        order = builders.order_bytes(builders.make_trust())
        peer.put(redis_keys.head_key(DOMAIN), canonical.digest(payload), halts, {"forged": order})
        for one in fleet.peers:
            one.put(blob_key, policy.replace(b'"deny"', b'"permit"'))
        try:
            visit(page, fleet)
            notice = red(page, "Something on the peers does not verify.")
            expect(notice).to_contain_text(re.compile("p1 has a halt or clear.*p1 has an epoch"))
            expect(red(page, "Policy does not verify.")).to_be_visible()
            expect(verdict(page)).to_contain_text(f"No authority confirms epoch {number}")
            expect(page.locator("#halts")).to_have_text("0 halts not checked")
        finally:
            peer.client.hdel(halts, "forged")
            peer.put(redis_keys.head_key(DOMAIN), real["sha256"])
            for one in fleet.peers:
                one.put(blob_key, policy)
    expect(notice).to_have_count(0)


def test_without_a_quorum_of_peers_the_page_speaks_of_the_past(page, fleet):
    visit(page, fleet)
    expect(verdict(page)).to_contain_text("governs")
    with fleet.peers_lost():
        expect(page.locator("#page[data-stale] .verdict")).to_contain_text("was the newest")
        expect(page.locator("#halts .mark")).not_to_have_text(VERIFIED)
        expect(box(page, "Policy")).to_contain_text("no-admin")
    expect(verdict(page)).to_contain_text("No halt is in force.")


def test_a_domain_without_an_epoch_says_how_to_issue_one(page, fleet):
    fleet.command("trust", "init", "--domain", "empty", "--out", "empty", "--peers", "3",
                  "--read-quorum", "2", "--write-quorum", "2")  # fmt: skip
    with console_with(fleet, trust={"file": "empty/trust.json"}, authorities=[]):
        visit(page, fleet)
        expect(verdict(page)).to_have_text("No epoch has been issued.")
        expect(page.locator(".command")).to_contain_text("epochgate epoch issue")
        expect(mark_of(page, "Trust document 1")).to_have_text(VERIFIED)


def test_hidden_text_is_in_no_answer_and_its_objects_are_only_reported(page, fleet):
    fleet.issue(POLICY)
    fleet.issue(POLICY + MODELS, reason="a secret")
    answers = []
    page.on("response", lambda one: "/api/governance/" in one.url and answers.append(one))
    hide = ["paths", "headers", "reasons"]
    with fleet.halted("a secret"), console_with(fleet, hide=hide):
        visit(page, fleet)
        expect(red(page, "Halted: all requests.")).to_contain_text(REPORTED)
        expect(box(page, "Policy")).to_contain_text("This console hides")
        expect(mark_of(page, "Policy")).to_have_text(REPORTED)
        expect(page.locator("#halts .mark")).to_have_text(REPORTED)
        expect(page.locator(".story li").first).to_contain_text("log record")
        texts = [one.text() for one in answers]
    assert len({one.url.partition("?")[0] for one in answers}) == 6
    for text in texts:
        raws = [base64.b64decode(raw).decode() for raw in re.findall('"bytes":"([^"]+)', text)]
        payloads = [json.loads(raw).get("payload", "") for raw in raws]
        everything = " ".join((text, *raws, *(base64.b64decode(one).decode() for one in payloads)))
        assert not re.search("secret|/v1/[acm*]|x-user|/health", everything)


def test_hostile_text_stays_text_and_the_history_has_pages(page, fleet):
    expression = f"request.path != {json.dumps(hostile.MARKUP)}"
    rule = {
        "name": "constructor", "action": "permit", "paths": [PATH],
        "headers": [{"name": "x-a", "value": hostile.HEADER}],
        "validations": [{"name": "length", "expression": expression}],
    }  # fmt: skip
    fleet.write("hostile-routes", "RouteTable", {
        "upstreams": {"constructor": "127.0.0.1:9"},
        "routes": [{"name": name, "paths": [PATH if name == "length" else "/v1/**"],
                    "upstream": "constructor"} for name in ("length", "model")],
    })  # fmt: skip
    (fleet.folder / "hostile.yaml").write_text(f"{POLICY}    - {json.dumps(rule)}\n")
    reason = f"--reason={hostile.TEXT}"
    fleet.command(*fleet.issue_command("hostile.yaml", reason, routes="hostile-routes.yaml"))
    page.set_viewport_size(NARROW)
    try:
        with fleet.halted(hostile.TEXT, f"tenant:{hostile.HEADER}", hostile.TEXT):
            visit(page, fleet)
            for place in (red(page, "Halted"), page.locator(".head"), box(page, "History")):
                expect(place).to_contain_text(hostile.MARKUP)
                expect(place).to_contain_text(hostile.CONTROLS_SHOWN)
            expect(box(page, "Policy")).to_contain_text(f"x-a: {hostile.HEADER}")
            for title in ("Policy", "Route table", "From epoch"):
                expect(box(page, title)).to_contain_text(PATH)
            assert (hostile.injected(page), sideways_overflow(page)) == ([], [])
    finally:
        fleet.issue(POLICY, "--remove", "route:length")
    while sum(map(len, map(fleet.api("governance/objects").get, ("orders", "trust")))) < 8:
        fleet.clear(fleet.halt())
    page.get_by_role("link", name="Older").click()
    expect(page.get_by_role("link", name="Newer")).to_be_visible()
    visit(page, fleet, f"?service={hostile.SCRIPT_URL}&signed=constructor&page=x")
    expect(page.locator("#page")).to_contain_text("The peers have no such object.")


@pytest.mark.parametrize(
    ("route", "query", "status"),
    [
        ("epochs", {"count": part.EPOCHS_MAX + 1}, 400),
        ("epochs", {"last": 10**6}, 404),
        ("file", {}, 400),
        ("file", {"sha256": "../x"}, 400),
        ("file", {"sha256": "0" * 64}, 404),
        ("difference", {"from": 1}, 400),
        ("difference", {"from": 1, "to": 10**6}, 404),
        ("difference", {"from": 1, "to": 1, "service": "A b"}, 400),
    ],
)
def test_a_wrong_request_gets_a_sentence(fleet, route, query, status):
    answered, body = fleet.try_api(f"governance/{route}", **query)
    assert (answered, body["error"][-1]) == (status, ".")
