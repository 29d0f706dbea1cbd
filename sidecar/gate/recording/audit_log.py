"""Opens the audit log of one process, and holds the gate if that fails.

If a log cannot be continued, the process keeps running, so that it can report why it denies. Such a
log is never pruned.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from sidecar import __version__
from sidecar.audit.format.log_start import LogStart
from sidecar.audit.news import News
from sidecar.audit.sinks import cursor
from sidecar.audit.subjects import digest
from sidecar.audit.write import early_prune, holds, other_key
from sidecar.audit.write.checkpoint_lag import CheckpointLag
from sidecar.audit.write.disk_monitor import DiskMonitor
from sidecar.audit.write.disk_usage import DiskUsage, Level
from sidecar.audit.write.early_prune import EarlyPruning
from sidecar.audit.write.journal import Journal
from sidecar.audit.write.prune import Pruner
from sidecar.audit.write.recorder import Recorder
from sidecar.audit.write.sequencer import Sequencer
from sidecar.core.canonical import Json
from sidecar.core.decision import report_counters
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import audit_policy
from sidecar.runtime.config import sections
from sidecar.runtime.host import atomic_file, bounded_read, clock, saved_text, signer
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import FileSigner
from sidecar.runtime.process.start_error import (
    StartError,
    system_message,
    wait_for_descriptors,
    wait_for_room,
)
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

INSTANCE_KEY = "instance.key"
DIGEST_KEY = "digest.key"
# The chart copies the fleet's key to this place. No setting names it: a new setting would change
# the digest of the configuration, which an epoch can require, and the file may be missing.
POD_DIGEST_KEY = Path("/etc/epochgate/credentials/digest-key")

_LOWEST = frozenset({"budget_left_s", "prunes_at_budget"})  # any one log can close the gate
_DIGEST_HINT = "see spec.audit.digestKeyFile; `openssl rand -hex 32` makes one"


@dataclass(frozen=True, slots=True)
class Keys:
    """The keys that a log is written with.

    Attributes:
        signer: The instance key, which signs checkpoints.
        digest_key: 32 bytes; the key of the digests of subjects and tenants.
        has_own_digest_key: Whether this instance has created the digest key for itself.
        digest_problem: Why it does not use the digest key in the credentials of its pod, or None.
    """

    signer: FileSigner
    digest_key: bytes
    has_own_digest_key: bool = False
    digest_problem: StartError | None = None


@dataclass(frozen=True, slots=True)
class AuditLog:
    """Everything that writes the log of one process.

    `origin` is the name of the log. `problems` says why the log cannot be continued, if the reason
    code does not. `key_counters` names the digest key in reports. `checkpoint_news` announces each
    new checkpoint of this log, and of the logs of workers that this process has started.
    """

    origin: str
    journal: Journal
    recorder: Recorder
    sequencer: Sequencer
    lag: CheckpointLag
    monitor: DiskMonitor
    pruner: Pruner | None
    problems: tuple[str, ...]
    key_counters: Mapping[str, int]
    checkpoint_news: News = field(default_factory=News)
    _watchers: list["asyncio.Task[None]"] = field(default_factory=list, init=False)

    async def run(self) -> None:
        """Work until `finish` is called, then write the last checkpoint."""
        self.sequencer.on_checkpoint = self.checkpoint_news.announce
        async with asyncio.TaskGroup() as tasks:
            self._watchers.extend(tasks.create_task(one.run()) for one in (self.lag, self.monitor))
            try:
                await self.sequencer.run()
            finally:
                self._cancel_watchers()

    def _cancel_watchers(self) -> None:
        while self._watchers:
            self._watchers.pop().cancel()

    def state(self) -> dict[str, int]:
        """Return the figures for /v1/state."""
        gauges = self.sequencer.gauges
        return {
            "records": gauges.records,
            "size": gauges.size,
            "durable": gauges.durable,
            "checkpoint_size": gauges.checkpoint_size,
            "acked": self.lag.acked,
            "backlog": gauges.backlog,
            "pruned": 0 if self.pruner is None else self.pruner.log_start.pruned,
            "disk_bytes": gauges.disk_bytes,
            "disk_budget_bytes": gauges.disk_budget_bytes,
            "low_space_logs": int(gauges.space.is_low),
            "full_logs": int(gauges.space.is_full),
            "counted_denials": self.recorder.counted_denials,
            "growth_bytes_per_s": gauges.space.growth_bytes_per_s,
            "budget_left_s": gauges.space.left_s,
            "disk_limited_logs": int(gauges.space.is_disk_limit),
            "prunes_at_budget": int(gauges.space.prunes_at_budget),
        }

    def finish(self) -> None:
        """Write the last record, and let `run` return."""
        self._cancel_watchers()  # the pruner could write a record after the last one
        self.recorder.record_counted_denials(clock.now())
        self.recorder.record_state_change("stop", {}, clock.now())
        self.sequencer.stop()


def add_states(total: Mapping[str, int], other: Mapping[str, int]) -> dict[str, int]:
    """Return the figures for /v1/state of two logs together."""
    return {
        name: min(value, other.get(name, value)) if name in _LOWEST else value + other.get(name, 0)
        for name, value in total.items()
    }


def load_keys(config: sections.SidecarConfig) -> Keys:
    """Return the keys of this instance, and create missing ones.

    Raises:
        StartError, KeyFileError: a key cannot be read or created.
    """
    key, state_dir, problem = instance_key(config.state_dir), config.state_dir, None
    if config.audit.digest_key_file is not None:
        return Keys(key, digest_key(state_dir, config.audit.digest_key_file))
    if os.path.exists(POD_DIGEST_KEY):  # noqa: PTH110, which is false instead of raising errors
        try:
            return Keys(key, digest_key(state_dir, POD_DIGEST_KEY))
        except StartError as error:  # one wrong Secret must not keep all pods from starting
            problem = error
    return Keys(
        key, digest_key(state_dir, configured=None), has_own_digest_key=True, digest_problem=problem
    )


def instance_key(state_dir: Path) -> FileSigner:
    """Return the key of this instance; the first start creates it."""
    path = state_dir / INSTANCE_KEY
    if not path.exists():
        try:
            wait_for_room(path, lambda: _create_instance_key(path))
        except OSError as error:
            details = f"{system_message(error)}; check the volume of spec.state.dir"
            raise StartError(f"instance key: {path}: {details}") from None
    return signer.load_own(path)


def _create_instance_key(path: Path) -> None:
    try:
        FileSigner(fresh_bytes(signer.SEED_BYTES)).save(path)
    except OSError as error:
        if error.errno in atomic_file.PASSING:
            path.unlink(missing_ok=True)  # a part of a key would fail every later start
        raise


def digest_key(state_dir: Path, configured: Path | None) -> bytes:
    """Return the key of the digests of subjects and tenants; the first start creates it if needed.

    Args:
        state_dir: Folder of the key that this instance creates.
        configured: `spec.audit.digestKeyFile`, or None to use the instance's own key.

    Raises:
        StartError: the key cannot be read or created, or is invalid.
    """
    path = configured or state_dir / DIGEST_KEY
    try:
        if configured is None and not path.exists():
            line = fresh_bytes(audit_policy.KEY_BYTES).hex().encode() + b"\n"
            wait_for_room(path, lambda: atomic_file.replace(path, line))
        lines = saved_text.filled_lines(bounded_read.SECRET.read(path))
        return audit_policy.parse_key(b"".join(lines))
    except OSError as error:
        problem = system_message(error)
    except ProtocolError as error:
        problem = error.detail
    raise StartError(f"digest key: {path}: {problem}; {_DIGEST_HINT}")


def open_audit_log(
    settings: sections.Audit,
    keys: Keys,
    origin: str,
    gate: Gate,
    log: Log,
    /,
    *,
    state_dir: Path | None = None,
    **start: Json,
) -> AuditLog:
    """Open and recover a journal, and write its first record of this process.

    Args:
        settings: Folder, periods and limits.
        keys: Keys of this instance.
        origin: Name of the log.
        gate: Held if the journal is damaged or cannot be written.
        log: Gets the reason.
        state_dir: Folder with the cursors of the sinks, and the requests of `audit prune`.
        start: Additional fields of the `start` record.

    Raises:
        StartError: the folder cannot be used, or another process writes the journal.
    """
    boot = fresh_bytes(8).hex()
    journal = _open_journal(settings)
    problems = _recover(journal, keys.signer, origin, boot, gate=gate, log=log)
    call_soon = asyncio.get_running_loop().call_soon
    recorder = Recorder(
        journal,
        boot,
        origin,
        gate.place_hold,
        call_soon,
        keys.digest_key,
        records_model=settings.requested_model,
    )
    key_id = _record_start(recorder, keys, log, start)
    sequencer = Sequencer(
        journal,
        keys.signer,
        origin,
        settings,
        clock=clock.now,
        place_hold=gate.place_hold,
        lift_hold=gate.lift_hold,
    )
    lag = CheckpointLag(
        journal,
        NoteKey(origin, keys.signer.public),
        checkpoint=lambda: sequencer.checkpoint,
        snapshot=lambda: gate.snapshot,
        place_hold=gate.place_hold,
        lift_hold=gate.lift_hold,
        clock=clock.now,
        has_witnesses=bool(settings.witnesses),
    )
    pruner = _make_pruner(
        settings,
        journal,
        recorder,
        sequencer,
        gate=gate,
        log=log,
        writer=(boot, key_id),
        first_needed=_first_needed_record(settings, origin, lag, state_dir),
        early=None if state_dir is None else EarlyPruning(settings, state_dir, origin),
    )
    if not journal.can_preallocate:
        log.info(logs.AUDIT_UNRESERVED, folder=str(journal.folder))
    monitor = DiskMonitor(
        settings,
        journal,
        recorder,
        sequencer,
        pruner,
        gate=gate,
        clock=clock.now,
        on_level=lambda level, usage: _log_disk_level(log, settings, level, usage),
    )
    counters = report_counters.encode_digest_key(key_id, is_own=keys.has_own_digest_key)
    return AuditLog(origin, journal, recorder, sequencer, lag, monitor, pruner, problems, counters)


def _record_start(recorder: Recorder, keys: Keys, log: Log, fields: Mapping[str, Json]) -> str:
    """Write the `start` record, and return the ID of the digest key."""
    if keys.digest_problem is not None:
        log.complain("shared digest key", POD_DIGEST_KEY, keys.digest_problem)
    key_id = digest.key_id(keys.digest_key)
    detail = {"version": __version__, digest.KEY_ID_FIELD: key_id, **fields}
    recorder.record_state_change("start", detail, clock.now())
    return key_id


def _recover(
    journal: Journal, key: FileSigner, origin: str, boot: str, *, gate: Gate, log: Log
) -> tuple[str, ...]:
    """Recover a journal, or hold the gate. Return what /v1/state says about the cause."""
    try:
        wait_for_descriptors(
            journal.folder,
            lambda: journal.recover(key, origin, boot, origin, clock.now(), wait_for_room=True),
        )
    except OSError as error:
        log.complain("audit log", journal.folder, error)
        gate.place_hold(holds.UNWRITABLE)
    except ProtocolError as error:
        problem = other_key.find_problem(journal.folder, key.public, origin)
        log.complain("audit log", journal.folder, error if problem is None else StartError(problem))
        gate.place_hold(Hold(error.reason, HoldKind.LATCHED))
        return () if problem is None else (problem,)
    return ()


def _make_pruner(
    settings: sections.Audit,
    journal: Journal,
    recorder: Recorder,
    sequencer: Sequencer,
    *,
    gate: Gate,
    log: Log,
    writer: tuple[str, str],  # the boot ID of this process, and the ID of its digest key
    first_needed: Callable[[], int | None],
    early: EarlyPruning | None,
) -> Pruner | None:
    """Return the pruner of a log, or None if the log was not recovered."""
    if journal.recovery is None:
        return None
    boot, key_id = writer

    def write_record(detail: Mapping[str, Json]) -> int | None:
        index, detail = journal.seq, {**detail, digest.KEY_ID_FIELD: key_id}
        return index if recorder.record_state_change("prune", detail, clock.now()) else None

    def signed_size() -> int:
        signed, bound = (
            0 if sequencer.checkpoint is None else sequencer.checkpoint.size,
            first_needed(),
        )
        return signed if bound is None else min(signed, bound)

    pruner: Pruner = Pruner(
        journal.folder,
        journal.recovery.start,
        sequencer.boundaries,
        settings.retention_ms,
        signed_size=signed_size,
        signed_time_ms=lambda: _beat_time_ms(gate),
        wall_lead_ms=lambda: _wall_lead_ms(gate),
        write_record=write_record,
        on_result=lambda result: _log_prune(log, journal.folder, result, pruner.cause),
        boot=boot,
        early=early,
    )
    return pruner


def _first_needed_record(
    settings: sections.Audit, origin: str, lag: CheckpointLag, state_dir: Path | None
) -> Callable[[], int | None]:
    """Return a function that returns the first record still needed by others, or None.

    A witness needs a consistency proof from the records that it has cosigned, and a required sink
    needs the records themselves. Neither may be pruned before that.
    """
    required_sinks = [sink.name for sink in settings.sinks if sink.required]

    def first_needed() -> int | None:
        bounds = [lag.acked] if settings.witnesses else []
        if state_dir is not None:
            acknowledged = cursor.acknowledged_records(
                state_dir / cursor.FOLDER, required_sinks, origin
            )
            bounds += [] if acknowledged is None else [acknowledged]
        return min(bounds, default=None)

    return first_needed


def _beat_time_ms(gate: Gate) -> int | None:
    """Return when the authority issued the beat of the current lease, or None without a lease."""
    lease = gate.snapshot.lease
    return lease.beat.body.issued_at if lease is not None and lease.is_live(clock.now()) else None


def _wall_lead_ms(gate: Gate) -> int:
    """Return by how much the wall clock is ahead of the beat of the lease; 0 without a lease."""
    lease = gate.snapshot.lease
    return 0 if lease is None else clock.now().wall - lease.beat.body.issued_at


def _log_disk_level(log: Log, settings: sections.Audit, level: Level, usage: DiskUsage) -> None:
    log_line = {Level.ENOUGH: log.info, Level.LOW: log.warning, Level.FULL: log.error}[level]
    advice = {} if level is Level.ENOUGH else {"advice": early_prune.advice(settings, usage)}
    log_line(
        logs.AUDIT_ROOM,
        room=level.value,
        folder=str(settings.dir),
        taken_bytes=usage.used_bytes,
        budget_bytes=settings.disk_budget_bytes,
        free_bytes=usage.free_bytes,
        **advice,
    )


def _log_prune(log: Log, folder: Path, start: LogStart | Exception, cause: str) -> None:
    if isinstance(start, Exception):
        log.complain("pruning the audit log", folder, start)
        return
    log.info(
        logs.AUDIT_PRUNED,
        folder=str(folder),
        records=start.pruned,
        record=start.record,
        first_segment=start.boundary.segment,
        cause=cause,
    )


def _open_journal(settings: sections.Audit) -> Journal:
    try:
        return wait_for_room(settings.dir, lambda: Journal(settings.dir, settings.segment_bytes))
    except BlockingIOError:
        details = "another process writes it; each sidecar needs its own spec.audit.dir"
    except OSError as error:
        details = f"{system_message(error)}; check spec.audit.dir"
    raise StartError(f"audit log: {settings.dir}: {details}")
