"""What the account of a service can do to a peer with the shipped settings, on Redis and Valkey."""

import contextlib
import re
import shutil
import socket
import subprocess

import pytest
import redis

from sidecar.authority.archive.folder import OLD_BLOBS_MAX_BYTES
from sidecar.authority.signing.peer_objects import HISTORY_MAX
from sidecar.core.peers.pod_keys import PodKeys
from sidecar.deployment.accounts import server_limits
from sidecar.deployment.local_fleet.processes import valkey_server
from sidecar.deployment.scaffold import accounts
from sidecar.runtime.sync.resp_commands import encode
from sidecar.terminal import CliError
from tests.support.paths import ROOT
from tests.support.valkey import HOST, ValkeyServer

pytestmark = pytest.mark.redis

FOLDER = ROOT / "deploy/redis"
P = "eg:{prod}:"
OWN, OTHER = (PodKeys("prod", service, "a" * 32) for service in ("chat", "chat.v2"))
MIB = 2**20


class Server(ValkeyServer):
    program = ""

    def _spawn(self, port):
        return self._run(self.program, {"port": str(port)})

    def client_arguments(self):
        return {"username": "admin", "password": "admin"}

    def login(self, name):
        file = accounts.password_file(name)
        if name not in accounts.ACCOUNTS:
            return f"prod/{name}", self.password(accounts.service_password_file(name))
        return f"prod-{name}", self.password(file)

    def password(self, file):
        return accounts.read_password(self.folder / file)

    def connect(self, name):
        user, password = self.login(name)
        return redis.Redis(HOST, self.port, username=user, password=password, protocol=2)


@pytest.fixture(scope="module", params=["valkey", "redis"])
def server(request, tmp_path_factory):
    program = shutil.which("redis-server") if request.param == "redis" else str(valkey_server())
    if program is None:
        pytest.skip("needs redis-server (Debian: redis-server)")
    folder = tmp_path_factory.mktemp("peer")
    accounts.create_passwords(folder, ("writer", "viewer", "operator"))
    accounts.create_service_passwords(folder, "prod", ["chat", "chat.v2", "writer.x"])
    rules = [*accounts.acl_rules(folder, "prod"), "admin on >admin ~* &* +@all"]
    (folder / "users.acl").write_text(accounts.acl_file(rules))
    # The shipped settings with an eighth of the memory, so that it is full sooner.
    options = {
        "include": str(FOLDER / "redis.conf"), "aclfile": str(folder / "users.acl"),
        "maxmemory": "32mb", "maxmemory-clients": "16mb", "dbfilename": "none.rdb",
    }  # fmt: skip
    made = Server(folder, options)
    made.program = program
    made.start()
    made.do("CONFIG", "SET", "appendonly", "no")
    yield made
    made.stop()


def permitted(server, name, commands):
    """Return the commands that the server does not refuse for lack of permission."""
    with server.connect(name) as client, client.pipeline(transaction=False) as batch:
        for command in commands:
            batch.execute_command(*command.split())
        replies = batch.execute(raise_on_error=False)
    refusal = redis.exceptions.NoPermissionError
    pairs = zip(commands, replies, strict=True)
    return [command for command, reply in pairs if not isinstance(reply, refusal)]


def test_a_service_can_do_what_a_sidecar_does(server):
    commands = [
        *(f"GET {P}{key}" for key in ("trust:2", "epoch:a", "blob:a", "beat:a", "head")),
        *(f"HGET {P}{key} 1" for key in ("leaves:a", "index:a", "proof:a", "heads")),
        *(f"PSETEX {key} 9000 x" for key in (OWN.report, OWN.nonce, OWN.log(0), OWN.log(9999))),
        f"HVALS {P}halts", f"GET {OWN.log(0)}", "ECHO x",
        f"GET {P}governance:a", f"HVALS {P}proof:a:claims",  # for `epochgate check` in a pod
    ]  # fmt: skip
    assert permitted(server, "chat", commands) == commands


def test_a_service_can_write_no_other_key(server):
    keys = [
        OTHER.report, PodKeys("prod2", "chat", "a" * 32).report, OWN.report + "x", OWN.log(10_000),
        PodKeys("prod", "chat", "a" * 33).report, f"{P}pod:chat:x", "other",
        *(P + key for key in ("halts", "head", "beat:a", "trust:2", "epoch:a", "blob:a")),
        *(P + key for key in ("reports", "heads", "leaves:a", "index:a", "proof:a", "successor:a")),
    ]  # fmt: skip
    writes = [f"{verb} {key} 9000 x" for key in keys for verb in ("PSETEX", "HSET")]
    reads = [f"GET {OTHER.report}", f"MGET {P}head {OTHER.nonce}", "GET eg:{prod2}:head"]
    assert permitted(server, "chat", [*writes, *reads, f"HVALS {P}reports"]) == []


