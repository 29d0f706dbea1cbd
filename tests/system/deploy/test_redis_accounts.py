"""The accounts of the Redis peers: what sidecars and authorities can do with them.

A real server loads the shipped configuration. The tests use the connections of sidecars and
authorities.
"""

import asyncio
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest
import redis

from sidecar.core.follower.events import ReadPeer
from sidecar.core.lease.quorum import PeerId
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync.redis_client import Peer, PeerError, PeerFault
from tests.support.paths import ROOT
from tests.support.valkey import ValkeyServer

DEPLOY = ROOT / "deploy"
DOMAIN = "example"
KEY = f"eg:{{{DOMAIN}}}:beat:x"
CHANNEL = f"eg:{{{DOMAIN}}}:push"
PASSWORDS = {"reader": "reads-only", "writer": "writes"}


def render(folder: Path, domain: str = DOMAIN, end: str = "\n", encoding: str = "utf-8") -> str:
    for user, password in PASSWORDS.items():
        (folder / user).write_text(password + end, encoding)
    with (DEPLOY / "redis" / "users.acl").open() as template:
        return subprocess.run(
            ["sh", DEPLOY / "redis" / "render.sh", domain, folder / "reader", folder / "writer"],
            stdin=template, capture_output=True, text=True, check=True,
        ).stdout  # fmt: skip


@pytest.fixture
def server(tmp_path: Path, make_valkey: Callable[..., ValkeyServer]) -> ValkeyServer:
    """A real server under the shipped configuration and users."""
    users = tmp_path / "users.acl"
    users.write_text(render(tmp_path))
    return make_valkey({"include": str(DEPLOY / "redis" / "redis.conf"), "aclfile": str(users)})


@pytest.fixture
def clients(server: ValkeyServer) -> Iterator[dict[str, redis.Redis]]:
    made = {
        user: redis.Redis(
            "127.0.0.1", server.port, username=user, password=password, protocol=2, socket_timeout=5
        )
        for user, password in PASSWORDS.items()
    }
    yield made
    for client in made.values():
        client.close()


def run(client: redis.Redis, command: tuple[str, ...]) -> None:
    client.execute_command(*command)  # type: ignore[no-untyped-call]


def peer(server: ValkeyServer, user: str) -> Peer:
    return Peer(replace(server.address(), username=user, password=PASSWORDS[user]), 5_000)


@pytest.mark.redis
async def test_a_sidecar_reads_with_the_reader_what_an_authority_writes(
    server: ValkeyServer,
) -> None:
    writer, reader = peer(server, "writer"), peer(server, "reader")
    halts = redis_keys.halts_key(DOMAIN)
    commands = [("SET", KEY, b"v"), ("HSET", halts, "f", b"h"), ("PUBLISH", CHANNEL, b"")]
    await writer.write(commands, b"t1")
    for side in (reader, writer):
        found = await side.read((KEY, redis_keys.head_key(DOMAIN)), (halts,), 1000, b"t2")
        assert found == {KEY: (b"v",), redis_keys.head_key(DOMAIN): (), halts: (b"h",)}
        side.close()


@pytest.mark.redis
async def test_the_reader_receives_published_messages(
    server: ValkeyServer, clients: dict[str, redis.Redis]
) -> None:
    channel = redis_keys.push_channel(DOMAIN)
    reader, heard = peer(server, "reader"), asyncio.Event()
    reader.listen(channel, lambda _: heard.set())
    await reader.read((KEY,), (), 1000, b"tag")
    async with asyncio.timeout(10):
        # Nobody may be subscribed yet: publish until somebody was.
        while not clients["writer"].publish(channel, b""):
            await asyncio.sleep(0)
        await heard.wait()
    reader.close()


@pytest.mark.redis
@pytest.mark.parametrize(
    "command",
    [
        ("SET", KEY, "x"), ("HSET", KEY, "a", "b"), ("PUBLISH", CHANNEL, ""), ("DEL", KEY),
        ("GET", "other"), ("GET", "eg:{other}:beat:x"), ("KEYS", "*"), ("FLUSHALL",),
        ("CONFIG", "GET", "*"), ("ACL", "LIST"), ("EVAL", "return 1", "0"), ("EXPIRE", KEY, "1"),
        ("SUBSCRIBE", "eg:{other}:push"), ("PSUBSCRIBE", "*"),
    ],
    ids=" ".join,
)  # fmt: skip
def test_the_reader_can_do_nothing_else(
    clients: dict[str, redis.Redis], command: tuple[str, ...]
) -> None:
    with pytest.raises(redis.exceptions.NoPermissionError):
        run(clients["reader"], command)


