"""Checkpoints are cosigned by real witnesses, and a proven rollback latches the gate."""

import asyncio
import io
import shutil
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from sidecar.audit.format import checkpoints
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.instant import WallMs
from sidecar.core.log import cosignature
from sidecar.core.log.cosignature import WitnessPolicy
from sidecar.core.objects.trust import Role
from sidecar.core.reason import Reason
from sidecar.gate.recording import cosignatures
from sidecar.gate.recording.cosignatures import CosignatureCollector
from sidecar.runtime.host import clock
from sidecar.runtime.sync.witness_client import WitnessClient, open_session
from sidecar.runtime.telemetry import logs
from tests.audit.journals import KEY, ORIGIN, SIGNER, make_journal, write_checkpoint
from tests.support import builders, witnesses
from tests.support.waiting import until
from tests.support.witnesses import RunningWitness

KEYS = [key.public for key in builders.signers(Role.WITNESS, 3)]


class Rig:
    """One log of 40 records, and its witnesses."""

    def __init__(self, folder: Path, lines: list[bytes]) -> None:
        self.folder = folder
        self.lines = lines
        self.trusted = WitnessPolicy({KEYS[0]: None}, 1)
        self.holds: list[Hold] = []
        self.said = io.StringIO()
        self.stack = AsyncExitStack()

    def sign(self, size: int) -> None:
        write_checkpoint(self.folder, self.lines[:size])

    def cosigned(self) -> int:
        """Records under the cosigned checkpoint."""
        now = WallMs(clock.now().wall)
        made = checkpoints.read_cosigned(self.folder, KEY, self.trusted, now)
        return 0 if made is None else made.size

    async def until(self, size: int) -> None:
        """Wait until so many records are under a cosigned checkpoint."""
        await until(lambda: self.cosigned() == size)

    @asynccontextmanager
    async def asking(self, *urls: str) -> AsyncIterator[CosignatureCollector]:
        """Asks these, until the end of the block."""
        log = logs.setup("info", self.said, lambda _: None)
        async with open_session() as session:
            made = CosignatureCollector(
                {ORIGIN: self.folder}, SIGNER.public,
                [WitnessClient(url, session) for url in urls],
                witness_policy=lambda: self.trusted, place_hold=self.holds.append, log=log,
                clock=clock.now,
                period_s=0.01,
            )  # fmt: skip
            async with asyncio.timeout(20), asyncio.TaskGroup() as tasks:
                task = tasks.create_task(made.run())
                yield made
                task.cancel()

    async def serve(self, number: int = 1) -> RunningWitness:
        """A witness that knows the log."""
        folder = self.folder.parent / f"witness-{number}"
        made = await self.stack.enter_async_context(witnesses.serving(folder, number))
        made.known[ORIGIN] = SIGNER.public
        return made


@pytest.fixture(scope="module")
def journal(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, list[bytes]]:
    """Make the journal once, because each record is flushed to the disk."""
    folder = tmp_path_factory.mktemp("journal") / "audit"
    return folder, make_journal(folder, 40, 5)


@pytest.fixture
async def rig(journal: tuple[Path, list[bytes]], tmp_path: Path) -> AsyncIterator[Rig]:
    shutil.copytree(journal[0], tmp_path / "audit")
    made = Rig(tmp_path / "audit", journal[1])
    async with made.stack:
        yield made


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cosignatures, "STALL_S", 0.3)
    monkeypatch.setattr(cosignatures, "PAUSE_MAX_S", 0.05)


async def test_each_new_checkpoint_is_cosigned(rig: Rig) -> None:
    server = await rig.serve()
    async with rig.asking(server.url):
        for size in (5, 6, 21, 40):
            rig.sign(size)
            await rig.until(size)
    assert server.asked == ["GET 404"] + ["POST 200"] * 4, "with the proof from the one before"
    assert rig.holds == []


async def test_an_unchanged_checkpoint_is_sent_once(rig: Rig) -> None:
    server = await rig.serve()
    async with rig.asking(server.url):
        await until(lambda: rig.cosigned() == 5)
        await asyncio.sleep(0.1)
    assert server.asked == ["GET 404", "POST 200"]


async def test_after_a_restart_cosigning_continues_from_the_remembered_size(rig: Rig) -> None:
    server = await rig.serve()
    for size in (5, 33):
        rig.sign(size)
        async with rig.asking(server.url):
            await rig.until(size)
    assert server.asked == ["GET 404", "POST 200", "GET 200", "POST 200"]


async def test_a_witness_without_monitoring_still_returns_its_size(rig: Rig) -> None:
    """Witnesses need not support reading back cosigned checkpoints."""
    server = await rig.serve()
    async with rig.asking(server.url):
        await until(lambda: rig.cosigned() == 5)

    async def answer(request: web.Request) -> web.StreamResponse:
        if request.method == "GET":
            return web.Response(status=405)
        return await server.witness._add_checkpoint(request)

    app = web.Application()
    app.router.add_route("*", "/{rest:.*}", answer)
    blind = TestServer(app)
    await blind.start_server()
    rig.sign(30)
    async with rig.asking(str(blind.make_url("/"))):
        await until(lambda: rig.cosigned() == 30)
    await blind.close()


