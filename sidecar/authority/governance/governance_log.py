"""Appends to a governance log, and publishes it as tiles.

`authority/governance/keeper.py` decides which log is continued, and when.

* An entry counts when it is on the disk under a signed checkpoint. `record` waits for that at most
  `WAIT_S`, so that a disk that hangs does not delay the publication of halts.
* As in every journal, nothing is written after an error other than lack of space. A restart
  verifies what is there.
* If the tiles cannot be written, the error is logged and the export is retried. Nothing is lost,
  because the journal contains all entries.
"""

import asyncio
import shutil
from collections.abc import Sequence
from pathlib import Path

import msgspec

from sidecar import __version__
from sidecar.audit.format import segments
from sidecar.audit.read import prover
from sidecar.audit.read.prover import NotYetError
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.recorder import Recorder
from sidecar.audit.write.sequencer import Sequencer
from sidecar.authority.issuer_driver import RecordError
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.issuer import governance, governance_history
from sidecar.core.issuer.events import Entry
from sidecar.core.log import tiles
from sidecar.core.log.note import NoteKey
from sidecar.core.objects.trust import LogHead
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.config import sections
from sidecar.runtime.host import clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.process.start_error import StartError, system_message
from sidecar.runtime.telemetry.logs import Log

TILES = "tiles"
WAIT_S = 1.0
RETRY_S = 5.0
SYNC_MS = 5  # a beat waits for this flush if there are new entries


