"""Passwords and certificates of peers are replaced while a sidecar serves requests."""

import asyncio
import os
import signal

import pytest
import yaml

from tests.campaigns.peers.fleet import Fleet
from tests.support.replacing import SecretVolume
from tests.support.tls import Authority, TlsServer
from tests.support.valkey import HOST
from tests.system.integration.harness import LIMIT_S

USER = "reader"
LONG_MS = 4_000  # a busy machine renews such a lease in time


def configure(sidecar, workers=1, **keys):
    """Add keys to each peer in the configuration of a sidecar that has not started yet."""
    path = sidecar.folder / "sidecar.yaml"
    document = yaml.safe_load(path.read_text())
    document["spec"]["workers"] = workers
    for peer in document["spec"]["sync"]["peers"]:
        peer.update(keys)
    path.write_text(yaml.safe_dump(document))


def change_user(peers, *rules):
    for peer in peers:
        peer.do("ACL", "SETUSER", USER, *rules)


@pytest.fixture
def user(peers):
    """Create a user with the password `first` on all peers."""
    change_user(peers, "reset", "on", ">first", "~*", "&*", "+@all")
    yield USER
    for peer in peers:
        peer.do("ACL", "DELUSER", USER)


async def said(world, event):
    """Wait for a log line, and return its fields."""
    async with asyncio.timeout(LIMIT_S):
        while True:
            for fact in world.sidecar.facts():
                if fact.get("event") == event:
                    return fact
            await asyncio.sleep(0.01)


async def serve_for(world, duration_ms):
    """Send requests for some time; none may be denied."""
    end = asyncio.get_running_loop().time() + duration_ms / 1000
    while asyncio.get_running_loop().time() < end:
        status, reason, _ = await world.ask()
        assert (status, reason) == (200, "")


@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.trust(ttl_ms=LONG_MS)
@pytest.mark.short_lease
async def test_a_rotated_password_of_all_peers_denies_nothing(
    world, peers, user, tmp_path, workers
):
    volume = SecretVolume(tmp_path / "volume", {"password": b"first\n"})
    password = str(volume.folder / "password")
    configure(world.sidecar, workers, username=user, passwordFile=password)
    await world.open()
    change_user(peers, ">other")
    # The authority runs in this loop, and must not wait for a busy disk.
    await asyncio.to_thread(volume.replace, {"password": b"other\n"})
    change_user(peers, "<first")
    for peer in peers:
        peer.do("CLIENT", "KILL", "USER", user)
    await serve_for(world, 2 * LONG_MS)
    assert await said(world, "credentials_read")


async def test_sighup_reloads_credentials(world, user, tmp_path):
    password = tmp_path / "password"
    password.write_text("first")
    configure(world.sidecar, username=user, passwordFile=str(password))
    await world.open()
    password.write_text("")
    os.kill(world.sidecar.pid, signal.SIGHUP)
    kept = await said(world, "credentials_kept")
    assert (
        kept["why"]
        == f"passwordFile {password}: must contain only the password, in one line, but is empty"
    )
    await serve_for(world, 100)


@pytest.mark.short_lease
async def test_authority_and_sidecar_follow_when_certificates_and_passwords_all_change(
    service, tmp_path
):
    """The three peers require client certificates, as Redis does by default."""
    old, new = Authority(tmp_path, "old"), Authority(tmp_path, "new")

    def files(password, *authorities):
        cert, key = old.issue("client")
        trusted = b"".join(authority.file.read_bytes() for authority in authorities)
        return {
            "ca.pem": trusted, "client.pem": cert.read_bytes(), "client.key": key.read_bytes(),
            "password": password,
        }  # fmt: skip

    volume = SecretVolume(tmp_path / "volume", files(b"first", old))
    keys = {"caFile": "ca.pem", "certFile": "client.pem", "keyFile": "client.key"}
    keys = {key: str(volume.folder / name) for key, name in keys.items()}
    keys |= {"username": USER, "passwordFile": str(volume.folder / "password")}
    servers = [TlsServer(tmp_path / f"p{n}", old, {"tls-auth-clients": "yes"}) for n in range(3)]
    fleet = None
    try:
        for server in servers:
            server.start()
        change_user(servers, "reset", "on", ">first", "~*", "&*", "+@all")
        fleet = Fleet(
            tmp_path, "rotated",
            [
                {"id": f"p{number}", "url": f"rediss://{HOST}:{server.port}", **keys}
                for number, server in enumerate(servers)
            ],
            service.port,
        )  # fmt: skip
        await fleet.start()
        change_user(servers, ">other")
        volume.replace(files(b"other", old, new))
        change_user(servers, "<first")
        for number, server in enumerate(servers):
            cert, key = new.issue(f"renewed-{number}")
            server.do("CONFIG", "SET", "tls-cert-file", str(cert), "tls-key-file", str(key))
            server.ca = new
            server.do("CLIENT", "KILL", "USER", USER)
        before = await fleet.committed()
        assert set(await fleet.ask(1.5 * fleet.ttl_ms / 1000)) == {"200"}
        assert await fleet.committed() > before
    finally:
        if fleet is not None:
            fleet.stop()
        for server in servers:
            server.stop()
