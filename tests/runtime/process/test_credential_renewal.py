"""Log lines about replaced files."""

import asyncio
import io
import json

from sidecar.runtime.config.credential_files import SecretFile
from sidecar.runtime.host import credentials
from sidecar.runtime.process import credential_renewal
from sidecar.runtime.telemetry import logs


async def test_a_changed_file_and_one_that_cannot_be_used_are_logged_without_the_secret(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(credentials, "WAIT_S", 30)
    output, file = io.StringIO(), tmp_path / "password"
    credential_renewal.watch(logs.setup("info", output, lambda level: None))
    try:
        file.write_text("hunter2")
        password = credentials.shared(SecretFile("passwordFile", file))
        for text in ("hunter2", "hunter3", "", "", "hunter3"):
            file.write_text(text)
            await password.current()
    finally:
        credentials.set_listener(lambda change: None)
    lines = [json.loads(line) for line in output.getvalue().splitlines()]
    assert [(line["level"], line["event"], line["files"]) for line in lines] == [
        ("info", "credentials_read", [str(file)]),
        ("warning", "credentials_kept", [str(file)]),
        ("info", "credentials_read", [str(file)]),
    ]
    assert (
        lines[1]["why"]
        == f"passwordFile {file}: must contain only the password, in one line, but is empty"
    )
    assert "hunter" not in output.getvalue()


async def test_files_are_checked_without_new_connections(tmp_path, monkeypatch):
    monkeypatch.setattr(credential_renewal, "PERIOD_S", 0.01)
    file, found = tmp_path / "password", asyncio.Queue()
    file.write_text("first")
    password = credentials.shared(SecretFile("passwordFile", file))
    loop = asyncio.get_running_loop()
    password.subscribe(lambda value: loop.call_soon_threadsafe(found.put_nowait, value))
    credential_renewal.watch(logs.setup("info", io.StringIO(), lambda level: None))
    try:
        async with asyncio.timeout(30):
            assert await found.get() == "first"
            file.write_text("other")
            while await found.get() != "other":
                pass
    finally:
        credentials.set_listener(lambda change: None)