class GovernanceLog:
    """A governance log that this process writes.

    Args:
        folder: Folder of the journal; created if it does not exist.
        key: Signs the checkpoints.
        domain: Trust domain of the fleet.
        log: Gets errors.
        generation: The generation in the origin of the log.

    Attributes:
        entry_names: The entries that the log contained when it was opened.

    Raises:
        StartError: the log cannot be continued; nothing was written.
    """

    def __init__(
        self, folder: Path, key: FileSigner, domain: str, log: Log, generation: int = 1
    ) -> None:
        origin = governance.origin(domain, key.key_id, generation)
        boot = fresh_bytes(8).hex()
        self._journal = _open_journal(folder, key, origin, boot)
        self._key = key
        self._note_key = NoteKey(origin, key.public)
        self._folder = folder
        self._log = log
        self._progress = asyncio.Event()
        self._export_wanted = asyncio.Event()
        self._is_finished = False
        lines = segments.first_lines(folder, 0, self._journal.seq)
        self.entry_names = governance_history.entry_names(lines)
        loop = asyncio.get_running_loop()
        # No requests are recorded here, so no digest key is needed.
        self._recorder = Recorder(self._journal, boot, origin, self._on_hold, loop.call_soon, b"")
        # Each flush writes a checkpoint, because entries are rare and a beat waits for them.
        periods = sections.Audit(folder, sync_period_ms=SYNC_MS, checkpoint_period_ms=0)
        self._sequencer = Sequencer(
            self._journal,
            key,
            origin,
            periods,
            clock=clock.now,
            place_hold=self._on_hold,
            lift_hold=_ignore_lifted_hold,
        )
        self._sequencer.on_checkpoint = self._on_checkpoint

    @property
    def tiles(self) -> Path:
        """Return the folder of the published files."""
        return self._folder / TILES

    def write_start(self, previous: LogHead | None = None) -> None:
        """Write the first record of this process; `previous` is the end of the last key's log."""
        link = {} if previous is None else {"previous": msgspec.to_builtins(previous)}
        self._recorder.record_state_change("start", {"version": __version__, **link}, clock.now())

    def write_recovered(self, head: LogHead, reason: str) -> None:
        """Record that the log under a checkpoint was fetched from another copy."""
        detail = governance_history.about_log(head, self._key.key_id, reason)
        self._recorder.record_state_change("recovered", detail, clock.now())

    async def record(self, entries: Sequence[Entry]) -> LogHead:
        """Write entries; return a checkpoint over the whole log once it is durable and signed.

        Raises:
            RecordError: writing failed or took too long.
        """
        for entry in entries:
            self._append(entry)
        try:
            async with asyncio.timeout(WAIT_S):
                while not self._is_all_signed:
                    self._raise_if_failed()
                    self._progress.clear()
                    await self._progress.wait()
        except TimeoutError:
            if self._journal.is_full:
                problem = "the disk is full; free some space, and the log continues"
            else:
                problem = f"nothing was written to the disk within {WAIT_S:g} s; check the disk"
            raise RecordError(f"{self._folder}: {problem}") from None
        self._raise_if_failed()
        head = self._sequencer.checkpoint
        assert head is not None, "covered"
        return LogHead(origin=head.origin, size=head.size, root=head.root.hex())

    async def run(self) -> None:
        """Work until `finish` is called or until cancelled.

        The last checkpoint is written at the end, and after `finish` its tiles too.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._export_checkpoints())
            await self._sequencer.run()
            self._is_finished = True
            self._export_wanted.set()

    def finish(self, *, write_stop: bool = True) -> None:
        """Write the last record, unless `write_stop` is false, and let `run` return."""
        if write_stop:
            self._recorder.record_state_change("stop", {}, clock.now())
        self._sequencer.stop()

    def close(self) -> None:
        """Close the files, after `run` has returned."""
        self._journal.close()

    @property
    def _is_all_signed(self) -> bool:
        head = self._sequencer.checkpoint
        return head is not None and head.size >= self._journal.seq

    def _append(self, entry: Entry) -> None:
        try:
            self._recorder.record_state_change(entry.kind, entry.detail, clock.now())
        # the issuer does not repeat such an entry, so the log must end here
        except ProtocolError as error:
            self._journal.fail(OSError(0, f"{entry.kind} cannot be recorded: {error}"))
        self._raise_if_failed()

    def _raise_if_failed(self) -> None:
        error = self._journal.failed
        if error is not None:
            raise RecordError(
                f"{self._folder}: {system_message(error)}; repair the disk and restart the "
                "authority, or remove spec.keys.log to continue without the log"
            )

    def _on_hold(self, hold: Hold) -> None:
        # An authority has no gate. `record` raises an error instead, so no beat is signed.
        if hold.kind is HoldKind.LATCHED:
            self._log.complain(
                "governance log", self._folder, ProtocolError(hold.reason, "no beat")
            )
            self._progress.set()

    def _on_checkpoint(self) -> None:
        self._progress.set()
        self._export_wanted.set()

    async def _export_checkpoints(self) -> None:
        # Only one export runs at a time. Otherwise an older one could finish last and replace the
        # newer checkpoint.
        self._export_wanted.set()
        while True:
            await self._export_wanted.wait()
            self._export_wanted.clear()
            is_last = self._is_finished
            is_exported = await self._export()
            if is_last:
                return
            if not is_exported:
                asyncio.get_running_loop().call_later(RETRY_S, self._export_wanted.set)

    async def _export(self) -> bool:
        try:
            await asyncio.to_thread(export_tiles, self._folder, self._note_key)
        except (OSError, ProtocolError, NotYetError) as error:
            self._log.complain("governance log tiles", self.tiles, error)
            return False
        return True


def export_tiles(folder: Path, key: NoteKey) -> None:
    """Write the tiles of the log in a folder, and remove old partial tiles. This blocks.

    Each checkpoint adds a partial bundle, and together these take a hundred times the space of the
    log. C2SP tlog-tiles permits their removal once the full tile exists. Those of the newest full
    tile stay, for clients that have just read the previous checkpoint.

    Raises:
        OSError, ProtocolError, NotYetError: the tiles were not written.
    """
    to = folder / TILES
    try:
        prover.export(folder, to, key)
    finally:  # also if the disk is full, because this makes room
        for partials in list(to.glob("tile/**/*.p")):
            tile = tiles.parse(partials.relative_to(to).with_suffix("").as_posix())
            if tile is not None and (to / tiles.path(tile.level, tile.number + 1)).exists():
                shutil.rmtree(partials)


def _ignore_lifted_hold(_: Reason) -> None:
    """Do nothing: an authority has no gate."""


def _open_journal(folder: Path, key: FileSigner, origin: str, boot: str) -> Journal:
    try:
        journal = Journal(folder, sections.Audit(folder).segment_bytes)
    except BlockingIOError:
        details = "another authority writes it; each needs its own spec.state.dir"
        raise StartError(f"governance log: {folder}: {details}") from None
    except OSError as error:
        raise StartError(f"governance log: {folder}: {system_message(error)}") from None
    try:
        journal.recover(key, origin, boot, origin, clock.now())
    except (ProtocolError, OSError) as error:
        journal.close()
        problem = error.detail if isinstance(error, ProtocolError) else system_message(error)
        raise StartError(
            f"governance log: {folder}: {problem}; restart the authority, which then fetches the "
            "log from the peers, because each key can sign only one history"
        ) from None
    return journal
