"""The governance log of an authority, over a real disk."""

import asyncio
import base64
import contextlib
import hashlib
import io
import json
import resource
import signal
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import aiohttp
import pytest
from click.testing import CliRunner

from sidecar.audit.format import segments
from sidecar.audit.read import verifier
from sidecar.authority.governance.folder import FOLDER
from sidecar.authority.governance.governance_log import TILES, GovernanceLog
from sidecar.authority.issuer_driver import RecordError
from sidecar.cli.governance.commands import governance
from sidecar.core import canonical, envelope
from sidecar.core.issuer import governance as governed
from sidecar.core.issuer.events import Entry
from sidecar.core.log import record
from sidecar.core.log.note import NoteKey
from sidecar.core.objects import beat
from sidecar.core.objects.trust import LogHead, Role
from sidecar.core.peers import redis_keys
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from tests.authority.test_run import Authority
from tests.support import builders
from tests.support.valkey import HOST, ValkeyServer
from tests.system.integration.harness import LIMIT_S, Hand

KEY = builders.signer(Role.LOG)
TRUST = builders.make_trust()
ORIGIN = governed.origin("test", KEY.key_id)


def entry(number: int) -> Entry:
    return Entry("epoch", {"number": number, "sha256": f"{number:064x}", "by": []})


def opened(folder: Path) -> GovernanceLog:
    return GovernanceLog(folder, KEY, "test", logs.setup("info", io.StringIO(), lambda _: None))


@contextlib.asynccontextmanager
async def running(folder: Path) -> AsyncIterator[GovernanceLog]:
    governance_log = opened(folder)
    governance_log.write_start()
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(governance_log.run())
        yield governance_log
        governance_log.finish()
    governance_log.close()


async def recorded(governance_log: GovernanceLog, *entries: Entry) -> LogHead:
    """Record, and wait for as long as a busy disk takes."""
    while True:
        try:
            return await governance_log.record(entries)
        except RecordError as error:
            if "nothing reached the disk" not in str(error):
                raise
        entries = ()


async def test_the_returned_head_is_the_signed_checkpoint_over_all_entries(
    tmp_path: Path,
) -> None:
    async with running(tmp_path) as governance_log:
        one = await recorded(governance_log, entry(1))
        two = await recorded(governance_log, entry(2), entry(3))
        same = await recorded(governance_log)
    assert (one.origin, one.size, two.size) == (ORIGIN, 2, 4)
    assert same == two
    report = verifier.verify(tmp_path, NoteKey(ORIGIN, KEY.public))
    assert (report.verified, report.records, report.tail_records) == (True, 5, 0)
    assert (tmp_path / TILES / "checkpoint").read_bytes() == (tmp_path / "checkpoint").read_bytes()
    assert (tmp_path / TILES / "tile" / "entries" / "000.p" / "5").exists()


async def test_the_entries_are_known_after_a_restart(tmp_path: Path) -> None:
    async with running(tmp_path) as governance_log:
        await recorded(governance_log, entry(1))
    async with running(tmp_path) as governance_log:
        assert governance_log.entry_names == {governed.entry_name("epoch", entry(1).detail)}
        assert (await recorded(governance_log)).size == 4


async def test_recording_waits_a_second_for_the_disk_and_writes_no_entry_twice(
    tmp_path: Path,
) -> None:
    governance_log = opened(tmp_path)
    governance_log.write_start()
    with pytest.raises(RecordError, match="nothing was written to the disk within 1 s"):
        await governance_log.record([entry(1)])
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(
            governance_log.run()
        )  # only now is there somebody who takes it to the disk
        assert (await recorded(governance_log)).size == 2
        governance_log.finish()
    governance_log._journal.close()


async def test_a_failed_journal_raises_an_error_from_then_on(tmp_path: Path) -> None:
    async with running(tmp_path) as governance_log:
        await recorded(governance_log, entry(1))
        (tmp_path / segments.name(0)).unlink()
        with pytest.raises(RecordError, match="removed, moved or truncated; repair the disk"):
            await recorded(governance_log, entry(2))
        with pytest.raises(RecordError):
            await governance_log.record([])