async def test_two_of_three_witnesses_suffice_and_a_dead_one_delays_nothing(rig: Rig) -> None:
    one, two = await rig.serve(1), await rig.serve(2)
    rig.trusted = WitnessPolicy(dict.fromkeys(KEYS), 2)
    async with rig.asking(one.url, "http://127.0.0.1:1", two.url):
        for size in (5, 6, 7, 40):
            rig.sign(size)
            await rig.until(size)
    assert rig.said.getvalue().count('"complaint"') == 1, "said once"


async def test_fewer_than_needed_acknowledge_nothing(rig: Rig) -> None:
    one, stranger = await rig.serve(1), await rig.serve(3)
    rig.trusted = WitnessPolicy(dict.fromkeys(KEYS[:2]), 2)
    async with rig.asking(one.url, stranger.url):
        await until(lambda: "POST 200" in one.asked and "POST 200" in stranger.asked)
        await until(lambda: "did not sign with a key of role witness" in rig.said.getvalue())
    assert checkpoints.read_cosigned_raw(rig.folder) is None


async def test_a_witness_that_returns_cosigns_again(rig: Rig) -> None:
    server = await rig.serve()
    async with rig.asking(server.url):
        await until(lambda: rig.cosigned() == 5)
        server.known.clear()
        path = next(server.folder.glob("*.json"))
        kept = path.read_bytes()
        server.witness._logs.clear()
        path.write_bytes(b"damaged")
        rig.sign(20)
        await until(lambda: "status 500" in rig.said.getvalue())
        assert rig.cosigned() == 5
        path.write_bytes(kept)
        await until(lambda: rig.cosigned() == 20)
        await until(lambda: '"event": "witness"' in rig.said.getvalue())
    assert rig.holds == []


@pytest.mark.parametrize(
    ("now", "reason"),
    [(20, Reason.AUDIT_TRUNCATED), (40, Reason.AUDIT_INCONSISTENT)],
)
@pytest.mark.parametrize("blind", [False, True])
async def test_a_witness_that_proves_another_history_latches_the_gate(
    rig: Rig,
    now: int,
    reason: Reason,
    blind: bool,  # noqa: FBT001
) -> None:
    """The folder was restored or rewritten; the witness shows its checkpoint at start or later."""
    server = await rig.serve()
    rig.sign(30)
    async with rig.asking(server.url):
        await until(lambda: rig.cosigned() == 30)
    (rig.folder / checkpoints.COSIGNED).unlink()
    kept = rig.lines[:now] if now < 30 else [rig.lines[-1], *rig.lines[1:now]]
    for path in rig.folder.glob("*.jsonl"):
        path.write_bytes(b"".join(line + b"\n" for line in kept))
    write_checkpoint(rig.folder, kept)
    path = next(server.folder.glob("*.json"))
    whole = path.read_bytes()
    if blind:  # the first look goes wrong
        server.witness._logs.clear()
        path.write_bytes(b"")
    async with rig.asking(server.url) as made:
        if blind:
            await until(lambda: "POST 500" in server.asked)
            path.write_bytes(whole)
        await until(lambda: bool(rig.holds))
        await made.query_witnesses()
    assert set(rig.holds) == {Hold(reason, HoldKind.LATCHED)}
    assert checkpoints.read_cosigned_raw(rig.folder) is None


@pytest.mark.parametrize("status", [409, 422, 200])
async def test_a_claim_without_a_signed_checkpoint_does_not_close_the_gate(
    rig: Rig, status: int
) -> None:
    """Otherwise, anyone who answers on the address of a witness could close every gate."""
    # Not what was signed.
    shown = (checkpoints.read_raw(rig.folder) or b"").replace(b"\n5\n", b"\n9\n")

    async def answer(request: web.Request) -> web.Response:
        if request.method == "GET":
            return web.Response(body=shown)
        size = {"Content-Type": "text/x.tlog.size"} if status == 409 else {}
        return web.Response(status=status, body=b"99\n", headers=size)

    app = web.Application()
    app.router.add_route("*", "/{rest:.*}", answer)
    liar = TestServer(app)
    await liar.start_server()
    async with rig.asking(str(liar.make_url("/")), (await rig.serve()).url):
        rig.sign(12)
        await until(lambda: rig.cosigned() == 12)
        await until(lambda: "complaint" in rig.said.getvalue())
    assert rig.holds == []
    await liar.close()


async def test_the_last_checkpoint_is_cosigned_at_the_end(rig: Rig) -> None:
    server = await rig.serve()
    async with rig.asking(server.url) as made:
        await until(lambda: rig.cosigned() == 5)
    rig.sign(40)
    async with open_session() as session:
        made._witnesses = [WitnessClient(server.url, session)]
        await made.finish(5)
    assert rig.cosigned() == 40


async def test_a_dead_witness_does_not_delay_the_end(rig: Rig) -> None:
    async with rig.asking("http://127.0.0.1:1") as made:
        await until(lambda: "127.0.0.1:1" in rig.said.getvalue())
        await made.finish(0.05)
        await made.query_witnesses()
    assert rig.cosigned() == 0


async def test_every_signature_of_a_cosigned_checkpoint_counts(rig: Rig) -> None:
    one, two = await rig.serve(1), await rig.serve(2)
    rig.trusted = WitnessPolicy(dict.fromkeys(KEYS), 2)
    async with rig.asking(one.url, two.url):
        await until(lambda: rig.cosigned() == 5)
    raw = checkpoints.read_cosigned_raw(rig.folder)
    assert raw is not None
    _, found = cosignature.find_cosignatures(raw, KEYS)
    assert {made.key.public for made in found} == set(KEYS[:2])
