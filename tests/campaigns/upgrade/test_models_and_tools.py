"""Policies of earlier releases keep their meaning, and their sidecars ignore no new field."""

import gzip
import json

import pytest

from sidecar.deployment.local_fleet import configuration
from sidecar.terminal import BAD_DATA
from tests.campaigns.upgrade.operated_fleet import CONFIG, SIDECAR_TIMES, keys
from tests.campaigns.upgrade.releases import CURRENT, FIRST, VERSIONS, before_third, released
from tests.support.waiting import wait_until
from tests.system.drills.harness import load
from tests.system.drills.harness.fleet import DOMAIN

pytestmark = [pytest.mark.redis, pytest.mark.slow]

RULES = [{"name": "all", "action": "permit", "methods": ["GET", "POST"], "paths": ["/v1/**"]}]
OLD_FORM = {"model": {"from": "body", "maxBytes": "1KiB"}, "rules": RULES}
NEW_FORM = {
    "model": {"maxBytes": "1KiB", "sources": [{"body": "model"}]},
    "tools": {"from": "jsonrpc", "maxBytes": "1KiB"},
    "rules": [{**RULES[0], "name": "list", "methods": ["GET"], "runs": "nothing"},
              {**RULES[0], "methods": ["POST"]}],
}  # fmt: skip
CHAT = "/v1/chat/completions"
JSON = {"content-type": "application/json"}
FORM = b'--b\r\nContent-Disposition: form-data; name="model"\r\n\r\nsmall\r\n--b--\r\n'
SMALL = b'{"model": "small"}'
REQUESTS = {
    "halted": (CHAT, b'{"model": "big"}', JSON),
    "other": (CHAT, SMALL, JSON),
    "unlisted": (CHAT, b'{"model": "third"}', JSON),
    "escaped": (CHAT, rb'{"m\u006fdel": "\u0062ig"}', JSON),
    "twice": (CHAT, b'{"model": "small", "model": "big"}', JSON),
    "key in capitals": (CHAT, b'{"model": "small", "MODEL": "big"}', JSON),
    "none": (CHAT, b"{}", JSON),
    "number": (CHAT, b'{"model": 1}', JSON),
    "no JSON": (CHAT, b'{"model": "small"', JSON),
    "empty": (CHAT, b"", JSON),
    "too long": (CHAT, json.dumps({"model": "small", "prompt": "a" * 2000}).encode(), JSON),
    "no type": (CHAT, SMALL, {}),
    "query": (f"{CHAT}?model=big", SMALL, JSON),
    "fallback": (CHAT, b'{"model": "small", "fallbacks": ["big"]}', JSON),
    "same header": (CHAT, SMALL, JSON | {"x-model": "small"}),
    "other header": (CHAT, b'{"model": "big"}', JSON | {"x-model": "small"}),
    "only header": (CHAT, b"{}", JSON | {"x-model": "small"}),
    "gzip": (CHAT, gzip.compress(SMALL), JSON | {"content-encoding": "gzip"}),
    "form": (CHAT, FORM, {"content-type": "multipart/form-data; boundary=b"}),
    "list": ("/v1/models", None, {}),
    "list with header": ("/v1/models", None, {"x-model": "big"}),
}


def ask(sidecar, target, body, headers):
    """Return the reason of a denial, or "" for a permit."""
    with load.connect(sidecar.url) as connection:
        connection.request("GET" if body is None else "POST", target, body, headers)
        return connection.getresponse().getheader("x-epochgate-reason", "")


def write(fleet, policy, **route):
    """Write a policy and a route table, and return the options that sign them."""
    configuration.write(fleet.folder / "next.yaml", "GatePolicy", "demo", policy)
    configuration.write(fleet.folder / "next.routes.yaml", "RouteTable", DOMAIN, {
        "upstreams": {"model": fleet.upstream_address},
        "routes": [{"name": "model", "paths": ["/v1/**"], "upstream": "model", **route}],
        "attributes": {"model": "x-model"},
        "exempt": [{"target": "/health", "upstream": "model"}],
    })  # fmt: skip
    return "--policy=next.yaml", "--routes=next.routes.yaml"


def wait_for_epoch(fleet, number):
    def is_serving():
        states = [one.status() for one in fleet.sidecars]
        return all(one["state"] == "running" and one["epoch"]["seq"] == number for one in states)

    wait_until(is_serving, f"all sidecars serve under epoch {number}")


def build(release, file):
    built = file.with_suffix(f".{release.name}.json")
    release.run("policy", "build", file, "--out", built, cwd=file.parent)
    return built.read_bytes()


def test_the_ready_made_policies_of_a_release_keep_their_bytes_and_pass_its_cases(
    earlier, tmp_path
):
    folder = released(earlier.name, tmp_path, "policies").folder / "policies"
    configuration.write(folder / "body.yaml", "GatePolicy", "body", OLD_FORM)
    for name in ("body", "openai", "vllm", "vllm.routes", "ollama", "mcp", "strict"):
        file = folder / f"{name}.yaml"
        assert build(CURRENT, file) == build(earlier, file), name
    CURRENT.run("policy", "test", *sorted(folder.glob("cases/*.yaml")), cwd=folder)


