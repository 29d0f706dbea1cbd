"""Whoever has the token of one service cannot keep others from storing their records."""

import asyncio
import os
from collections import Counter
from contextlib import AsyncExitStack
from itertools import count

import pytest

from sidecar.audit.format import upload
from sidecar.audit.store import receiver, retention, shares, store
from sidecar.audit.store.log_store_metrics import LogStoreMetrics
from sidecar.audit.store.tokens import Tokens, service_token
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import read_log_store
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry import exposition
from tests.campaigns.log_store.parts import MASTER, TOKEN, Pod, assert_complete, files_of
from tests.campaigns.log_store.test_retention import HOUR_MS, make_old
from tests.runtime.config import builders

BUDGET = 1024 * 1024


@pytest.fixture
def start(tmp_path):
    """Return a new pod of a service, with some records."""
    numbers = count()

    def make(service, records=1):
        name = f"pod-{next(numbers)}"
        pod = Pod(tmp_path / name, name.encode(), service)
        pod.write(records)
        return pod

    return make


async def send(served, pod, *part, **changes):
    """Return "stored", or the reason of the refusal."""
    _, answer = await served.post(pod.body(*part, **changes), service_token(MASTER, pod.service))
    return answer.get("reason", "stored")


async def flood(served, start, service):
    """Start logs until one is refused, and return the reason."""
    for _ in range(100):
        if (result := await send(served, start(service))) != "stored":
            return result
    return "never refused"


async def occupy(served, pod, size_bytes):
    """Store the first record of a pod, make its copy this large, and start the store again."""
    assert await send(served, pod, 0, 1) == "stored"
    (served.copy_of(pod) / "conflict").write_bytes(os.urandom(size_bytes))
    await served.restart(disk_budget_bytes=BUDGET)


async def test_the_token_of_a_service_adds_only_to_logs_of_this_service(served, start):
    chat, search = start("chat"), start("search", 2)
    assert await send(served, search, 0, 1) == "stored"
    before, token = files_of(served.store.folder), service_token(MASTER, "chat")
    for body in (search.body(), start("invented").body()):
        assert (await served.post(body, token))[0] == 403
    for wrong in (token.replace("chat", "search"), MASTER, service_token(TOKEN, "search")):
        assert (await served.post(search.body(), wrong))[0] == 401
    assert files_of(served.store.folder) == before
    served.token_file.write_text(token)
    await chat.ship(served)
    assert_complete(served.copy_of(chat), chat)
    assert "another service" in (await search.ship(served, until_problem=True)).problem


async def test_the_shared_token_works_beside_the_others_until_it_is_turned_off(served, start):
    pod = start("chat")
    assert ((await served.post(pod.body()))[0], await send(served, pod)) == (200, "stored")
    assert served.receiver.shared_token_requests == 1
    served.shared = ""
    assert ((await served.post(pod.body()))[0], await send(served, pod)) == (401, "stored")
    served.master = ""
    assert (await served.post(pod.body(), service_token("", "chat")))[0] == 401
    assert Tokens(lambda: "", lambda: "").service_of("Bearer ") is None


def test_a_store_needs_one_of_its_two_secrets(tmp_path):
    file = tmp_path / "log-store.yaml"
    file.write_text(builders.LOG_STORE + "  masterFile: master\n")
    config = read_log_store(file, {}).config
    assert "neither" in str(*config.secret_problems())
    (tmp_path / "master").write_text(MASTER)
    assert (config.secret_problems(), config.token_file.load()) == ([], "")
    file.write_text(builders.LOG_STORE.replace("  tokenFile: token\n", ""))
    with pytest.raises(ConfigError, match="masterFile: is required"):
        read_log_store(file, {})