def test_a_service_has_no_other_command_even_for_its_own_key(server):
    on_key = (
        "SET K x", "SETEX K 9 x", "APPEND K x", "SETRANGE K 9 x", "GETEX K PERSIST", "PERSIST K",
        "PEXPIRE K 1", "DEL K", "UNLINK K", "GETDEL K", "HSET K a b", "RENAME K K", "COPY K K",
        "RPUSH K x", "XADD K * a b", "RESTORE K 0 x", "MSET K x",
    )  # fmt: skip
    others = (
        "SCAN 0", "KEYS *", "RANDOMKEY", "DBSIZE", "INFO", "MONITOR", "MULTI", "SELECT 1",
        "FLUSHALL", "CONFIG GET *", "ACL LOAD", "ACL LIST", "CLIENT LIST", "CLIENT NO-EVICT on",
        "CLIENT PAUSE 1", "CLIENT TRACKING on", "SLOWLOG GET", "EVAL x 0", "SCRIPT LOAD x",
        f"PUBLISH {P}push x", "SUBSCRIBE other", "PSUBSCRIBE *", "SUBSCRIBE __keyevent@0__:set",
    )  # fmt: skip
    commands = [*(command.replace(" K", f" {OWN.report}") for command in on_key), *others]
    assert permitted(server, "chat", commands) == []


def test_the_viewer_writes_nothing_and_the_operator_only_loads(server):
    reads = ["SCAN 0", f"GETRANGE {OWN.report} 0 9", f"HVALS {P}halts", "INFO"]
    writes = [f"SET {P}head x", f"HSET {P}reports a b", f"UNLINK {OWN.report}", "ACL LIST"]
    assert permitted(server, "viewer", [*reads, *writes, f"PUBLISH {P}push x"]) == reads
    assert permitted(server, "operator", [*reads, *writes, "ACL SETUSER x on"]) == []


def test_the_writer_removes_keys_of_pods_but_no_signed_object(server):
    own = [f"UNLINK {key}" for key in (OTHER.report, f"{P}reports", f"{P}heads", f"{P}leaves:a")]
    signed = [f"UNLINK {P}{key}" for key in ("halts", "beat:a", "epoch:a", "blob:a", "trust:2")]
    assert permitted(server, "writer", [*own, *signed]) == own


def test_no_account_may_exempt_its_connections_from_the_limit_of_memory(server):
    """No process sends the command, so the permission would only promise a protection."""
    for name in ("writer", "viewer", "operator"):
        assert permitted(server, name, ["CLIENT NO-EVICT on"]) == [], name


def test_a_peer_that_old_policies_have_filled_recovers_as_the_manual_says(server):
    page = (ROOT / "docs/reference/peers.md").read_text()
    advice = page.partition("### Remove old epochs and policies")[2].partition("\n#")[0]
    keys, beat = [f"{P}blob:old{number}" for number in range(64)], (f"{P}beat:late", b"b" * MIB)
    try:
        with server.connect("writer") as writer:
            with contextlib.suppress(redis.exceptions.OutOfMemoryError):
                for key in keys:
                    writer.set(key, b"p" * MIB)
            with pytest.raises(redis.exceptions.OutOfMemoryError):
                writer.set(*beat)
            for name in ("writer", "viewer", "operator", "chat"):
                assert permitted(server, name, [f"DEL {keys[0]}", f"UNLINK {keys[0]}"]) == []
            (setting,) = re.findall(r"raise `(\S+)`", advice)
            server.do("CONFIG", "SET", setting, "64mb")
            assert writer.set(*beat)
    finally:
        server.do("DEL", beat[0], *keys)
        server.do("CONFIG", "SET", "maxmemory", "32mb")
    assert f"newest {HISTORY_MAX:,} epochs and {OLD_BLOBS_MAX_BYTES // MIB} MiB" in advice


