"""Commands see pods of both ways, and never take a part of the fleet for the whole."""

import json
from contextlib import closing

import pytest
from redis import Redis

from sidecar.authority.fleet import FleetReader
from sidecar.authority.instances import all_checkpoints
from sidecar.cli.options import remembered_options
from sidecar.core import canonical
from sidecar.core.issuer import fleet as core_fleet
from sidecar.core.issuer.reading import fleet_reader, pod_search
from sidecar.core.objects import report
from sidecar.core.objects.trust import Mark, Role
from sidecar.core.peers import pod_keys, redis_keys
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.deployment.scaffold import accounts
from sidecar.runtime.host import clock
from sidecar.runtime.sync.redis_client import Peer
from sidecar.terminal import TIMED_OUT, UNAVAILABLE, CliError
from tests.cli.fleet_status import test_overview
from tests.support import builders
from tests.support.valkey import HOST

pytestmark = pytest.mark.redis

fleet = test_overview.fleet
REPORTS = redis_keys.reports_key("test")


def keys_of(number, service):
    return PodKeys("test", service, canonical.digest(b"%d" % number)[:32])


def store(server, numbers, service="model", *, is_shared=False, **changes):
    """Store reports of sidecars that report so rarely that one report counts. Return the names."""
    fields = {
        "service": service, "state": "running", "epoch": Mark(seq=13, sha256="a" * 64),
        "lease_ms_left": 600_000, "counters": {"silent-after-ms": 600_000},
        "sent_at": clock.now().wall, **changes,
    }  # fmt: skip
    names = []
    with closing(Redis(HOST, server.port, protocol=2)) as client, client.pipeline() as batch:
        for number in numbers:
            names.append(report.instance_name(service, builders.instance_key(number).key_id))
            raw = builders.report_bytes(number, instance=names[-1], **fields)
            if is_shared:
                batch.hset(REPORTS, names[-1], raw)
            else:
                batch.set(keys_of(number, service).report, raw)
        batch.execute()
    return names


def config(fleet, account=None):
    """Return the option --config, with a shipped account if one is named."""
    file = fleet.folder / "authority.yaml"
    if account is not None:
        is_service = account == "chat"
        user = accounts.service_username("test", account) if is_service else account
        rule = accounts.service_rule if is_service else accounts.account_rule
        for server in fleet.servers:
            server.do("ACL", "SETUSER", user, *rule("test", account, "secret").split()[2:])
        (fleet.folder / "password").write_text("secret")
        login = f"    username: {user}\n    passwordFile: password\n    url:"
        file.write_text(file.read_text().replace("    url:", login))
    return "--config", file


def wait(fleet, *more):
    return fleet.run("wait", "--epoch", 13, "--timeout", "1ms", *config(fleet), *more)


def issue(fleet, *more):
    files = "--policy", fleet.folder / "policy.json", "--routes", fleet.folder / "routes.json"
    keys = fleet.keys(Role.EPOCH, 1, 2)
    return fleet.run("epoch", "issue", *config(fleet), *keys, *files, "--yes", *more)


def test_a_viewer_sees_both_ways_although_the_hash_is_full_of_junk(fleet):
    server = fleet.servers[0]
    names = store(server, [1], "chat") + store(server, [2], is_shared=True)
    server.do("HSET", REPORTS, *(part for n in range(5000) for part in (f"junk-{n}", "x")))
    server.do("HSET", REPORTS, "huge", "x" * 40_000_000)
    said = fleet.json("status", "--fleet", *config(fleet, "viewer"))
    assert [row["instance"] for row in said["instances"]] == names
    assert (said["failed"], said["complete"], said["left_out"]) == ({}, True, {})


def test_peers_that_answer_without_reports_are_not_called_down(fleet):
    for server in fleet.servers:
        server.do("SET", REPORTS, "no hash")
    shown = fleet.run("status", "--fleet", *config(fleet))
    assert shown.exit_code == UNAVAILABLE
    assert "no peer returned the reports" in shown.stderr
    assert "start the peers" not in shown.stderr


@pytest.mark.campaign
def test_wait_finds_the_one_closed_gate_among_3502(fleet):
    store(fleet.servers[0], range(2, 3503), is_shared=True)
    (closed,) = store(fleet.servers[0], [1], is_shared=True, state="contained")
    result = wait(fleet)
    assert result.exit_code == TIMED_OUT
    assert f"3501 of 3502 after 1 ms; behind: {closed}" in result.stderr


def test_surplus_fails_only_the_commands_that_ask_for_its_service(fleet, monkeypatch):
    monkeypatch.setattr(core_fleet, "INSTANCES_MAX", 4)
    chat = store(fleet.servers[0], [1], "chat")
    store(fleet.servers[0], range(2, 9), "evil")
    for more in ((), ("--service", "evil")):
        result = wait(fleet, *more)
        assert result.exit_code == TIMED_OUT
        assert "cannot look at all sidecars after 1 ms: service evil has" in result.stderr
    assert json.loads(wait(fleet, "--service", "chat", "-o", "json").stdout)["reached"] == chat
    said = fleet.json("status", "--fleet", *config(fleet))
    assert (said["complete"], list(said["left_out"])) == (False, ["evil"])
    assert chat[0] in [row["instance"] for row in said["instances"]]
    drill = "halt-check", *config(fleet), *fleet.keys(Role.HALT, 1), "--timeout", "1ms"
    assert "cannot look at all sidecars" in fleet.run(*drill).stderr
    assert "cannot look at all sidecars" not in fleet.run(*drill, "--service", "chat").stderr


