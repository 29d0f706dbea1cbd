"""Records in real streams: whole batches, in order, also after failures of the server."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sidecar.audit.sinks import shipper
from sidecar.audit.sinks.exporter import RefusedError, SinkError
from sidecar.audit.sinks.feed import Entry
from sidecar.audit.sinks.redis_stream import RedisStream
from sidecar.core.peers import redis_keys
from tests.audit.journals import ORIGIN
from tests.audit.sinks.parts import Clock, ShipperRig, entries, invented, settings
from tests.support.valkey import HOST, ValkeyServer

pytestmark = pytest.mark.redis
KEY = redis_keys.audit_key("test", ORIGIN)


@pytest.fixture(scope="module")
def one_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ValkeyServer]:
    server = ValkeyServer(tmp_path_factory.mktemp("sink")).start()
    yield server
    server.stop()


@pytest.fixture
def server(one_server: ValkeyServer) -> ValkeyServer:
    if not one_server.running:
        one_server.start()
    one_server.do("FLUSHALL")
    one_server.do("CONFIG", "SET", "maxmemory", "0")
    return one_server


def stream(server: ValkeyServer, **changes: Any) -> RedisStream:
    return RedisStream(settings("redis", f"redis://{HOST}:{server.port}", **changes), "test")


def held(server: ValkeyServer) -> list[tuple[int, bytes]]:
    with server.client() as client:
        found: Any = client.xrange(KEY)
    return [(int(fields[b"seq"]), fields[b"line"]) for _, fields in found]


def read_once(server: ValkeyServer) -> list[int]:
    """Return the record numbers of the stream, as documented for readers: skip repeated records."""
    numbers: list[int] = []
    for seq, _ in held(server):
        if not numbers or seq > numbers[-1]:
            numbers.append(seq)
    return numbers


async def test_every_record_is_an_entry_of_the_stream_of_its_log(
    folder: Path, server: ValkeyServer
) -> None:
    sent = entries(folder, 10)
    exporter = stream(server)
    assert await exporter.send(ORIGIN, sent) == 0
    await exporter.close()
    assert held(server) == [(entry.seq, entry.line) for entry in sent]
    assert KEY == "eg:{test}:audit:epochgate/test/pod-1"


async def test_the_length_of_a_stream_can_be_limited(server: ValkeyServer) -> None:
    exporter = stream(server, max_len=100)
    await exporter.send(ORIGIN, invented(400))
    await exporter.close()
    kept = [seq for seq, _ in held(server)]
    assert 100 <= len(kept) < 400
    assert kept == list(range(400 - len(kept), 400))


async def test_a_full_server_adds_nothing_of_a_batch(folder: Path, server: ValkeyServer) -> None:
    exporter = stream(server)
    server.do("CONFIG", "SET", "maxmemory", "1")
    with pytest.raises(SinkError, match=r"answered: .*maxmemory"):
        await exporter.send(ORIGIN, entries(folder, 10))
    assert held(server) == []
    server.do("CONFIG", "SET", "maxmemory", "0")
    await exporter.send(ORIGIN, entries(folder, 10))
    await exporter.close()
    assert len(held(server)) == 10


async def test_a_server_that_refuses_one_record_adds_nothing_of_the_batch(
    server: ValkeyServer,
) -> None:
    server.do("CONFIG", "SET", "proto-max-bulk-len", str(1024 * 1024))
    exporter = stream(server)
    batch = [*invented(5), Entry(5, 0, b"x" * (2 * 1024 * 1024)), *invented(2)]
    with pytest.raises(SinkError):
        await exporter.send(ORIGIN, batch)
    await exporter.close()
    server.do("CONFIG", "SET", "proto-max-bulk-len", str(512 * 1024 * 1024))
    assert held(server) == []


async def test_the_error_has_the_message_of_the_server_and_no_record(folder, server):
    server.do("SET", KEY, "no stream")
    exporter = stream(server)
    with pytest.raises(SinkError, match=r"^answered: \W*WRONGTYPE Operation against"):
        await exporter.send(ORIGIN, entries(folder, 3))
    await exporter.close()


@pytest.mark.parametrize(
    ("reply", "says"),
    [(b"LOADING the dataset", "still loading"), (b"CLUSTERDOWN Hash slot not served", "cluster")],
)
async def test_a_server_that_loads_or_is_part_of_a_cluster_is_named(reply, says):
    async def talk(reader, writer):
        await reader.readuntil(b"EXEC\r\n")
        writer.write(b"+OK\r\n-%s\r\n-EXECABORT discarded\r\n" % reply)
        writer.close()

    async with await asyncio.start_server(talk, HOST, 0) as listener:
        url = f"redis://{HOST}:{listener.sockets[0].getsockname()[1]}"
        exporter = RedisStream(settings("redis", url), "test")
        with pytest.raises(SinkError, match=says):
            await exporter.send(ORIGIN, invented(1))
        await exporter.close()


async def test_a_missing_permission_is_a_refusal(
    folder: Path, server: ValkeyServer, tmp_path: Path
) -> None:
    server.do("ACL", "SETUSER", "low", "on", ">pw", "~eg:*", "+ping", "+multi", "+exec")
    password = tmp_path / "password"
    for word in ("pw", "wrong"):
        password.write_text(word)
        exporter = stream(server, username="low", password_file=password)
        with pytest.raises(RefusedError, match="permission") as refused:
            await exporter.send(ORIGIN, entries(folder, 3))
        assert "wrong" not in str(refused.value)
        await exporter.close()
    assert held(server) == []


async def test_the_documented_permissions_are_sufficient(
    folder: Path, server: ValkeyServer, tmp_path: Path
) -> None:
    password = tmp_path / "password"
    password.write_text("pw")
    server.do("ACL", "SETUSER", "writer", "on", ">pw", "~eg:{test}:audit:*", "+multi", "+exec",
              "+xadd")  # fmt: skip
    exporter = stream(server, username="writer", password_file=password)
    await exporter.send(ORIGIN, entries(folder, 3))
    await exporter.close()
    assert len(held(server)) == 3


async def test_a_frozen_server_gets_every_record_once_it_runs_again(
    whole: Path, server: ValkeyServer, clock: Clock
) -> None:
    """The server may add the batch that it did not answer, and then the repeated batch too."""
    exporter = stream(server)
    server.pause()
    rig = ShipperRig(whole, exporter, clock, timeout_ms=200)
    await rig.run(lambda: rig.shipper.failures >= 1)
    assert rig.shipper.problem == "no answer within 0.2 s"
    server.resume()
    await ShipperRig(whole, exporter, clock).run()
    await exporter.close()
    assert read_once(server) == list(range(40))


async def test_a_restarted_server_gets_the_records_that_it_had_not_acknowledged(
    whole: Path, server: ValkeyServer, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shipper, "BATCH_RECORDS", 5)
    exporter = stream(server)
    rig = ShipperRig(whole, exporter, clock)
    await rig.run(lambda: rig.shipper.records >= 10)
    acknowledged = rig.shipper.records
    server.stop()
    await rig.run(lambda: "cannot be reached" in rig.shipper.problem)
    server.start()  # empty, because it keeps nothing on the disk
    await rig.run()
    await exporter.close()
    assert read_once(server) == list(range(acknowledged, 40))
    assert rig.shipper.records == 40, "each record is acknowledged once"


async def test_a_late_response_is_not_taken_for_that_of_the_next_batch(
    folder: Path, server: ValkeyServer
) -> None:
    exporter = stream(server)
    sent = entries(folder, 10)
    await exporter.send(ORIGIN, sent[:2])
    server.pause()
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.1):
            await exporter.send(ORIGIN, sent[2:4])
    server.resume()
    await exporter.send(ORIGIN, sent[2:])
    await exporter.close()
    seqs = [seq for seq, _ in held(server)]
    assert seqs in ([*range(10)], [0, 1, 2, 3, *range(2, 10)]), "at least once, in order"


async def test_the_error_for_an_unusable_file_contains_its_name(tmp_path: Path) -> None:
    missing = settings("redis", "rediss://h", ca_file=tmp_path / "none")
    exporter = RedisStream(missing, "test")
    with pytest.raises(SinkError, match=r"caFile .*none: cannot be read: No such file"):
        await exporter.send(ORIGIN, invented(1))
