"""A real authority takes new keys, while it runs and when it starts."""

import asyncio
import signal
import socket

import pytest

from sidecar.core.objects import beat
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.authority.test_run import Authority
from tests.support import builders, rotation
from tests.system.integration.harness import HOST, LIMIT_S, Hand

pytestmark = pytest.mark.redis

ROLES = (Role.BEAT, Role.LOG, Role.WITNESS)
OLD = {role: builders.signer(role) for role in ROLES}
NEW = {role: builders.signer(role, 101) for role in ROLES}


@pytest.fixture
def hand(valkeys):
    made = Hand(valkeys, roles={**builders.ROLES, Role.WITNESS: (1, 1)})
    made.put(redis_keys.head_key("test"), made.put_epoch().sha256.encode())
    return made


@pytest.fixture
def authority(hand, tmp_path):
    made = Authority(
        tmp_path / "authority", hand, 1, keys={role.value: f"{role.value}.key" for role in ROLES},
        listen={"status": f"{HOST}:0", "public": f"{HOST}:0"},
    )  # fmt: skip
    install(made, OLD)
    yield made
    made.end(signal.SIGKILL)


def install(authority, keys):
    for role, key in keys.items():
        key.save(authority.folder / "next")
        (authority.folder / "next").replace(authority.folder / f"{role.value}.key")


def publish(hand, *key_sets):
    keys = {role: [one[role] for one in key_sets] for role in ROLES}
    hand.put(redis_keys.trust_key("test", 2), rotation.successor_bytes(hand.trust, keys))


async def logged(authority, fact, text=""):
    async with asyncio.timeout(LIMIT_S):
        while True:
            for line in authority.facts():
                if line.get("fact") == fact and text in line["detail"]:
                    return line
            await asyncio.sleep(0.02)


async def next_beat(hand, keys):
    """Return the next beat that is signed with these beat and log keys."""
    name = redis_keys.beat_key("test", keys[Role.BEAT].key_id)
    before = hand.clients[0].get(name)
    async with asyncio.timeout(LIMIT_S):
        while True:
            if (raw := hand.clients[0].get(name)) != before:
                body = beat.parse_unverified(raw)
                if body.gov_log.origin.endswith(keys[Role.LOG].key_id[:16]):
                    return body
            await asyncio.sleep(0.02)


@pytest.mark.campaign
async def test_replaced_key_files_are_used_once_the_trust_document_lists_them(hand, authority):
    authority.start()
    await next_beat(hand, OLD)
    (authority.folder / "beat.key").write_text("half a k")
    assert (await logged(authority, "key-file-unused", "beat.key"))["level"] == "warning"
    install(authority, NEW)
    await logged(authority, "key-pending")
    await logged(authority, "key-file-unused", "no valid log key")
    old = await next_beat(hand, OLD)

    publish(hand, OLD, NEW)
    new = await next_beat(hand, NEW)
    assert new.gov_log.size == 4, "the start, both trust documents and the epoch"
    await logged(authority, "key-adopted", "witness key")
    assert (authority.folder / f"governance-{OLD[Role.LOG].key_id[:16]}" / "checkpoint").exists()

    install(authority, {Role.LOG: OLD[Role.LOG]})
    again = await next_beat(hand, {**NEW, Role.LOG: OLD[Role.LOG]})
    assert again.gov_log.size == old.gov_log.size + 3, "the old log goes on: trust 2, stop, start"
    assert authority.end() == 0


@pytest.mark.campaign
async def test_a_restart_with_new_keys_keeps_the_state_and_finds_the_trust_document(
    hand, authority
):
    hand.put_order(hand.order())
    authority.start()
    await next_beat(hand, OLD)
    assert (await logged(authority, "halted"))["level"] == "warning"
    authority.end()
    for client in hand.clients:
        client.delete(redis_keys.halts_key("test"))
    publish(hand, NEW)
    install(authority, NEW)
    authority.start()
    made = await next_beat(hand, NEW)
    assert (made.trust.version, made.state) == (2, "halt")


@pytest.mark.campaign
async def test_a_first_start_with_new_keys_finds_the_trust_document_on_the_peers(hand, authority):
    publish(hand, NEW)
    install(authority, NEW)
    authority.start()
    assert (await next_beat(hand, NEW)).trust.version == 2

    other = builders.make_trust(expires=1 << 50)  # somebody sets up the same domain again
    raw = builders.epoch_bytes(other)
    sha256 = builders.open_epoch(raw, other).sha256
    hand.put(redis_keys.epoch_key("test", sha256), builders.epoch_bytes(other, signed_by=1))
    hand.put(redis_keys.head_key("test"), sha256.encode())
    assert "the old setup" in (await logged(authority, "epoch-denied"))["advice"]

    for server in hand.valkeys:
        server.stop()
    assert (await logged(authority, "too-few-peers"))["level"] == "error"


@pytest.mark.campaign
def test_an_unlisted_key_is_not_blamed_alone_if_no_peer_answers(hand, authority):
    install(authority, {Role.WITNESS: NEW[Role.WITNESS]})
    for server in hand.valkeys:
        server.stop()
    status, error = authority.refused()
    assert status == 69
    assert "lacks the role witness in version 1" in error
    assert "too few peers answered" in error


def test_a_taken_port_gives_one_line_and_no_record_of_a_start(authority):
    config = authority.folder / "authority.yaml"
    with socket.create_server((HOST, 0)) as taken:
        address = f"public: {HOST}:{taken.getsockname()[1]}"
        config.write_text(config.read_text().replace(f"public: {HOST}:0", address))
        status, error = authority.refused()
    assert (status, error.count("\n")) == (69, 0)
    assert not (authority.folder / "governance").exists()
