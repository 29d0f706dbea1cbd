"""The log store and the public port of an authority with mutual TLS, and their real clients."""

import asyncio
import json
import shutil
import signal
import subprocess
import sys

import aiohttp
import pytest

from sidecar.console.authorities import AuthorityWatcher
from sidecar.console.governance.governance_logs import GovernanceLogs
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.config import read
from sidecar.runtime.config.credential_files import TlsFiles
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.host import clock
from sidecar.terminal import UNAVAILABLE
from tests.authority import test_run
from tests.campaigns.log_store.test_log_store import PORT, SINK, StoreProcess
from tests.runtime.config import builders as configs
from tests.support import builders
from tests.support.tls import Authority
from tests.support.valkey import HOST
from tests.support.waiting import until

SERVER = {"certFile": "../server.pem", "keyFile": "../server.key", "clientCaFile": "../ca.pem"}
CLIENT = {"caFile": "../ca.pem", "certFile": "../client.pem", "keyFile": "../client.key"}
STORE_URL = f"https://{HOST}:{PORT}"


def issue_all(folder):
    """Write a new CA with a certificate for each side, and return the files of the client."""
    folder.mkdir(exist_ok=True)
    ca = Authority(folder)
    ca.issue("server")
    return TlsFiles(ca.file, *ca.issue("client", "client.example.org"))


async def answers(url, files):
    try:
        async with aiohttp.ClientSession() as session, session.get(url, ssl=files.load()) as reply:
            return reply.status == 200
    except aiohttp.ClientError:
        return False


@pytest.fixture
async def store(tmp_path):
    files, process = issue_all(tmp_path), StoreProcess(tmp_path)
    with process.config.open("a") as config:
        config.write(f"  tls: {json.dumps(SERVER).replace('../', '')}\n")
    await process.start()
    yield files
    await process.end(signal.SIGKILL)


@pytest.mark.sidecar(audit={"sinks": [SINK | CLIENT | {"url": f"{STORE_URL}/v1/records"}]})
async def test_a_store_takes_records_over_mutual_tls_and_follows_its_files(store, world, tmp_path):
    async def has_a_permit():
        return any(b'"permit"' in one.read_bytes() for one in tmp_path.glob("store/**/*.jsonl"))

    await world.open()
    await until(has_a_permit)
    url = f"{STORE_URL}/livez"
    assert not await answers(url, TlsFiles(store.ca))
    assert not await answers(url.replace("https", "http"), store)

    old_client = [shutil.copy(one, f"{one}.old") for one in (store.cert, store.key)]
    renewed = issue_all(tmp_path)
    await until(lambda: answers(url, renewed))
    assert not await answers(url, TlsFiles(renewed.ca, *map(tmp_path.joinpath, old_client)))


@pytest.mark.trust(roles={**builders.ROLES, Role.WITNESS: (1, 1)})
@pytest.mark.sidecar(audit__checkpointPeriod="50ms")
async def test_sidecar_console_and_command_reach_an_authority_over_mutual_tls(
    world, tmp_path, monkeypatch
):
    files, hand = issue_all(tmp_path), world.hand
    hand.put(redis_keys.head_key("test"), hand.put_epoch(routes=world.routes).sha256.encode())
    authority = test_run.Authority(
        tmp_path / "authority", hand, 1, tls=SERVER,
        keys={name: f"{name}.key" for name in ("beat", "log", "witness")},
        listen={"status": f"{HOST}:0", "public": f"{HOST}:0"},
    )  # fmt: skip
    for role in (Role.LOG, Role.WITNESS):
        builders.signer(role).save(authority.folder / f"{role.value}.key")

    async def is_cosigned():
        return (await world.state())["audit"]["acked"]

    authority.start()
    try:
        url = f"https://{HOST}:{await authority.port('public_listening')}"
        paths = dict(zip(CLIENT, map(str, files.files), strict=True))
        monkeypatch.setenv("EPOCHGATE_AUDIT__WITNESSES", json.dumps([{"url": url, **paths}]))
        await world.sidecar.start()
        await until(is_cosigned)
        await read_as_console(url, files, hand.trust)
        asked = ["verify", "--url", url, "--trust", str(authority.folder / "trust.json")]
        options = ["--tls-ca", files.ca, "--tls-cert", files.cert, "--tls-key", files.key]
        for count, status in ((0, UNAVAILABLE), (2, UNAVAILABLE), (6, 0)):
            words = [sys.executable, "-m", "sidecar", "governance", *asked, *options[:count]]
            done = await asyncio.to_thread(subprocess.run, words, capture_output=True, text=True)
            assert done.returncode == status, done.stderr
    finally:
        authority.end(signal.SIGKILL)


async def read_as_console(url, files, trust):
    watcher = AuthorityWatcher([url], clock.now, files)
    watching = asyncio.create_task(watcher.run())

    async def is_verified():
        log = await GovernanceLogs(files).read(watcher.statuses[0], [trust], [])
        return log.result == "verified" and log.records

    try:
        await until(is_verified)
    finally:
        watching.cancel()
        await asyncio.wait([watching])


def test_tls_without_a_public_port_is_refused(tmp_path):
    file = tmp_path / "authority.yaml"
    file.write_text(configs.AUTHORITY + "  tls: {certFile: server.pem}\n")
    with pytest.raises(ConfigError, match=r"needs listen\.public"):
        read.read_authority(file, {}, files=False)
