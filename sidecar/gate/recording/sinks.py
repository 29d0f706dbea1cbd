"""Creates the configured sinks, and holds the gate while a required one is too far behind.

This runs in the process that follows the peers. With several workers, it ships the logs of all of
them, and its hold applies to all of them. Each sink has its own thread, so a receiver or a standard
output that hangs affects no other sink. One more thread reads the checkpoints.

Records that were waiting before this process started count from when they were written. The hold of
a required sink is therefore decided before the first request, and a restart does not reset its lag.
"""

import asyncio
import os
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Final, TypeVar

from sidecar.audit.news import News
from sidecar.audit.sinks import cursor
from sidecar.audit.sinks.exporter import Exporter, Thread
from sidecar.audit.sinks.shipper import SENDING, LogShipper
from sidecar.audit.sinks.signed_size import SignedSize
from sidecar.audit.sinks.sink import Sink
from sidecar.core.decision.gate import Gate
from sidecar.core.decision.snapshot import Hold, HoldKind
from sidecar.core.envelope import PublicKey
from sidecar.core.log.note import NoteKey
from sidecar.core.reason import Reason
from sidecar.gate.recording import audit_log
from sidecar.runtime.config import sections
from sidecar.runtime.config.sections import SidecarConfig
from sidecar.runtime.host import clock
from sidecar.runtime.host.installation import install_command
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.process.start_error import StartError, system_message
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

HOLD_OWNER = "sinks"  # the journal places its own hold for the same reason
BEHIND: Final = Hold(Reason.AUDIT_BACKPRESSURE, HoldKind.PASSING)
READ_PERIOD_MAX_S = 0.25
CHECK_PERIOD_S = 0.1
QUIET_S = 5.0  # longest wait for the announcement of a checkpoint
FINISH_S = 2.0  # longest wait for the last records when the sidecar ends
FINISH_LOG_STORE_S = 10.0  # a log store may have the only copy after the pod has gone

T = TypeVar("T")


class Sinks:
    """All sinks of a sidecar.

    Args:
        sinks: The sinks with their shippers.
        signed_sizes: The signed size of each log.
        gate: Held while a required sink is behind.
        log: Gets a line when a sink falls behind or catches up.
        read_period_s: Time between two reads of the checkpoints, seconds.
    """

    def __init__(
        self,
        sinks: Sequence[Sink],
        signed_sizes: Sequence[SignedSize],
        gate: Gate,
        log: Log,
        read_period_s: float,
    ) -> None:
        self.sinks = sinks
        self._signed_sizes = signed_sizes
        self._gate = gate
        self._log = log
        self._read_period_s = read_period_s
        self._read_thread = in_thread("looks")
        self._reads = News()  # announces that the checkpoints are being read
        self._is_reading = False
        self._open_shippers()
        self.update_hold()

    def _open_shippers(self) -> None:
        """Read the signed sizes and the cursors. This may block, because nothing is served yet."""
        for sealed in self._signed_sizes if self.sinks else ():
            sealed.begin_reading()
            sealed.update(sealed.read())
            self._log_unreadable(sealed, "")
        for sink in self.sinks:
            for pump in sink.shippers:
                pump.open()

    async def run(self, news: News | None = None) -> None:
        """Ship records and check the lag until cancelled.

        Args:
            news: Announces new checkpoints. Without it, the files are read in each period.
        """
        if not self.sinks:
            return
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._read_periodically(news))
            tasks.create_task(self._check_periodically())
            for sink in self.sinks:
                for pump in sink.shippers:
                    tasks.create_task(pump.run())

    async def _read_periodically(self, news: News | None) -> None:
        while True:
            seen = 0 if news is None else news.count
            self._is_reading = True
            self._reads.announce()
            await self._read_signed_sizes()
            self._is_reading = any(sealed.problem for sealed in self._signed_sizes)
            await asyncio.sleep(self._read_period_s)
            if news is not None and not self._is_reading:
                await news.wait(seen, QUIET_S)

    async def _read_signed_sizes(self) -> None:
        for sealed in self._signed_sizes:
            before = sealed.problem
            sealed.begin_reading()
            sealed.update(await self._read_thread(sealed.read))
            self._log_unreadable(sealed, before)

    def _log_unreadable(self, sealed: SignedSize, before: str) -> None:
        if sealed.problem and sealed.problem != before:
            self._log.error(
                logs.SINK, what="checkpoint unreadable", log=sealed.log, why=sealed.problem
            )

    async def _check_periodically(self) -> None:
        while True:
            self.update_hold()
            if not self._can_lag_change():
                await self._reads.wait(self._reads.count)
            await asyncio.sleep(CHECK_PERIOD_S)

    def _can_lag_change(self) -> bool:
        is_sending = any(pump.unsent for sink in self.sinks for pump in sink.shippers)
        return is_sending or self._is_reading or any(sink.behind for sink in self.sinks)

    def update_hold(self) -> None:
        """Hold the gate while any required sink is behind."""
        for sink in self.sinks:
            if sink.update_behind():
                log_line = self._log.error if sink.behind else self._log.info
                log_line(
                    logs.SINK,
                    sink=sink.name,
                    what="behind" if sink.behind else "caught up",
                    lag_ms=sink.lag_ms,
                )
        if any(sink.behind for sink in self.sinks):
            self._gate.place_hold(BEHIND, HOLD_OWNER)
        else:
            self._gate.lift_hold(BEHIND.reason, HOLD_OWNER)

    async def finish(self) -> None:
        """Wait a short time until all signed records are sent. `run` must still be running."""
        if not self.sinks:
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(FINISH_S):
                await self._read_signed_sizes()
        await asyncio.gather(*(self._finish_sink(sink) for sink in self.sinks))

    async def _finish_sink(self, sink: Sink) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(
                FINISH_LOG_STORE_S if sink.kind == "log-store" else FINISH_S
            ):
                await asyncio.gather(*(pump.finish() for pump in sink.shippers))
        for pump in sink.shippers:
            if pump.unsent > 0:
                self._log.error(
                    logs.SINK,
                    sink=sink.name,
                    what="unsent",
                    log=pump.log,
                    records=pump.unsent,
                    why=pump.problem or "the time for the last records has run out",
                )

    async def close(self) -> None:
        """Store the cursors and close the connections. Call it after `run` has ended."""
        for sink in self.sinks:
            for pump in sink.shippers:
                try:
                    await pump.close()
                except OSError as error:
                    self._log.complain(f"cursor of sink {sink.name}", pump.log, error)
            await sink.exporter.close()

    def state(self) -> Mapping[str, object]:
        """Return the state for /v1/state."""
        return {sink.name: sink.state() for sink in self.sinks}