@pytest.mark.redis
@pytest.mark.parametrize(
    "command",
    [
        ("DEL", KEY), ("HDEL", KEY, "a"), ("RENAME", KEY, KEY + "2"), ("EXPIRE", KEY, "1"),
        ("SET", "other", "x"), ("SET", "eg:{other}:beat:x", "x"), ("PUBLISH", "other", ""),
        ("FLUSHALL",), ("CONFIG", "SET", "maxmemory", "1"), ("SHUTDOWN",), ("ACL", "LIST"),
        ("EVAL", "return 1", "0"), ("REPLICAOF", "127.0.0.1", "1"),
    ],
    ids=" ".join,
)  # fmt: skip
def test_the_writer_cannot_delete_signed_objects(
    clients: dict[str, redis.Redis], command: tuple[str, ...]
) -> None:
    with pytest.raises(redis.exceptions.NoPermissionError):
        run(clients["writer"], command)


@pytest.mark.redis
async def test_a_sidecar_writes_its_report_and_reads_its_proof(
    server: ValkeyServer,
) -> None:
    reader, writer = peer(server, "reader"), peer(server, "writer")
    reports, proofs = redis_keys.reports_key(DOMAIN), redis_keys.proofs_key(DOMAIN, "f" * 64)
    await writer.write([("HSET", proofs, "one", b"proof")], b"t1")
    want = ReadPeer(
        PeerId("p"), 1, (), (), 1000, ((proofs, "one"),), (("HSET", reports, "one", b"report"),)
    )
    found, wrote = await reader.execute(want, b"t2")
    assert wrote
    assert found == {redis_keys.field_name(proofs, "one"): (b"proof",)}
    assert (await writer.read((), (reports,), 1000, b"t3"))[reports] == (b"report",)
    heads = redis_keys.heads_key(DOMAIN)
    want = ReadPeer(PeerId("p"), 1, (), (), 1000, (), (("HSET", heads, "log", b"head"),))
    assert await reader.execute(want, b"t4") == ({}, True)
    for side in (reader, writer):
        side.close()


@pytest.mark.redis
async def test_a_denied_report_does_not_spoil_what_is_read(server: ValkeyServer) -> None:
    """Under the clock anchor a sidecar that may not write its reports serves all the same."""
    writer = peer(server, "writer")
    await writer.write([("SET", KEY, b"value")], b"t1")
    writer.close()
    want = ReadPeer(PeerId("p"), 1, (KEY,), (), 1000, (), (("HSET", KEY + ":x", "one", b"r"),))
    reader = peer(server, "reader")
    assert await reader.execute(want, b"t2") == ({KEY: (b"value",)}, False)
    assert reader.connected, "the connection is still in step"
    reader.close()


def test_the_writer_can_delete_only_reports_proofs_and_single_orders(
    clients: dict[str, redis.Redis],
) -> None:
    writer = clients["writer"]
    for key in (redis_keys.proofs_key("example", "0" * 64), redis_keys.reports_key("example")):
        run(writer, ("HSET", key, "a", "b"))
        run(writer, ("HDEL", key, "a"))
    run(writer, ("DEL", redis_keys.proofs_key("example", "0" * 64)))
    halts = redis_keys.halts_key("example")
    run(writer, ("HSET", halts, "a", "b"))
    run(writer, ("HDEL", halts, "a"))
    for command in (("UNLINK", halts), ("DEL", halts)):
        with pytest.raises(redis.exceptions.NoPermissionError):
            run(writer, command)


@pytest.mark.redis
async def test_a_client_without_an_account_is_refused(server: ValkeyServer) -> None:
    with pytest.raises(PeerError) as caught:
        await Peer(server.address(), 5_000).read((KEY,), (), 100, b"t")
    assert caught.value.fault is PeerFault.DENIED
    with pytest.raises(PeerError) as caught:
        await Peer(replace(server.address(), username="reader", password="x"), 5_000).read(
            (KEY,), (), 100, b"t"
        )


def test_rendering_leaves_no_password_no_comment_and_no_placeholder(tmp_path: Path) -> None:
    lines = render(tmp_path).splitlines()
    assert [line.split()[:2] for line in lines] == [
        ["user", "default"], ["user", "reader"], ["user", "writer"],
    ]  # fmt: skip
    text = "\n".join(lines)
    assert "@" not in text.replace("-@all", "")
    assert not any(password in text for password in PASSWORDS.values())


@pytest.mark.parametrize("domain", ["", "a b", "x/&~*", "A", "a;b"])
def test_attack_by_a_domain_that_contains_commands(tmp_path: Path, domain: str) -> None:
    with pytest.raises(subprocess.CalledProcessError):
        render(tmp_path, domain)


def test_peers_evict_only_keys_that_expire() -> None:
    lines = (DEPLOY / "redis" / "redis.conf").read_text().splitlines()
    for line in ("maxmemory-policy volatile-lru", "appendonly yes", "protected-mode yes"):
        assert line in lines
    assert not [line for line in lines if line.startswith(("replicaof", "cluster-"))]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_password_file_saved_on_windows_gives_the_same_accounts(tmp_path: Path, encoding) -> None:
    assert render(tmp_path, end="\r\n \r\n", encoding=encoding) == render(tmp_path)
