"""A witness over real HTTP: its responses, its state, and what it never cosigns."""

import asyncio
import hashlib
import os
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from types import SimpleNamespace

import aiohttp
import pytest

from sidecar.authority import witness_server, witness_store
from sidecar.core.issuer.fleet import Fleet
from sidecar.core.log import checkpoint, cosignature, note
from sidecar.core.log import tlog_witness as asking
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.runtime.host import atomic_file
from sidecar.runtime.host.signer import FileSigner
from tests.audit.journals import KEY, SIGNER
from tests.core.issuer.fleet_updates import update
from tests.core.log.test_tlog_witness import head, proved
from tests.support import builders, witnesses
from tests.support.witnesses import RunningWitness

PATH = f"/{hashlib.sha256(KEY.name.encode()).hexdigest()}/checkpoint"


def signed(size: int, root: bytes | None = None) -> bytes:
    made = Checkpoint(KEY.name, size, head(size).root if root is None else root)
    text = made.text()
    return note.assemble(text, KEY, SIGNER.sign(text.encode())).encode()


def body(old: int, size: int, hashes: Sequence[bytes] | None = None) -> bytes:
    return asking.encode_request(old, proved(old, size) if hashes is None else hashes, signed(size))


@pytest.fixture
async def server(tmp_path: Path) -> AsyncIterator[RunningWitness]:
    async with witnesses.serving(tmp_path / "witness") as made:
        made.known[KEY.name] = KEY.public
        yield made


async def ask(
    server: RunningWitness, raw: bytes | None, path: str = "/add-checkpoint"
) -> tuple[int, bytes, str]:
    method = "GET" if raw is None else "POST"
    async with (
        aiohttp.ClientSession() as session,
        session.request(method, server.url + path, data=raw) as answer,
    ):
        return answer.status, await answer.read(), answer.content_type


async def test_a_growing_log_is_cosigned_and_its_checkpoint_served(
    server: RunningWitness,
) -> None:
    old = 0
    for size in (3, 3, 20):
        status, line, kind = await ask(server, body(old, size))
        assert (status, kind) == (200, "text/plain")
        text, [made] = cosignature.find_cosignatures(
            signed(size) + line, [server.witness.key.public]
        )
        assert checkpoint.parse(text).size == size
        assert made.key == server.witness.key
        shown = await ask(server, None, PATH)
        assert shown == (200, signed(size) + line, "text/plain")
        old = size


def unsigned(text: str) -> bytes:
    """Return a request about a checkpoint whose signature is 64 zero bytes."""
    return asking.encode_request(0, [], note.assemble(text, KEY, bytes(64)).encode())


@pytest.mark.parametrize(
    ("raw", "status"),
    [
        (b"rubbish", 400), (body(7, 5, []), 400),
        (body(0, 5).replace(b"pod-1", b"pod-2"), 404),
        (unsigned(head(5).text()), 404),
        (unsigned(head(5).text().replace("log", "pod-1")), 403),
        (body(3, 5), 409), (body(0, 5, [bytes(32)]), 422),
    ],
)  # fmt: skip
async def test_invalid_requests_are_not_cosigned(
    server: RunningWitness, raw: bytes, status: int
) -> None:
    assert (await ask(server, raw))[0] == status
    assert (await ask(server, None, PATH))[0] == 404
    assert list(server.folder.iterdir()) == [], "nothing was remembered"


async def test_a_request_with_a_wrong_old_size_gets_the_right_one(
    server: RunningWitness,
) -> None:
    await ask(server, body(0, 5))
    assert await ask(server, body(0, 9)) == (409, b"5\n", asking.SIZE_TYPE)
    assert (await ask(server, body(5, 9)))[0] == 200


async def test_a_second_history_is_never_cosigned(server: RunningWitness) -> None:
    await ask(server, body(0, 5))
    other = asking.encode_request(5, [], signed(5, bytes(32)))
    assert (await ask(server, other))[0] == 422
    longer = asking.encode_request(5, proved(5, 9), signed(9, bytes(32)))
    assert (await ask(server, longer))[0] == 422
    assert (await ask(server, None, PATH))[1].startswith(signed(5))