async def test_a_flood_leaves_room_for_a_larger_service_a_new_one_and_older_logs(served, start):
    large, older = start("search", 2), start("chat", 2)
    assert await send(served, older, 0, 1) == "stored"
    await occupy(served, large, BUDGET * 6 // 10)
    assert await flood(served, start, "chat") == "share"
    for pod in (large, older, start("embed")):
        assert await send(served, pod) == "stored"
    assert served.store.deleted_bytes == 0
    (said,) = served.said("refused")
    assert (said["service"], "kept for others" in said["why"]) == ("chat", True)
    metrics = exposition.render(LogStoreMetrics(served.store, served.receiver), "")[0].decode()
    assert 'refused_batches_total{reason="share"} 1.0' in metrics
    assert 'service_bytes{service="search"}' in metrics
    shipper = await start("chat", 40).ship(served, until_problem=True)
    assert "for other services and pods" in shipper.problem


async def test_the_log_that_adds_most_is_refused_first_and_empty_segments_count(served, start):
    greedy, quiet = start("chat", 20), start("chat", 2)
    assert await send(served, quiet, 0, 1) == "stored"
    await occupy(served, greedy, BUDGET * 3 // 4)
    results = [await send(served, greedy, n, n + 1, segments=(4 * n,)) for n in range(1, 7)]
    assert (results[0], "share" in results) == ("stored", True)
    assert await send(served, quiet) == "stored"


async def test_a_log_has_a_limited_number_of_segments(served, start, monkeypatch):
    monkeypatch.setattr(store, "SEGMENTS_MAX", 4)
    pod = start("chat")
    assert [await send(served, pod, segments=(last,)) for last in (4, 3)] == ["share", "stored"]


async def test_a_round_prunes_at_a_limited_number_of_places(served, start, monkeypatch):
    monkeypatch.setattr(store, "PRUNE_PLACES_MAX", 1)
    await served.restart(retention_ms=HOUR_MS)
    pod = start("chat", 12)
    for segment in (1, 2):
        await pod.ship(served)
        pod.prune(segment)
    await pod.ship(served)
    make_old(sorted(served.copy_of(pod).glob("*.jsonl"))[:2], 5)
    for rounds in (1, 2):
        served.store.delete_old(clock.now().wall)
        assert len(served.said("pruned")) == rounds


def fill(room, service, logs, free):
    """Let the logs add bytes in turn until all are refused; return what is still free."""
    while logs:
        log = logs.pop(0)
        room.set_room(free, is_short=True)
        try:
            room.check(service, log, 100)
        except shares.ShareError:
            continue
        room.add(service, log, 100)
        free -= 100
        logs.append(log)
    return free


def test_many_logs_take_at_most_half_of_the_room_until_it_is_given_back():
    room, logs = shares.Shares(1000), [str(number) for number in range(100)]
    assert fill(room, "chat", [*logs], 100_000) >= 50_000
    assert fill(room, "chat", [*logs], 50_000) == 50_000
    room.release("chat", 40_000, None)
    assert fill(room, "chat", [*logs], 50_000) < 50_000
    room.set_room(10**6, is_short=False)
    assert fill(room, "chat", [*logs], 10_000) < 10_000


@pytest.mark.parametrize("is_short", [False, True])
def test_logs_that_are_started_in_masses_or_in_a_shortage_count_as_one(monkeypatch, is_short):
    monkeypatch.setattr(shares, "STARTS_PER_HOUR", 1000 if is_short else 1)
    room, logs = shares.Shares(1000), [str(number) for number in range(500)]
    room.start_log("chat", "older")
    room.set_room(100_000, is_short=is_short)
    for log in logs:
        room.start_log("chat", log)
    free = fill(room, "chat", logs, 100_000)
    assert free - fill(room, "chat", ["older"], free) > 10_000


async def test_the_last_files_of_a_volume_are_shared_too(served, start, monkeypatch):
    real = os.statvfs(served.store.folder)

    def statvfs(_):
        left = 100 - len(list(served.store.folder.rglob("*")))
        return os.statvfs_result((*real[:5], 1000, left, left, *real[8:]))

    monkeypatch.setattr(store.os, "statvfs", statvfs)
    assert await flood(served, start, "chat") == "share"
    assert await send(served, start("search")) == "stored"


async def test_a_service_has_a_limited_number_of_logs_also_after_a_restart(served, start):
    await served.restart(logs_max=2)
    older, damaged = start("chat", 2), start("chat")
    assert [await send(served, pod, 0, 1) for pod in (older, damaged)] == ["stored"] * 2
    assert await send(served, start("chat")) == "logs"
    aside = served.store.folder / store.SET_ASIDE
    aside.mkdir()
    served.copy_of(damaged).rename(aside / "copy.1")
    await served.restart()
    pods = (start("chat"), older, start("search"))
    assert [await send(served, pod) for pod in pods] == ["logs", "stored", "stored"]


async def test_a_flood_does_not_make_min_retention_delete_the_logs_of_others(served, start):
    small = start("search")
    assert await send(served, small) == "stored"
    make_old([served.copy_of(small), *served.copy_of(small).iterdir()], 5)
    await occupy(served, start("chat"), BUDGET * 8 // 10)
    await served.restart(min_retention_ms=HOUR_MS)
    served.store.delete_old(clock.now().wall)
    assert served.copy_of(small).exists()
    assert served.store.service_bytes["search"] == retention.disk_bytes(served.copy_of(small))


def test_the_memory_for_open_copies_is_limited_for_each_service(served, start, monkeypatch):
    monkeypatch.setattr(store, "OPEN_BYTES", store.COPY_BYTES)
    opened, real = Counter(), store.StoredLog

    def open_copy(folder, key):
        opened[key] += 1
        return real(folder, key)

    monkeypatch.setattr(store, "StoredLog", open_copy)
    pods = [start("chat"), start("chat"), start("search")]
    for pod in pods * 2:
        assert served.store.add(upload.open_upload(pod.body()), pod.body()) == 1
    assert [opened[pod.key] for pod in pods] == [1, 2, 1]


async def test_slow_requests_leave_places_for_other_services_and_addresses(served, start):
    token = service_token(MASTER, "chat")
    head = f"Host: s\r\nAuthorization: Bearer {token}\r\nContent-Length: 9\r\nExpect: 100-continue"
    async with AsyncExitStack() as opened:

        async def stall(*sources):
            for source in sources:
                reader, writer = await asyncio.open_connection(
                    "127.0.0.1", served.port, local_addr=(source, 0)
                )
                opened.callback(writer.close)
                writer.write(f"POST {receiver.PATH} HTTP/1.1\r\n{head}\r\n\r\n".encode())
                await reader.readuntil(b"\r\n\r\n")

        await stall(*["127.0.0.2"] * receiver.REQUESTS_MAX)
        assert await send(served, start("chat")) == "stored"
        await stall(*(f"127.0.0.{3 + number}" for number in range(receiver.REQUESTS_MAX)))
        assert await send(served, start("chat")) == "busy"
        assert await send(served, start("search")) == "stored"


async def test_slow_writes_leave_threads_for_other_services(served, start, monkeypatch):
    loop, release, add = asyncio.get_running_loop(), asyncio.Event(), served.store.add
    blocked = asyncio.Semaphore(0)

    def slow_add(sent, body):
        if sent.header.service == "chat":
            loop.call_soon_threadsafe(blocked.release)
            asyncio.run_coroutine_threadsafe(release.wait(), loop).result()
        return add(sent, body)

    monkeypatch.setattr(served.store, "add", slow_add)
    pod = start("chat")
    slow = [asyncio.create_task(send(served, pod)) for _ in range(receiver.THREADS + 1)]
    try:
        async with asyncio.timeout(10):
            for _ in range(receiver.SERVICE_THREADS):
                await blocked.acquire()
            assert await send(served, start("search")) == "stored"
    finally:
        release.set()
        await asyncio.gather(*slow)