def open_sinks(
    config: SidecarConfig,
    domain: str,
    public: PublicKey,
    folders: Mapping[str, Path],
    gate: Gate,
    log: Log,
) -> Sinks:
    """Create all configured sinks. If a required one is behind, the gate is already held on return.

    Raises:
        StartError: a sink cannot be created.
    """
    signed_sizes = [
        SignedSize(folder, NoteKey(name, public), clock.now) for name, folder in folders.items()
    ]
    sinks = [
        _make_sink(config, domain, settings, signed_sizes, log) for settings in config.audit.sinks
    ]
    read_period_s = min(config.audit.checkpoint_period_ms / 1000, READ_PERIOD_MAX_S)
    return Sinks(sinks, signed_sizes, gate, log, read_period_s)


def _make_sink(
    config: SidecarConfig,
    domain: str,
    settings: sections.Sink,
    signed_sizes: Sequence[SignedSize],
    log: Log,
) -> Sink:
    thread = in_thread(settings.name)
    folder = config.state_dir / cursor.FOLDER / settings.name
    log_folders = {each.log: each.folder for each in signed_sizes}
    exporter = _make_exporter(config, domain, settings, log_folders, thread)
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise StartError(f"sink {settings.name}: {folder}: {system_message(error)}") from None
    pumps = [
        LogShipper(
            each,
            exporter,
            cursor.cursor_path(config.state_dir / cursor.FOLDER, settings.name, each.log),
            timeout_ms=settings.timeout_ms,
            thread=thread,
            clock=clock.now,
            draw=fresh_bytes,
            report=_make_report(settings.name, log),
            is_required=settings.required,
        )
        for each in signed_sizes
    ]
    return Sink(settings, exporter, pumps)


def _make_exporter(
    config: SidecarConfig,
    domain: str,
    settings: sections.Sink,
    log_folders: Mapping[str, Path],
    thread: Thread,
) -> Exporter:
    # Imported only when needed, to save memory in sidecars without sinks.
    match settings.kind:
        case "redis":
            from sidecar.audit.sinks.redis_stream import RedisStream  # noqa: PLC0415

            return RedisStream(settings, domain)
        case "http":
            from sidecar.audit.sinks.opa import OpaPost  # noqa: PLC0415

            return OpaPost(settings, config.service, thread)
        case "otlp" | "otlp-traces":
            try:
                from sidecar.audit.sinks.otlp.logs import OtlpPost  # noqa: PLC0415
                from sidecar.audit.sinks.otlp.traces import OtlpTracesPost  # noqa: PLC0415
            except ModuleNotFoundError:
                details = f"the extra `otlp` is not installed; run: {install_command('otlp')}"
                raise StartError(f"sink {settings.name}: kind {settings.kind}: {details}") from None
            if settings.kind == "otlp-traces":
                return OtlpTracesPost(settings, config.service, log_folders, thread)
            return OtlpPost(settings, config.service, thread)
        case "stdout":
            from sidecar.audit.sinks.stdout import StandardOutput  # noqa: PLC0415

            return StandardOutput(thread)
        case "log-store":
            from sidecar.audit.sinks.log_store import LogStorePost, pod_name  # noqa: PLC0415

            key = audit_log.instance_key(config.state_dir)
            pod = pod_name(os.environ)
            return LogStorePost(settings, config.service, pod, key, log_folders, thread)


def _make_report(name: str, log: Log) -> Callable[[str, str, dict[str, object]], None]:
    def report(event: str, log_name: str, fields: dict[str, object]) -> None:
        log_line = log.info if event == SENDING else log.warning
        log_line(logs.SINK, sink=name, what=event, log=log_name, **fields)

    return report


def in_thread(name: str) -> Thread:
    """Return a function that runs work in a thread of its own, which starts at first use."""
    pool = ThreadPoolExecutor(1, f"sink-{name}")

    def run(work: Callable[[], T]) -> "asyncio.Future[T]":
        return asyncio.get_running_loop().run_in_executor(pool, work)

    return run