async def test_a_restarted_witness_knows_logs_that_no_longer_report(
    server: RunningWitness, tmp_path: Path
) -> None:
    await ask(server, body(0, 5))
    await server.server.close()
    async with witnesses.serving(tmp_path / "witness") as again:
        assert (await ask(again, body(0, 5)))[:2] == (409, b"5\n")
        assert (await ask(again, body(5, 9)))[0] == 200


async def test_a_checkpoint_is_on_the_disk_before_the_response(
    server: RunningWitness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the write fails, no cosignature is returned and the previous checkpoint stays valid."""
    await ask(server, body(0, 5))

    def full(*_: object, **__: object) -> None:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(atomic_file, "replace", full)
        status, said, _ = await ask(server, body(5, 9))
        assert (status, said) == (500, b"the record of this log cannot be used\n")
        await ask(server, body(5, 9))
    assert len(server.complaints) == 1, "said once"
    assert (await ask(server, None, PATH))[1].startswith(signed(5))
    assert (await ask(server, body(5, 9)))[0] == 200


async def test_a_damaged_file_affects_only_its_log(server: RunningWitness) -> None:
    await ask(server, body(0, 5))
    path = next(server.folder.glob("*.json"))
    path.write_bytes(path.read_bytes()[:-9])
    async with witnesses.serving(server.folder) as again:
        again.known[KEY.name] = KEY.public
        for raw in (body(0, 5), body(5, 9), body(0, 9)):
            assert (await ask(again, raw))[0] == 500
        assert (await ask(again, None, PATH))[0] == 500
        assert again.complaints == [again.complaints[0]]
        assert "EG405" in again.complaints[0]
        other = note.NoteKey("epochgate/test/other", SIGNER.public)
        again.known[other.name] = other.public
        text = Checkpoint(other.name, 0, head(0).root).text()
        raw = note.assemble(text, other, SIGNER.sign(text.encode())).encode()
        assert (await ask(again, asking.encode_request(0, [], raw)))[0] == 200


async def test_simultaneous_requests_for_one_log_are_processed_in_turn(
    server: RunningWitness,
) -> None:
    """Otherwise the second response could replace the checkpoint of the first one."""
    await ask(server, body(0, 5))
    answers = await asyncio.gather(*(ask(server, body(5, size)) for size in range(6, 26)))
    assert sorted(answer[0] for answer in answers) == [200] + [409] * 19
    shown = checkpoint.parse(note.unverified_text((await ask(server, None, PATH))[1]))
    good = next(answer for answer in answers if answer[0] == 200)
    assert [answer[1] for answer in answers if answer is not good] == [b"%d\n" % shown.size] * 19


async def test_the_number_of_logs_is_limited(
    server: RunningWitness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(witness_store, "LOGS_MAX", 0)
    assert (await ask(server, body(0, 5)))[0] == 503


@pytest.mark.parametrize("limit", ["number", "space"])
def test_one_service_cannot_take_all_the_room(tmp_path, monkeypatch, limit):
    def usage(_):
        return SimpleNamespace(free=(16 - len(store.known_logs)) * witness_store.LOG_DISK_BYTES)

    if limit == "number":
        monkeypatch.setattr(witness_store, "LOGS_MAX", 16)
    else:
        monkeypatch.setattr(witness_store.shutil, "disk_usage", usage)
    monkeypatch.setattr(atomic_file, "sync", lambda _: None)
    for number in range(16):
        store = witness_store.WitnessStore(tmp_path)  # the count survives a restart
        origin = f"epochgate/test/stolen-{number:016x}-worker-1"
        if store.has_room(origin):
            store.save(witness_store.WitnessedLog(note.NoteKey(origin, KEY.public), b"note"))
    assert len(store.known_logs) == 14
    assert store.has_room(f"epochgate/test/chat-{0:016x}")


def test_the_key_of_a_log_comes_from_the_report_of_its_instance() -> None:
    fleet = Fleet("test", 10_000)
    update(fleet, [[builders.report_bytes(1), builders.report_bytes(2)]], builders.now())
    one, two = fleet.members
    name, public = one.name, bytes.fromhex(one.report.body.public)

    def known(origin: str, domain: str = "test") -> bytes | None:
        return witness_server.log_key(origin, domain, fleet.named)

    for suffix in ("", "-follower", "-worker-0", "-worker-63"):
        assert known(f"epochgate/test/{name}{suffix}") == public
    assert known(f"epochgate/test/{two.name}") != public
    for origin in (
        name, f"epochgate/other/{name}", f"epochgate/test/{name}x", f"epochgate/test/x{name[1:]}",
        f"epochgate/test/{name}-worker-", f"epochgate/test/{name}/worker-1",
        "epochgate/test/governance", f"epochgate/test/{name[:-1]}0-follower-worker-1",
    ):  # fmt: skip
        assert known(origin) is None, origin
    assert known(f"epochgate/test/{name}", "other") is None


async def test_a_new_key_cosigns_and_the_stored_checkpoint_stays_binding(server) -> None:
    await ask(server, body(0, 5))
    key = FileSigner(bytes(32))
    server.witness.use_key(key)
    assert (await ask(server, body(0, 3)))[0] == 409
    line = (await ask(server, body(5, 9)))[1]
    assert cosignature.find_cosignatures(signed(9) + line, [key.public])[1]


def make_idle(server: RunningWitness) -> None:
    for file in server.folder.glob("*.json"):
        os.utime(file, (0, 0))


async def test_an_idle_log_gives_up_its_place_and_its_checkpoint_stays_binding(server, monkeypatch):
    monkeypatch.setattr(witness_store, "LOGS_MAX", 1)
    other = note.NoteKey("epochgate/test/other", SIGNER.public)
    server.known[other.name] = other.public
    text = Checkpoint(other.name, 0, head(0).root).text()
    raw = note.assemble(text, other, SIGNER.sign(text.encode())).encode()
    await ask(server, body(0, 5))
    await server.witness.pack_idle_logs()
    assert (await ask(server, asking.encode_request(0, [], raw)))[0] == 503
    make_idle(server)
    await server.witness.pack_idle_logs()
    assert [path.name for path in server.folder.iterdir()] == ["idle"]
    assert (await ask(server, asking.encode_request(0, [], raw)))[0] == 200
    async with witnesses.serving(server.folder) as again:
        assert (await ask(again, None, PATH))[1].startswith(signed(5))
        assert (await ask(again, body(0, 9)))[:2] == (409, b"5\n")
        assert (await ask(again, body(5, 9)))[0] == 503
        monkeypatch.undo()
        assert (await ask(again, body(5, 9)))[0] == 200
        make_idle(again)
        await again.witness.pack_idle_logs()
        assert (await ask(again, body(5, 7)))[:2] == (409, b"9\n")


async def test_a_damaged_pack_is_not_taken_for_an_unknown_log(server):
    await ask(server, body(0, 5))
    make_idle(server)
    await server.witness.pack_idle_logs()
    (pack,) = (server.folder / "idle").iterdir()
    pack.write_bytes(pack.read_bytes().partition(b"\n")[0] + b"\n")
    assert (await ask(server, body(0, 9)))[0] == 500
    assert server.complaints[0].startswith(f"{pack.name}: EG405")


async def test_a_damaged_file_is_not_packed(server):
    await ask(server, body(0, 5))
    (file,) = server.folder.glob("*.json")
    file.write_bytes(b"damaged")
    make_idle(server)
    await server.witness.pack_idle_logs()
    assert (file.read_bytes(), len(server.complaints)) == (b"damaged", 1)
