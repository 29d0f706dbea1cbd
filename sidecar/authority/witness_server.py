"""The witness: it cosigns the checkpoints of audit logs, as long as each extends the previous one.

    POST /add-checkpoint                         returns the cosignature
    GET /<SHA-256 of the log's name>/checkpoint  returns the last cosigned checkpoint, to anyone

Rules:

* A log is accepted if its instance has reported to this authority with the key that signs the log.
  After the first cosignature it stays accepted.
* A checkpoint is on the disk before the response is sent. Requests for one log are processed one
  after the other, and each is completed even if its client disconnects, so no request is compared
  with a checkpoint that is being replaced.
* If the file of a log is damaged, its requests get status 500 and the problem is reported once.
  Other logs are not affected.

Source: C2SP tlog-witness.
"""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from weakref import WeakValueDictionary

from aiohttp import web

from sidecar.authority.witness_store import AUDIT_LOG, WitnessedLog, WitnessStore, log_digest
from sidecar.core.envelope import PublicKey
from sidecar.core.issuer.fleet import Member
from sidecar.core.log import cosignature, note, tlog_witness
from sidecar.core.log.cosignature import Cosignature, WitnessKey
from sidecar.core.log.note import NoteKey
from sidecar.core.log.tlog_witness import Refusal, Status, Submission
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host.clock import Clock
from sidecar.runtime.host.signer import Signer

FOLDER = "witness"
MS_PER_S = 1000
PACK_PERIOD_S = 3600.0
_TEXT = "text/plain"


def log_key(origin: str, domain: str, find: Callable[[str], Member | None]) -> PublicKey | None:
    """Return the key of the instance that a log belongs to, or None if no such instance reports.

    Args:
        origin: Name of a log.
        domain: Name of the domain.
        find: Returns the reporting instance with a name. Names end with the IDs of their keys, so
            no instance can use the name of another.
    """
    match = AUDIT_LOG.fullmatch(origin)
    if match is None or match["domain"] != domain:
        return None
    member = find(match["instance"])
    return None if member is None else PublicKey(bytes.fromhex(member.report.body.public))