async def test_a_full_disk_is_an_error_until_there_is_room(tmp_path: Path) -> None:
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    async with running(tmp_path) as governance_log:
        await recorded(governance_log, entry(1))
        limit = (tmp_path / segments.name(0)).stat().st_size
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit, before[1]))
        try:
            with pytest.raises(RecordError, match="the disk is full; free some space"):
                await recorded(governance_log, entry(2))
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, before)
        await recorded(governance_log, entry(3))
    async with running(tmp_path) as governance_log:
        for number in (2, 3):
            assert governed.entry_name("epoch", entry(number).detail) in governance_log.entry_names


async def test_a_changed_log_is_not_continued(tmp_path: Path) -> None:
    async with running(tmp_path) as governance_log:
        await recorded(governance_log, entry(1))
    path = tmp_path / segments.name(0)
    path.write_bytes(path.read_bytes().replace(b'"number":1', b'"number":2'))
    before = path.read_bytes()
    with pytest.raises(StartError, match="each key can sign only one history"):
        opened(tmp_path)
    assert path.read_bytes() == before


async def test_two_authorities_cannot_write_the_same_log(tmp_path: Path) -> None:
    async with running(tmp_path):
        with pytest.raises(StartError, match="another authority writes it"):
            opened(tmp_path)


async def test_tiles_that_cannot_be_written_do_not_end_the_log(tmp_path: Path) -> None:
    (tmp_path / TILES).write_text("in the way")
    async with running(tmp_path) as governance_log:
        assert (await recorded(governance_log, entry(1))).size == 2


# --- a real authority


def root_of(leaves: list[bytes]) -> bytes:
    """RFC 6962 2.1, word for word, and not the code under test."""
    if len(leaves) == 1:
        return hashlib.sha256(b"\x00" + leaves[0]).digest()
    half = 1 << ((len(leaves) - 1).bit_length() - 1)
    both = root_of(leaves[:half]) + root_of(leaves[half:])
    return hashlib.sha256(b"\x01" + both).digest()


class Public:
    """The public port of an authority, asked as anybody would."""

    def __init__(self, session: aiohttp.ClientSession, port: int) -> None:
        self._session = session
        self.address = f"http://{HOST}:{port}"
        self._url = f"{self.address}/log/"

    async def get(self, path: str) -> bytes:
        async with self._session.get(self._url + path) as response:
            assert response.status == 200, path
            return await response.read()

    async def has_checkpoint(self) -> bool:
        async with self._session.get(self._url + "checkpoint") as response:
            return response.status == 200

    async def checkpoint(self) -> tuple[str, int, bytes]:
        origin, size, root = (await self.get("checkpoint")).decode().split("\n")[:3]
        return origin, int(size), base64.b64decode(root)

    async def entries(self, size: int) -> list[bytes]:
        raw, found = await self.get(f"tile/entries/000.p/{size}"), []
        while raw:
            length = int.from_bytes(raw[:2], "big")
            found.append(raw[2 : 2 + length])
            raw = raw[2 + length :]
        return found

    async def governed(self, *wanted: tuple[str, int]) -> list[tuple[str, int]]:
        """What it lists once it lists all that is wanted; the root of it is the signed one."""
        async with asyncio.timeout(LIMIT_S):
            while not await self.has_checkpoint():  # the port is open before the first is signed
                await asyncio.sleep(0.02)
            while True:
                _, size, root = await self.checkpoint()
                held = await self.entries(size) if size else []
                assert not held or root_of(held) == root
                entries = [json.loads(line) for line in held]
                found = [(one["type"], one["detail"]["number"]) for one in entries
                         if one["type"] not in ("start", "stop")]  # fmt: skip
                if set(wanted) <= set(found):
                    return found
                await asyncio.sleep(0.02)


@contextlib.contextmanager
def authority_of(folder: Path, hand: Hand) -> Iterator[Authority]:
    """One with a log key and a public port; killed in the end."""
    keys = {"beat": "beat.key", "log": "log.key"}
    listen = {"status": f"{HOST}:0", "public": f"{HOST}:0"}
    authority = Authority(folder, hand, 1, keys=keys, listen=listen)
    KEY.save(folder / "log.key")
    try:
        yield authority
    finally:
        authority.end(signal.SIGKILL)
        hand.close()


