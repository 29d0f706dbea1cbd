"""A log store behind a real port, and the log of a sidecar with its real sink."""

import asyncio
import hashlib
import os
from dataclasses import replace

import aiohttp
import msgspec
from aiohttp import web

from sidecar.audit.format import checkpoints, log_start, segments, upload
from sidecar.audit.read import verifier
from sidecar.audit.sinks import cursor, feed
from sidecar.audit.sinks.log_store import LogStorePost
from sidecar.audit.sinks.shipper import LogShipper
from sidecar.audit.sinks.signed_size import SignedSize
from sidecar.audit.store.receiver import PATH, Receiver
from sidecar.audit.store.store import Store
from sidecar.audit.store.tokens import Tokens
from sidecar.audit.write import prune
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.core.decision.gate import Gate
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.merkle import Tree, leaf_hash
from sidecar.core.log.note import NoteKey
from sidecar.core.objects import report
from sidecar.gate.recording.sinks import in_thread
from sidecar.runtime.config import sections
from sidecar.runtime.config.credential_files import SecretFile
from sidecar.runtime.config.roles.log_store import LogStoreConfig
from sidecar.runtime.host import clock
from sidecar.runtime.host.signer import FileSigner
from tests.audit.journals import BOOT, DENIAL, DIGEST_KEY, HEAD
from tests.support import builders

TOKEN, MASTER = "the-token", "the-master"
SEGMENT_BYTES = 2000  # four records


class Served:
    """A store and its receiver. `events` has what they reported."""

    def __init__(self, folder):
        folder.mkdir()
        self.token_file = folder / "token"
        self.token_file.write_text(TOKEN)
        address = sections.Address("127.0.0.1", 0)
        self.config = LogStoreConfig(folder, address, SecretFile("tokenFile", self.token_file))
        self.events = []
        self.port = 0
        self.shared, self.master = TOKEN, MASTER

    async def start(self, **changes):
        self.config = replace(self.config, **changes)
        self.store = Store(self.config, self._report)
        tokens = Tokens(lambda: self.shared, lambda: self.master)
        self.receiver = Receiver(self.store, tokens, self._report)
        app = web.Application()
        app.router.add_post(PATH, self.receiver.receive)
        self._runner = web.AppRunner(
            app, access_log=None, shutdown_timeout=0.1, auto_decompress=False
        )
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", self.port).start()
        self.port = self._runner.addresses[0][1]

    async def stop(self):
        await self._runner.cleanup()
        self.receiver.close()

    async def restart(self, **changes):
        await self.stop()
        await self.start(**changes)

    def _report(self, what, fields):
        self.events.append({"what": what, **fields})

    def said(self, what):
        return [event for event in self.events if event["what"] == what]

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}{PATH}"

    def copy_of(self, pod):
        return self.store.folder / pod.service / pod.key.name.rpartition("/")[2]

    async def post(self, body, token=TOKEN, **headers):
        """Return the status and the JSON of the answer."""
        headers |= {} if token is None else {"Authorization": f"Bearer {token}"}
        async with (
            aiohttp.ClientSession() as session,
            session.post(self.url, data=body, headers=headers) as answer,
        ):
            return answer.status, await answer.json()


class Pod:
    """The log of one sidecar."""

    def __init__(self, folder, seed=b"one", service="chat"):
        self.service = service
        self.folder = folder / "audit"
        self.signer = FileSigner(hashlib.sha256(seed).digest())
        self.name = report.instance_name(service, self.signer.key_id)
        self.key = NoteKey(f"epochgate/test/{self.name}", self.signer.public)
        self.lines = []
        self.events = []

    def _open(self):
        journal = Journal(self.folder, SEGMENT_BYTES)
        journal.recover(self.signer, self.key.name, BOOT, self.name, builders.now())
        hold = Gate().place_hold
        return journal, Recorder(journal, BOOT, self.name, hold, lambda run: run(), DIGEST_KEY)

    def _close(self, journal):
        self.lines += journal.unsequenced
        journal.close()
        checkpoints.write(self.folder, self.signed(len(self.lines)))

    def signed(self, size):
        """Return the checkpoint over the first records."""
        tree = Tree()
        for line in self.lines[:size]:
            tree.append(leaf_hash(line))
        unsigned = Checkpoint(self.key.name, size, tree.root())
        return checkpoints.sign_checkpoint(unsigned, self.signer)

    def write(self, count, at_ms=0):
        """Append denials, and sign them."""
        journal, recorder = self._open()
        for number in range(count):
            recorder.record_decision(DENIAL, HEAD, None, builders.now(at_ms + number))
            flush = journal.start_flush()
            journal.finish_flush(flush, flush.run())
        self._close(journal)

    def prune(self, segment):
        """Delete the segments before this one, as a sidecar does; return the new start."""
        journal, recorder = self._open()
        boundaries = journal.recovery.boundaries
        boundary = next(one for one in boundaries if one.segment == segment)
        start = log_start.LogStart(boundary, journal.seq)
        detail = log_start.describe_prune(boundary, boundaries[0].segment, builders.NOW)
        recorder.record_state_change("prune", detail, builders.now())
        self._close(journal)
        prune.prune_to(self.folder, start)
        return start

    def body(self, first=0, end=None, *, lines=None, signer=None, **changes):
        """Return the request with some records of a log that was not pruned."""
        entries = feed.read(self.folder, cursor.start_of(self.key.name), len(self.lines)).entries
        entries = entries[first:end]
        header = upload.Header(
            v=1, key=str(self.key), service=self.service, pod="models/chat-1",
            segments=tuple(entry.segment for entry in entries),
            checkpoint=self.signed(len(self.lines)),
        )  # fmt: skip
        lines = [entry.line for entry in entries] if lines is None else lines
        return upload.encode(
            msgspec.structs.replace(header, **changes), lines, signer or self.signer
        )

    async def ship(self, served, *, until_problem=False, url=None):
        """Run the real sink until the store has the whole log, or until it fails."""
        settings = sections.Sink("s", "log-store", url or served.url, token_file=served.token_file)
        thread, folders = in_thread("test"), {self.key.name: self.folder}
        exporter = LogStorePost(
            settings, self.service, "models/chat-1", self.signer, folders, thread
        )
        signed_size = SignedSize(self.folder, self.key, clock.now)
        signed_size.update(signed_size.read())
        ended = asyncio.Event()

        def on_event(what, _, fields):
            self.events.append({"what": what, **fields})
            if until_problem and what == "failing":
                ended.set()

        shipper = LogShipper(
            signed_size, exporter, self.folder.parent / "cursor.json", timeout_ms=20_000,
            thread=thread, clock=clock.now, draw=os.urandom, report=on_event,
        )  # fmt: skip
        shipper.open()
        running = asyncio.create_task(shipper.run())
        try:
            async with asyncio.timeout(30):
                await (ended if until_problem else shipper.is_idle).wait()
        finally:
            running.cancel()
            await asyncio.wait([running])
            await shipper.close()
            await exporter.close()
        return shipper


def lines_of(folder):
    return [line.removesuffix(b"\n") for line in segments.lines(folder)]


def files_of(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def assert_complete(folder, pod, pruned=0):
    """Expect that a copy has the records of a pod, all under a valid checkpoint."""
    found = verifier.verify(folder, pod.key)
    assert (found.fault, found.verified, found.tail_records) == (None, True, 0)
    assert lines_of(folder) == pod.lines[pruned:]