def test_a_peer_does_not_send_the_names_of_services_that_were_not_selected(fleet, monkeypatch):
    names = store(fleet.servers[0], [1], "a-b.c") + store(fleet.servers[0], [2], "chat")
    store(fleet.servers[0], [3], "evil")
    parsed, parse = [], pod_keys.parse_key
    monkeypatch.setattr(pod_keys, "parse_key", lambda *at: parsed.append(at[1]) or parse(*at))
    result = wait(fleet, "--service", "chat", "--service", "a-b.c", "-o", "json")
    assert json.loads(result.stdout)["reached"] == names
    assert {key.split(b":")[3] for key in parsed} == {b"a-b.c", b"chat"}


@pytest.mark.parametrize(("scope", "status"), [((), TIMED_OUT), (("--service", "chat"), 0)])
def test_a_watch_fails_only_for_surplus_in_its_scope(fleet, monkeypatch, scope, status):
    monkeypatch.setattr(core_fleet, "INSTANCES_MAX", 4)
    store(fleet.servers[0], [1], "chat")
    store(fleet.servers[0], range(2, 9), "evil")
    result = issue(fleet, "--force", "--watch", "--timeout", "1ms", "--compare-for", "1ms", *scope)
    assert result.exit_code == status, result.output
    assert result.stderr.count("warning: this command does not see all sidecars") == 1


def test_listed_instances_decide_alone_also_if_a_service_is_selected(fleet, monkeypatch):
    monkeypatch.setattr(core_fleet, "INSTANCES_MAX", 4)
    for number, service in enumerate(("chat", "embed", *["evil"] * 6)):
        store(fleet.servers[0], [number], service)
    listed = [part for n in (0, 1) for part in ("--instance", builders.instance_key(n).key_id)]
    watch = "--watch", "--timeout", "1ms", "--compare-for", "1ms"
    result = issue(fleet, "--force", *watch, *listed, "--service", "chat")
    assert result.exit_code == 0, result.output
    assert wait(fleet).stdout == "epoch 13: 2 of 2\n"


async def test_surplus_is_remembered_between_slow_reads(fleet, monkeypatch):
    monkeypatch.setattr(core_fleet, "INSTANCES_MAX", 1)
    store(fleet.servers[0], [1, 2])
    with closing(Peer(fleet.servers[0].address(), 5000)) as peer:
        reader = FleetReader([peer], "test")
        for seq in (1, 2, 3):
            store(fleet.servers[0], [1, 2], seq=seq)
            await reader.read(builders.now(seq * 6000))
            assert list(reader.surplus) == ["model"]


def test_long_junk_of_one_service_does_not_make_a_peer_drop_the_reader(fleet):
    server = fleet.servers[0]
    server.do("CONFIG", "SET", "client-output-buffer-limit", "normal 16mb 4mb 5")
    junk = "x" * 16_384
    server.do("MSET", *(part for n in range(3000) for part in (keys_of(n, "evil").report, junk)))
    names = store(server, [1], "chat")
    result = wait(fleet, "-o", "json")
    assert (json.loads(result.stdout)["reached"], result.stderr) == (names, "")


def test_wait_does_not_succeed_before_the_search_has_finished(fleet, monkeypatch):
    monkeypatch.setattr(fleet_reader, "BATCHES_MAX", 2)
    monkeypatch.setattr(pod_search, "SCAN_COUNT", 1)
    store(fleet.servers[0], [1], is_shared=True)
    fleet.servers[0].do("MSET", *(part for n in range(500) for part in (f"other-{n}", "x")))
    result = wait(fleet)
    assert result.exit_code == TIMED_OUT
    assert "the search for instances on the peers did not finish" in result.stderr


@pytest.mark.parametrize("account", ["chat", "reader"])
def test_an_account_that_cannot_list_pods_is_named_instead_of_an_empty_fleet(fleet, account):
    index = redis_keys.index_key("test", builders.signer(Role.BEAT, 1).key_id)
    for server in fleet.servers:
        server.do("HSET", index, *store(server, [1], "chat"), "0")
        store(server, [2], is_shared=True)
    option = config(fleet, account)
    for result in (fleet.run("status", "--fleet", *option), wait(fleet)):
        assert (result.exit_code, result.stdout) == (UNAVAILABLE, "")
        assert "use a configuration with the account viewer" in result.stderr
    with pytest.raises(CliError, match="account viewer"):
        remembered_options.peer_checkpoints(option[1])


def test_the_shared_account_is_enough_while_no_pod_has_its_own_keys(fleet):
    store(fleet.servers[0], [1], is_shared=True)
    config(fleet, "reader")
    assert wait(fleet).stdout == "epoch 13: 1 of 1\n"


def test_checkpoints_of_other_services_are_read_in_spite_of_a_flood(fleet, monkeypatch, capsys):
    monkeypatch.setattr(all_checkpoints, "SERVICE_LOGS_MAX", 4)
    server = fleet.servers[0]
    server.do("MSET", *(part for n in range(200) for part in (keys_of(n, "evil").log(0), "junk")))
    server.do("SET", keys_of(1, "chat").log(3), "of a pod")
    server.do("HSET", redis_keys.heads_key("test"), "one", "shared", "two", "x" * 2_000_000)
    files = remembered_options.peer_checkpoints(config(fleet, "viewer")[1])
    assert set(files["p0.peer-checkpoints"].splitlines()) == {b"shared", b"of a pod", b"junk"}
    assert "service evil has too many checkpoints" in capsys.readouterr().err


def test_a_dry_run_refuses_an_epoch_that_is_too_large_like_the_real_run(fleet):
    scope = [part for n in range(1900) for part in ("--service", f"{n}-{'s' * 40}")]
    dry, real = issue(fleet, *scope, "--dry-run"), issue(fleet, *scope)
    assert (dry.exit_code, dry.stderr) == (real.exit_code, real.stderr)
    assert "this epoch would not be accepted" in dry.stderr