@pytest.mark.campaign
@pytest.mark.redis
@pytest.mark.slow
async def test_epoch_halt_clear_and_rotation_appear_once_each_also_over_a_kill(
    peers: tuple[ValkeyServer, ...], tmp_path: Path
) -> None:
    hand = Hand(peers)
    first = hand.put_epoch()
    head = redis_keys.head_key(hand.trust.domain)
    hand.put(head, first.sha256.encode())
    async with aiohttp.ClientSession() as session:
        with authority_of(tmp_path / "authority", hand) as authority:
            authority.start()
            public = Public(session, await authority.port("public_listening"))
            await public.governed(("trust", 1), ("epoch", 1))
            hand.put_order(hand.order(), 1)
            await public.governed(("halt", 1))
            authority.end(signal.SIGKILL)
            authority.start()
            clear = hand.order(number=2, clears=builders.halt_id("1"))
            hand.put_order(clear)
            hand.rotate()
            hand.put(head, hand.put_epoch().sha256.encode())
            public = Public(session, await authority.port("public_listening"))
            found = await public.governed(("clear", 2), ("trust", 2), ("epoch", 2))
            assert sorted(found) == sorted(
                [("trust", 1), ("epoch", 1), ("halt", 1), ("clear", 2), ("trust", 2), ("epoch", 2)]
            )
            config = str(authority.folder / "authority.yaml")
            asked = ["verify", "--url", public.address, "--config", config, "-o", "json"]
            done = await asyncio.to_thread(CliRunner().invoke, governance, asked)
            assert (done.exit_code, "beats on the peers name roots" in done.stdout) == (0, True)
            assert authority.end() == 0
            assert beat_on(hand).gov_log.origin == ORIGIN
            held = authority.folder / FOLDER
            report = verifier.verify(held, NoteKey(ORIGIN, KEY.public))
            assert (report.verified, report.tail_records) == (True, 0)
            entries = [record.parse(line) for line in segments.first_lines(held, 0, report.records)]
            root = root_of(list(segments.first_lines(held, 0, beat_on(hand).gov_log.size))).hex()
            assert beat_on(hand).gov_log.root == root
            assert [entry.type for entry in entries].count("start") == 2
            assert entries[-1].type == "stop"


@pytest.mark.campaign
@pytest.mark.redis
@pytest.mark.slow
async def test_an_authority_without_its_log_signs_no_beat_but_still_spreads_halts(
    peers: tuple[ValkeyServer, ...], tmp_path: Path
) -> None:
    hand = Hand(peers)
    hand.put(redis_keys.head_key(hand.trust.domain), hand.put_epoch().sha256.encode())
    async with aiohttp.ClientSession() as session:
        with authority_of(tmp_path / "authority", hand) as authority:
            authority.start()
            status = f"http://{HOST}:{await authority.port('status_listening')}"
            await until_ready(session, status)
            (authority.folder / FOLDER / segments.name(0)).unlink()
            hand.put_order(hand.order(), 1)
            async with asyncio.timeout(LIMIT_S):
                while True:
                    async with session.get(status + "/v1/state") as response:
                        state = await response.json()
                    if "governance-unwritten" in state["conditions"]:
                        break
                    await asyncio.sleep(0.02)
            assert "spec.keys.log" in state["conditions"]["governance-unwritten"]
            key = redis_keys.halts_key(hand.trust.domain)
            async with asyncio.timeout(LIMIT_S):
                while not all(client.hlen(key) for client in hand.clients):
                    await asyncio.sleep(0.02)
            last = beat_on(hand)
            assert last.halts.seq == 0, "no beat names an order that is not in the log"
            await asyncio.sleep(0.5)  # five beats: nothing announces that there will be none
            assert beat_on(hand).seq == last.seq


@pytest.mark.redis
def test_a_key_without_the_role_ends_the_process_in_one_line(
    peers: tuple[ValkeyServer, ...], tmp_path: Path
) -> None:
    hand = Hand(peers, roles={**builders.ROLES, Role.LOG: (0, 1)})
    with authority_of(tmp_path / "authority", hand) as authority:
        status, output = authority.refused()
    assert status == 69
    assert output.startswith("error: log key: ")
    assert not (authority.folder / FOLDER).exists()


def beat_on(hand: Hand) -> beat.BeatBody:
    raw = hand.clients[0].get(hand.beat_key)
    assert isinstance(raw, bytes)
    payload = envelope.parse(raw, beat.MAX_BYTES).unverified_payload
    return canonical.load(payload, beat.BeatBody, beat.MAX_BYTES)


async def until_ready(session: aiohttp.ClientSession, status: str) -> None:
    async with asyncio.timeout(LIMIT_S):
        while True:
            async with session.get(status + "/readyz") as response:
                if response.status == 200:
                    return
            await asyncio.sleep(0.02)
