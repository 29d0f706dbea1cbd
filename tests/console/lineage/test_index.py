"""The index with its real child process: restarts, damage, and records that are not indexed."""

import asyncio
import fcntl
import sqlite3
from contextlib import asynccontextmanager, closing

import pytest

from sidecar.console.lineage import database, index, indexer, search
from sidecar.console.lineage.index import Index
from sidecar.console.lineage.status import Status
from sidecar.console.server.answers import ApiError
from tests.console.records import write_logs
from tests.support.waiting import until


@pytest.fixture
def written(tmp_path):
    return write_logs(tmp_path / "logs", 400, logs=2)


@asynccontextmanager
async def running(folders, state_dir):
    complaints = []
    subject = Index(folders, state_dir, complain=complaints.append)
    subject.complaints = complaints
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(subject.run())
        yield subject
        task.cancel()


async def count_when_ready(subject):
    await until(lambda: subject.status.state == "ready")
    return (await subject.read(lambda one: search.search(one, {"since": 0}))).total


def files(folder):
    return {path: path.stat().st_ctime_ns for path in (folder, *folder.rglob("*"))}


async def test_keeps_its_work_over_a_restart_and_writes_to_no_log(tmp_path, written):
    before, state = files(tmp_path / "logs"), tmp_path / "state"
    async with running([tmp_path / "logs"], state) as subject:
        assert await count_when_ready(subject) == written.decisions
    assert (state / database.FILE).stat().st_mode & 0o077 == 0
    with closing(sqlite3.connect(state / database.FILE)) as connection, connection:
        connection.execute("UPDATE decisions SET method = 'kept'")
    async with running(written.folders[:1], state) as subject:
        assert 0 < await count_when_ready(subject) < written.decisions
        rows = (await subject.read(lambda one: search.search(one, {}))).rows
        assert ({row["method"] for row in rows}, subject.complaints) == ({"kept"}, [])
    assert files(tmp_path / "logs") == before


def overwrite_header(logs):
    logs.file.write_bytes(b"not a database" * 100)


def overwrite_pages(logs):
    with logs.file.open("r+b") as file:
        file.seek(-8192, 2)
        file.write(b"\xff" * 8192)


def change_version(logs):
    with closing(sqlite3.connect(logs.file)) as connection:
        connection.execute(f"PRAGMA user_version = {database.VERSION + 1}")


@pytest.mark.parametrize("damage", [overwrite_header, overwrite_pages, change_version])
async def test_a_damaged_or_foreign_index_is_built_again(logs, written, damage):
    logs.update()
    logs.connection.close()
    damage(logs)
    async with running(logs.folders, logs.file.parent) as subject:
        await until(lambda: subject.complaints)
        assert await count_when_ready(subject) == written.decisions
        assert subject.complaints[0].startswith("The index is built again")


@pytest.mark.campaign
async def test_recovers_from_damage_and_from_a_kill_while_it_runs(tmp_path, written, monkeypatch):
    monkeypatch.setattr(index, "RETRY_S", 0.1)
    async with running([tmp_path / "logs"], tmp_path) as subject:
        await count_when_ready(subject)
        with closing(sqlite3.connect(tmp_path / database.FILE, timeout=30)) as connection:
            connection.execute("DROP INDEX by_time")
        with pytest.raises(ApiError, match="built again"):
            await count_when_ready(subject)
        assert await count_when_ready(subject) == written.decisions
        subject._process.kill()
        await until(lambda: "status -9" in subject.complaints[-1])
        assert await count_when_ready(subject) == written.decisions


async def test_the_indexer_ends_with_the_console(tmp_path, written):
    async with running([tmp_path / "logs"], None) as subject:
        await count_when_ready(subject)
        process, folder = subject._process, subject._path.parent
        process.stdin.close()
        assert await process.wait() == 0
    assert not folder.exists()


async def test_locates_a_decision_although_another_console_has_the_index(tmp_path, written):
    sample = written.samples[0]
    with (tmp_path / indexer.LOCK_FILE).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        async with running([tmp_path / "logs"], tmp_path) as subject:
            await until(lambda: subject.complaints)
            with pytest.raises(ApiError, match=r"its own state\.dir"):
                await subject.read(print)
            (location,) = await subject.locate(sample.decision_id)
            assert (location.record, location.folder in written.folders) == (sample, True)
            assert await subject.locate(f"{'0' * 16}-{sample.seq}") == []


async def test_without_folders_nothing_runs(tmp_path):
    subject = Index([], tmp_path)
    await subject.run()
    assert (subject.status, list(tmp_path.iterdir())) == (Status("off"), [])