class WitnessServer:
    """The routes of the witness on the public port.

    Args:
        folder: Folder for its files.
        key: Key of the witness.
        domain: Name of the domain, which is a part of the witness's name.
        find_key: Returns the key of a log by the log's name, or None.
        clock: Both clocks.
        on_damaged: Called with a damaged file and its problem.

    Raises:
        OSError: the folder cannot be used.
    """

    def __init__(
        self,
        folder: Path,
        key: Signer,
        domain: str,
        find_key: Callable[[str], PublicKey | None],
        clock: Clock,
        on_damaged: Callable[[Path, Exception], None],
    ) -> None:
        self._store = WitnessStore(folder)
        self._domain = domain
        self.use_key(key)
        self._find_key = find_key
        self._clock = clock
        self._on_damaged = on_damaged
        self._logs: dict[str, WitnessedLog] = {}  # by the digest of the name
        self._damaged: set[Path] = set()
        self._locks = WeakValueDictionary[str, asyncio.Lock]()

    def use_key(self, key: Signer) -> None:
        """Cosign with this key from now on. The stored checkpoints stay binding."""
        self._signer = key
        self.key = WitnessKey(cosignature.witness_name(self._domain, key.key_id), key.public)

    def routes(self) -> list[web.RouteDef]:
        """Return the routes for the public port."""
        return [
            web.post("/add-checkpoint", self._add_checkpoint),
            web.get("/{log:[0-9a-f]{64}}/checkpoint", self._show_checkpoint),
        ]

    async def run(self) -> None:
        """Pack idle logs from time to time, until cancelled."""
        while True:
            await self.pack_idle_logs()
            await asyncio.sleep(PACK_PERIOD_S)

    async def pack_idle_logs(self) -> None:
        """Free the places, the files and the memory of logs whose pods have probably gone."""
        for name in await asyncio.to_thread(self._store.list_idle, self._clock().wall):
            async with self._lock(name), self._lock(""):
                self._logs.pop(name, None)
                try:
                    await asyncio.to_thread(self._store.pack, name)
                except (ProtocolError, OSError) as error:
                    self._report_damage(name, error)

    async def _add_checkpoint(self, request: web.Request) -> web.Response:
        try:
            submission = tlog_witness.parse_request(await request.read())
        except ProtocolError as error:
            return _refusal_response(Refusal(Status.MALFORMED, error.detail))
        # The request is completed even if the client disconnects.
        return await asyncio.shield(self._handle_submission(submission))

    async def _handle_submission(self, submission: Submission) -> web.Response:
        origin, name = submission.checkpoint.origin, log_digest(submission.checkpoint.origin)
        async with self._lock(name):
            try:
                log = await self._load(name)
                if log is None:
                    if (public := self._find_key(origin)) is None:
                        return _refusal_response(Refusal(Status.UNKNOWN, "unknown log"))
                    log = WitnessedLog(NoteKey(origin, public))
                return await self._cosign_if_valid(submission, log)
            except (ProtocolError, OSError) as error:
                return self._damaged_response(name, error)

    async def _cosign_if_valid(self, submission: Submission, log: WitnessedLog) -> web.Response:
        refusal = tlog_witness.check_submission(submission, log.key, log.latest)
        if refusal is not None:
            return _refusal_response(refusal)
        name = log_digest(log.key.name)
        if name not in self._store.known_logs and not await self._has_room(log.key.name):
            return web.Response(status=503, text="too many logs\n")
        signed = note.keep_signature(submission.note, log.key)
        line = self._sign_checkpoint(note.unverified_text(submission.note))
        updated = replace(log, note=(signed + line).encode(), latest=submission.checkpoint)
        self._logs.pop(name, None)  # if the write fails, the file is read again
        await asyncio.to_thread(self._store.save, updated)
        self._logs[name] = updated
        return web.Response(text=line, content_type=_TEXT, charset="utf-8")

    async def _has_room(self, origin: str) -> bool:
        async with self._lock(""):  # the store counts the logs in one thread at a time
            return await asyncio.to_thread(self._store.has_room, origin)

    def _sign_checkpoint(self, text: str) -> str:
        time_s = self._clock().wall // MS_PER_S
        signature = self._signer.sign(cosignature.signed_message(text, time_s))
        return Cosignature(self.key, time_s, signature).line

    async def _show_checkpoint(self, request: web.Request) -> web.Response:
        name = request.match_info["log"]
        async with self._lock(name):
            try:
                log = await self._load(name)
            except (ProtocolError, OSError) as error:
                return self._damaged_response(name, error)
        if log is None:
            raise web.HTTPNotFound
        return web.Response(body=log.note, content_type=_TEXT, charset="utf-8")

    def _lock(self, name: str) -> asyncio.Lock:
        return self._locks.setdefault(name, asyncio.Lock())

    async def _load(self, name: str) -> WitnessedLog | None:
        log = self._logs.get(name) or await asyncio.to_thread(self._store.load, name)
        if log is not None and name in self._store.known_logs:
            self._logs[name] = log
        return log

    def _report_damage(self, name: str, error: Exception) -> None:
        store = self._store
        is_packed = name not in store.known_logs and isinstance(error, ProtocolError)
        path = store.pack_path(name) if is_packed else store.path(name)
        if path not in self._damaged:
            self._damaged.add(path)
            self._on_damaged(path, error)

    def _damaged_response(self, name: str, error: Exception) -> web.Response:
        self._report_damage(name, error)
        return web.Response(status=500, text="the record of this log cannot be used\n")


def _refusal_response(refusal: Refusal) -> web.Response:
    if refusal.status is Status.OTHER_SIZE:
        body = tlog_witness.encode_size(refusal.size)
        return web.Response(status=refusal.status, body=body, content_type=tlog_witness.SIZE_TYPE)
    return web.Response(status=refusal.status, text=f"{refusal.detail}\n")