def test_a_signed_policy_that_reads_the_body_decides_alike_in_both_releases(operated, earlier):
    fleet, old = operated, operated.sidecar
    new = fleet.add_sidecar("chat", SIDECAR_TIMES)
    new.start()

    # The second release began to read long bodies, and to let requests without a body pass.
    changed = ("too long", "empty", "list") if earlier.name == FIRST else ()
    requests = {name: each for name, each in REQUESTS.items() if name not in changed}

    def expect_alike(**reasons):
        answers = [{name: ask(one, *each) for name, each in requests.items()} for one in (old, new)]
        assert answers[1] == answers[0]
        assert reasons.items() <= answers[1].items()

    budgets = {"budgets": {"models": ["small", "big"]}}
    wait_for_epoch(fleet, fleet.issue(earlier, *write(fleet, OLD_FORM | budgets)))
    expect_alike(other="", halted="", unlisted="EG204")
    wait_for_epoch(fleet, fleet.issue(earlier, *write(fleet, OLD_FORM)))
    expect_alike(gzip="", form="")
    fleet.use(earlier, "halt", *CONFIG, "--scope=model:big", "--reason=test", *keys("halt", 1))
    wait_until(
        lambda: all(ask(one, *REQUESTS["halted"]) for one in (old, new)), "both have the halt"
    )
    expect_alike(halted="EG902", other="", gzip="EG902", form="EG902")


@before_third
def test_new_fields_are_refused_while_an_old_sidecar_runs_and_close_it_if_forced(operated, earlier):
    fleet, old = operated, operated.sidecar
    fleet.replace(fleet.authority, CURRENT)
    new = fleet.add_sidecar("chat", SIDECAR_TIMES)
    new.start()
    fleet.expect_answer("")
    instance = old.status()["instance"]
    wait_until(lambda: instance in fleet.use(CURRENT, "status", "--fleet"), "the old one reports")

    def expect_refusal(*command):
        refused = fleet.run(*command)
        assert refused.status == BAD_DATA, refused.text
        assert f"{instance} (version {VERSIONS[earlier.name]})" in " ".join(refused.err.split())
        fleet.expect_answer("")

    def force_and_expect_denial(*command):
        output = fleet.use(CURRENT, *command, "--force", "-o", "json")
        wait_until(lambda: ask(old, *REQUESTS["other"]), "the old sidecar denies")
        return json.loads(output)

    halt = ("halt", *CONFIG, "--scope=tool:wipe", "--reason=test", *keys("halt", 1))
    issue = ("epoch", "issue", *CONFIG, *keys("epoch"))
    expect_refusal(*halt)
    expect_refusal(*issue, *write(fleet, {"rules": RULES}, onlyModel={"name": "small"}))
    expect_refusal(*issue, *write(fleet, NEW_FORM))

    epoch = force_and_expect_denial(*issue, *write(fleet, NEW_FORM))["epoch"]
    wait_until(lambda: new.status()["epoch"]["seq"] == epoch, "the new sidecar has the epoch")
    wait_until(lambda: not ask(new, *REQUESTS["other"]), "the new sidecar serves")
    fleet.expect_epoch(fleet.issue(CURRENT, *write(fleet, OLD_FORM)))
    force_and_expect_denial(*halt)
    # Later beats must not open the old gate again.
    beats = set()

    def has_new_beats():
        beats.add(json.dumps((new.status()["lease"] or {}).get("beat")))
        assert ask(old, *REQUESTS["other"])
        return len(beats) > 4

    wait_until(has_new_beats, "several more beats")


def test_earlier_releases_verify_and_search_a_log_that_names_models_and_tools(operated, earlier):
    fleet = operated
    for member in (fleet.authority, fleet.sidecar):
        fleet.replace(member, CURRENT)
    files = write(fleet, NEW_FORM, models=[{"name": "tiny", "aliases": ["small"]}])
    wait_for_epoch(fleet, fleet.issue(CURRENT, *files, "--force"))  # the old report may remain
    call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "search"}}
    for request in (REQUESTS["other"], REQUESTS["list"], (CHAT, json.dumps(call).encode(), JSON)):
        assert ask(fleet.sidecar, *request) == ""
    assert fleet.sidecar.stop() == 0

    folder = fleet.sidecar.state / "audit"
    assert fleet.read(earlier, "audit", "verify", folder)["result"] == "verified"
    lines = fleet.use(earlier, "audit", "query", folder, "-o", "json").splitlines()
    names = {name for line in lines for name in json.loads(line).get("annotations", {})}
    assert names >= {"requested-model", "served-model", "requested-tool", "rpc-method", "runs"}
