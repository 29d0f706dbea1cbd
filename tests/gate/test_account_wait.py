"""The sidecar of a pod waits for the password of its service."""

import asyncio

import aiohttp
import pytest

from sidecar.gate import account_wait, run
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.sources.pod_account import VARIABLE
from tests.runtime.config.sources.test_pod_account import CONFIG
from tests.support import builders


@pytest.fixture
def file(tmp_path, monkeypatch):
    (tmp_path / "trust.json").write_bytes(builders.trust_bytes())
    (tmp_path / "sidecar.yaml").write_text(CONFIG)
    monkeypatch.setenv(VARIABLE, str(tmp_path / "own"))
    monkeypatch.setenv("EPOCHGATE_LISTEN__STATUS", "127.0.0.1:0")
    monkeypatch.setattr(account_wait, "POLL_S", 0.01)
    return tmp_path / "sidecar.yaml"


async def test_the_sidecar_is_alive_and_unready_until_it_has_its_password(file, monkeypatch):
    opened, open_port = asyncio.Future(), account_wait.open_status_port

    async def watched(*arguments):
        opened.set_result(await open_port(*arguments))
        return opened.result()

    async def start(loaded, *_, **__):
        started.append(loaded.config)

    started = []
    monkeypatch.setattr(account_wait, "open_status_port", watched)
    monkeypatch.setattr(run, "run_control_plane", start)
    async with asyncio.timeout(10), aiohttp.ClientSession() as session:
        reading = asyncio.create_task(run.run_sidecar(file))
        await asyncio.wait([reading, opened], return_when=asyncio.FIRST_COMPLETED)
        assert not reading.done(), reading.exception()
        url = f"http://127.0.0.1:{(await opened).addresses[0][1]}"
        async with (
            session.get(f"{url}/livez") as alive,
            session.get(f"{url}/readyz?local") as ready,
        ):
            assert (alive.status, ready.status) == (200, 503)
            assert "epochgate cluster credentials" in (await ready.json())["problem"]
        assert not reading.done()
        (file.parent / "own").write_text("late\n")
        await reading
    assert [config.sync.peers[0].password for config in started] == ["late"]
    assert not opened.result().addresses


async def test_another_fault_of_the_configuration_still_ends_the_sidecar(file):
    file.write_text(CONFIG + "  unknown: 1\n")
    with pytest.raises(ConfigError, match="unknown key"):
        await account_wait.read_when_ready(file)
