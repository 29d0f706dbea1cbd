"""A real sidecar, the process `epochgate run log-store`, and the commands that read its logs."""

import asyncio
import io
import json
import re
import signal
import subprocess
import sys
import tarfile

import aiohttp
import click
import pytest

from sidecar.audit.store import listing
from sidecar.audit.store.log_store_metrics import LogStoreMetrics
from sidecar.audit.store.run import run_log_store
from sidecar.audit.store.tokens import service_token
from sidecar.cli.audit import stored_logs
from sidecar.cli.main import main
from sidecar.core.wording import format_time_ms
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import read_log_store
from sidecar.terminal import CliError
from tests.campaigns.log_store.parts import MASTER, TOKEN, Pod, lines_of
from tests.runtime.config import builders
from tests.support.paths import ROOT
from tests.support.valkey import free_port
from tests.system.integration.harness import LIMIT_S

PORT = free_port()
SINK = {
    "name": "store", "kind": "log-store", "url": f"http://127.0.0.1:{PORT}/v1/records",
    "tokenFile": "../token",
}  # fmt: skip


class StoreProcess:
    def __init__(self, folder):
        self.logs = folder / "store" / "logs"
        self.config = folder / "log-store.yaml"
        self.config.write_text(
            builders.LOG_STORE.replace(":0", f":{PORT}") + "  masterFile: master\n"
        )
        (folder / "token").write_text(f"{TOKEN}\n")
        self.child = None

    async def start(self):
        self.child = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "sidecar", "run", "log-store", "--config", self.config,
            stdout=subprocess.PIPE,
        )  # fmt: skip
        await self.until("public_listening")

    async def until(self, event):
        async with asyncio.timeout(LIMIT_S):
            while json.loads(await self.child.stdout.readline())["event"] != event:
                pass

    async def end(self, number):
        child, self.child = self.child, None
        if child is None:
            return None
        child.send_signal(number)
        await child.communicate()
        return child.returncode


@pytest.fixture
async def process(tmp_path):
    made = StoreProcess(tmp_path)
    await made.start()
    yield made
    await made.end(signal.SIGKILL)


@pytest.fixture
def run(capsysbinary):
    def call(*words):
        with pytest.raises(SystemExit) as ended:
            main([str(word) for word in words])
        out, err = capsysbinary.readouterr()
        assert not ended.value.code, out + err
        return out

    return call


@pytest.mark.sidecar(audit={"sinks": [SINK]}, workers=2)
async def test_the_logs_of_a_pod_outlive_it_although_the_store_was_down_at_its_end(
    world, process, run, tmp_path
):
    await world.open()
    async with asyncio.timeout(LIMIT_S):
        while not all((await world.state())["sinks"]["store"]["logs"].values()):
            await asyncio.sleep(0.02)
    assert await process.end(signal.SIGKILL) == -signal.SIGKILL
    await world.until(200)
    async with asyncio.timeout(LIMIT_S):
        while not (await world.state())["sinks"]["store"]["why"]:
            await asyncio.sleep(0.02)
    ending = asyncio.create_task(asyncio.to_thread(world.sidecar.end))
    async with asyncio.timeout(LIMIT_S):
        while sum(record["type"] == "stop" for record in world.sidecar.records()) < 3:
            await asyncio.sleep(0.02)
    await process.start()
    assert await ending == 0

    logs = json.loads(run("audit", "list", process.logs, "-o", "json"))["logs"]
    assert [(log["service"], log["state"]) for log in logs] == [("chat", ["ended"])] * 3
    assert sum(log["records"] for log in logs) == len(world.sidecar.records())
    service = process.logs / "chat"
    verified = json.loads(run("audit", "verify", service, "-o", "json"))
    assert [log["tail_records"] for log in verified["logs"].values()] == [0, 0, 0]
    decision = world.service.seen[-1]
    assert decision.encode() in run("audit", "query", service, "--decision", "permit")
    run("audit", "export", service, tmp_path / "tiles")
    run("proof", "get", service, decision, "-O", tmp_path / "proof.json")
    keys = [f"--key={path.read_text()}" for path in world.sidecar.journal.rglob("log.vkey")]
    trust = world.sidecar.folder / "trust.json"
    run("proof", "verify", tmp_path / "proof.json", *keys, "--trust", trust)