def fill(server, stack):
    with server.connect("chat") as pod:
        for size in (MIB, 20_000, 100):
            with pod.pipeline(transaction=False) as batch:
                for number in range(min(500, 48 * MIB // size)):
                    key = PodKeys("prod", "chat", f"{size:016}{number:016}").report
                    batch.psetex(key, 10**9, b"x" * size)
                batch.execute(raise_on_error=False)


def send(server, stack, raw, connections):
    """Send bytes as the service on connections that stay open and read only the login's reply."""
    for _ in range(connections):
        sock = stack.enter_context(socket.create_connection((HOST, server.port), timeout=5))
        sock.sendall(encode([("AUTH", *server.login("chat"))]))
        assert sock.recv(5) == b"+OK\r\n"
        with contextlib.suppress(OSError):  # the server may end the connection
            sock.sendall(raw)


def announce(server, stack):
    start = encode([("PSETEX", OWN.report, "9000", "")]).removesuffix(b"$0\r\n\r\n")
    send(server, stack, start + b"$%d\r\nx" % (500 * MIB), 1)
    send(server, stack, start + b"$%d\r\nx" % (2 * MIB), 40)


def leave_unread(server, stack):
    server.do("SET", f"{P}blob:large", b"x" * MIB)
    send(server, stack, encode([("GET", f"{P}blob:large")] * 20), 4)


def name_long_keys(server, stack):
    with server.connect("chat") as pod:
        for number in range(40):
            with pytest.raises(redis.exceptions.NoPermissionError):
                pod.get(b"%d" % number + b"x" * MIB)


@pytest.mark.parametrize("harm", [fill, announce, leave_unread, name_long_keys])
def test_beats_and_halts_find_room_whatever_a_service_does(server, harm):
    with server.connect("writer") as writer, contextlib.ExitStack() as stack:
        writer.set(f"{P}epoch:kept", b"epoch")
        harm(server, stack)
        for number in range(50):
            assert writer.set(f"{P}beat:{number}", b"b" * 20_000)
            writer.hset(f"{P}halts", f"{number}", b"h" * 1000)
        assert writer.get(f"{P}epoch:kept") == b"epoch"
        assert writer.hlen(f"{P}halts") == 50


@pytest.mark.parametrize("name", ["", "a b", "*", "a:b", "a/b", "../a", "a)", "a\n", "A", "[a]"])
def test_a_name_that_could_widen_a_pattern_or_a_path_is_refused(tmp_path, name):
    with pytest.raises(CliError):
        accounts.service_rule("prod", name, "password")
    with pytest.raises(CliError):
        accounts.create_service_passwords(tmp_path, "prod", [name])
    with pytest.raises(subprocess.CalledProcessError):
        render(tmp_path, f"service:{name}=password")


def test_no_service_gets_the_name_or_the_password_of_another_account(tmp_path):
    pairs = [("a", "writer"), ("a", "b-c"), ("a-b", "c"), ("a", "a.new"), ("a", "a")]
    names = {accounts.service_username(*pair) for pair in pairs}
    assert len(names | {accounts.username("a", "writer")}) == len(pairs) + 1
    assert len({accounts.service_password("master", *pair) for pair in pairs}) == len(pairs)
    accounts.create_service_passwords(tmp_path, "a", ["a.new", "a", "master"])
    assert accounts.services_of(tmp_path) == ["a", "a.new", "master"]


def render(folder, *arguments):
    (folder / "password").write_text("secret\n")
    return subprocess.run(
        ["sh", FOLDER / "render.sh", "prod", "-", "password", *arguments], cwd=folder,
        input=(FOLDER / "users.acl").read_text(), capture_output=True, text=True, check=True,
    ).stdout  # fmt: skip


def test_the_script_and_the_commands_write_the_same_accounts(tmp_path):
    text = render(tmp_path, "viewer=password", "operator=password", "service:chat=password")
    rules = [accounts.account_rule("prod", name, "secret", name) for name in accounts.ACCOUNTS[1:]]
    assert text == accounts.acl_file([*rules, accounts.service_rule("prod", "chat", "secret")])


def test_the_shipped_limits_follow_the_formulas():
    lines = (FOLDER / "redis.conf").read_text().splitlines()
    assert set(server_limits.CONNECTION_LIMITS) <= set(lines)
    value = dict(line.split(" ", 1) for line in lines if line.startswith("max"))
    sidecars, maxclients = server_limits.SHIPPED_SIDECARS, int(value["maxclients"])
    assert maxclients >= server_limits.connections(2 * sidecars), "during a rollout"
    older = ["0.1.0"] * server_limits.SHIPPED_OLDER_SIDECARS
    assert maxclients >= server_limits.connections_of(older)
    assert server_limits.connections_of(["0.1.0", "?", "0.3.0", "0.10.0+a"]) == 100 + 3 + 3 + 1 + 1
    assert int(value["maxmemory-clients"][:-2]) * MIB >= server_limits.client_bytes(maxclients)
    assert int(value["maxmemory"][:-2]) * MIB >= server_limits.memory_bytes(maxclients, sidecars)