async def test_the_process_has_probes_and_metrics_and_follows_its_token_file(
    process, pod, tmp_path
):
    pod.write(2)
    async with aiohttp.ClientSession(f"http://127.0.0.1:{PORT}") as session:

        async def post(token):
            headers = {"Authorization": f"Bearer {token}"}
            async with session.post("/v1/records", data=pod.body(), headers=headers) as answer:
                return answer.status

        assert await post(TOKEN) == 200
        (tmp_path / "token").write_text("next")
        process.child.send_signal(signal.SIGHUP)
        await process.until("credentials_read")
        assert (await post(TOKEN), await post("next")) == (401, 200)
        (tmp_path / "token").unlink()
        (tmp_path / "master").write_text(f"{MASTER}\r\n")
        process.child.send_signal(signal.SIGHUP)
        for _ in ("token", "master"):
            await process.until("credentials_read")
        assert (await post("next"), await post(service_token(MASTER, "chat"))) == (401, 200)
        for path in ("/livez", "/readyz", "/v1/state", "/metrics"):
            async with session.get(path) as answer:
                assert answer.status == 200
                text = await answer.text()
    assert "epochgate_log_store_records_total 2.0" in text
    assert 'epochgate_log_store_refused_batches_total{reason="token"} 2.0' in text
    names, page = r"epochgate_log_store_\w+", (ROOT / "docs/reference/audit.md").read_text()
    assert set(re.findall(names, page)) == set(re.findall(names, text))
    second = await asyncio.to_thread(
        subprocess.run,
        [sys.executable, "-m", "sidecar", "run", "log-store", "--config", process.config],
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert (second.returncode, "only one log store" in second.stderr) == (69, True)
    assert await process.end(signal.SIGTERM) == 0


async def test_a_store_does_not_start_without_a_token(tmp_path, run):
    config = StoreProcess(tmp_path).config
    assert run("config", "check", config).startswith(b"ok: ")
    assert b"720h" in run("config", "show", config).replace(b"30d", b"720h")
    (tmp_path / "token").write_text("\n")
    assert b"but see the warnings" in run("config", "check", config)
    with pytest.raises(ConfigError, match="is empty"):
        await run_log_store(config)


@pytest.mark.parametrize("variable", ["EPOCHGATE_RETENTION", "EPOCHGATE_MIN_RETENTION"])
def test_a_retention_of_minutes_is_taken_for_a_mistake(tmp_path, variable):
    with pytest.raises(ConfigError, match="at least 1h"):
        read_log_store(StoreProcess(tmp_path).config, {variable: "30m"})


async def test_logs_are_listed_by_pod_and_period(served, pod, tmp_path, run):
    later = Pod(tmp_path / "later", b"two")
    pod.write(2)
    later.write(3, at_ms=7_200_000)
    await served.post(pod.body())
    await served.post(later.body(pod="models/chat-2\x1b[2J"))
    first, second = sorted(listing.find(served.store.folder), key=lambda log: log.first_ms)
    between = format_time_ms(first.last_ms + 1)

    def listed(*options):
        found = json.loads(run("audit", "list", tmp_path, "-o", "json", *options))
        return [log["records"] for log in found["logs"] if log["service"]]

    assert (listed(), listed("--since", between), listed("--until", between)) == ([2, 3], [3], [2])
    assert (listed("--pod", "chat-2"), listed("--service", "embed")) == ([3], [])
    table = run("audit", "list", served.store.folder)
    assert str(second.folder).encode() in table
    assert b"\x1b" not in table


async def test_a_log_that_grows_while_it_is_packed_can_be_verified(pod, tmp_path, run, monkeypatch):
    """The log grows after each file that the command adds to the archive."""
    pod.write(5)
    add_file = tarfile.TarFile.addfile

    def add_and_grow(*arguments):
        add_file(*arguments)
        pod.write(3)

    monkeypatch.setattr(tarfile.TarFile, "addfile", add_and_grow)
    with tarfile.open(fileobj=io.BytesIO(run("audit", "pack", pod.folder))) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # not in Python 3.11.2
        archive.extractall(tmp_path / "fetched")
    fetched = tmp_path / "fetched" / "audit"
    assert run("audit", "verify", fetched).startswith(b"verified")
    assert lines_of(fetched)[:5] == pod.lines[:5]


def test_nothing_is_packed_from_a_folder_without_logs_or_to_a_terminal(pod, tmp_path, monkeypatch):
    with pytest.raises(CliError, match="contains no audit log"):
        stored_logs.pack.callback(tmp_path)
    pod.write(1)
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    with pytest.raises(click.UsageError, match="without -t"):
        stored_logs.pack.callback(pod.folder)


async def test_the_metrics_divide_the_budget_into_used_and_free_space(served, pod):
    await served.restart(disk_budget_bytes=1_000_000)
    pod.write(2)
    await pod.ship(served)
    sample = {
        family.name.removeprefix("epochgate_log_store_"): family.samples[0].value
        for family in LogStoreMetrics(served.store, served.receiver).collect()
        if family.samples
    }
    assert (sample["logs"], sample["used_bytes"] + sample["free_bytes"]) == (1, 1_000_000)
    assert sample["used_bytes"] > sum(map(len, pod.lines))
