"""Measure the sidecar's code, its configuration and declared files, again and again.

    every `POLL_S`        list the files and compare their stamps (size, dates, identity); the code
                          only if it may have changed (`code_lister.py`)
    a stamp has changed   read the file now; until then it has no digest, and requests are denied if
                          the epoch requires one
    every `period`        read all files again

Rules:

* The measurement runs in a thread and reads for at most half of the time, because hundreds of
  gigabytes must not slow down the event loop or use the CPU share of the container.
  Only the small files of the code, a few megabytes, are read without pauses.
  Reading unchanged files again takes at most a tenth of the time, so a large file may be read less
  often than every `period`.
* The thread lowers its priority only when it first reads a large file. On a busy machine, a thread
  with low priority gets so little time that the gate would close (EG404) for the code alone.
* While a large file is read, files are still listed, and smaller files that changed are read in
  between.
* ConfigMaps and Secrets, which Kubernetes replaces as a whole, are small. They are read before a
  change is reported, so a replacement with the same content never leaves them without a digest.
* A file that cannot be read has no digest and is tried again each time the files are listed. No
  content of a file can cause an exception, and only a file system that hangs can block the thread.
* If the thread hangs, nothing waits for it, and it ends with the process. The follower notices that
  the last measurement is too old (EG404).
"""

import asyncio
import os
import platform
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple, TypeVar

from sidecar.core.follower.runtime_integrity import Measurement
from sidecar.core.instant import NS_PER_MS, BootNs, Now, WallMs
from sidecar.gate.integrity import file_digests
from sidecar.gate.integrity.code_lister import CodeLister
from sidecar.gate.integrity.file_digests import SLICE_BYTES, Stamp, Tree, UnreadableError
from sidecar.gate.integrity.measured_tree import TICK_MS, MeasuredTree, error_text
from sidecar.runtime.host.clock import Clock

T = TypeVar("T")

CODE = "sidecar code"  # names of declared files contain no space
CONFIG = "sidecar configuration"

POLL_S = 2.0
QUIET_POLLS = 5  # an unchanged result is reported this rarely, or else four times in a period
REPLACED_BYTES = 1024 * 1024  # the largest ConfigMap or Secret
REPLACED_TRIES = 3
LIST_SHARE = 20  # listing takes at most 1/20 of the time, unless the pause would exceed a period
LARGE_BYTES = 16 * 1024 * 1024
_NICE = 10
_UNPAUSED_NS = 2 * NS_PER_MS
_PAUSE_MAX_NS = 50 * NS_PER_MS  # a slice that takes longer waits for the disk, not for the CPU
_NS_PER_S = 1_000_000_000


@dataclass(frozen=True, slots=True)
class MeasurementPlan:
    """What is measured.

    Attributes:
        code: The sidecar's own code.
        config_file: The configuration file. `config` is called again when it changes.
        config: Returns the digest of the configuration in use, or None if the file has other
            content by now.
        image_digest: Digest of the container image according to the platform, or None.
        files: Name -> declared file or folder.
        period_ms: How often all files are read again.
    """

    code: Tree
    config_file: Path
    config: Callable[[], str | None]
    image_digest: str | None
    files: Mapping[str, Tree]
    period_ms: int


class Progress(NamedTuple):
    """The file or folder whose digest is being calculated, and how much of it has been read."""

    name: str
    done_bytes: int
    total_bytes: int


class _StoppedError(Exception):
    """The measurement was stopped."""


class Measurer:
    """Measures files and reports the results.

    Args:
        plan: What is measured.
        clock: Both clocks.
        full_speed: Whether to read without pauses.

    Attributes:
        latest: The last measurement; None until the code has been read for the first time.
        progress: The file or folder that is being read; None if all digests are known.
        problems: Name -> why it has no digest.
    """

    def __init__(self, plan: MeasurementPlan, clock: Clock, *, full_speed: bool = False) -> None:
        self._plan = plan
        self._clock = clock
        self._full_speed = full_speed
        self._code = MeasuredTree(CODE, plan.code)
        self._trees = [
            self._code,
            *(MeasuredTree(name, tree) for name, tree in sorted(plan.files.items())),
        ]
        self._code_lister = CodeLister(self._code, plan.period_ms * NS_PER_MS)
        self._config = _Config(plan)
        self._reading: list[tuple[MeasuredTree, str]] = []  # one inside the other
        self._listed_at = Now(BootNs(0), WallMs(0))
        self._pause_s = 0.0
        self._resumed = BootNs(0)
        self._stop = threading.Event()
        self._on_measurement: Callable[[Measurement], None] = lambda _: None
        self._reported: tuple[BootNs, object] = (BootNs(0), None)  # when, and which digests
        self.latest: Measurement | None = None
        self.progress: Progress | None = None
        self.problems: Mapping[str, str] = {}

    async def run(self, on_measurement: Callable[[Measurement], None]) -> None:
        """Measure until cancelled.

        Args:
            on_measurement: Called in the event loop with each measurement that has another result,
                and with an unchanged one every few seconds.
        """
        loop = asyncio.get_running_loop()
        ended: asyncio.Future[None] = loop.create_future()

        def report(measurement: Measurement) -> None:
            if not ended.done():  # the thread can outlast this task, and the audit log
                on_measurement(measurement)

        def failed(error: Exception) -> None:
            if not ended.done():
                ended.set_exception(error)

        def work() -> None:
            try:
                self._measure_until_stopped(
                    lambda measurement: _call_in_loop(loop, report, measurement)
                )
            except _StoppedError:
                pass
            except Exception as error:  # noqa: BLE001, raised again in the loop
                with suppress(RuntimeError):  # the event loop is already closed
                    _call_in_loop(loop, failed, error)
            finally:
                self._code_lister.close()

        threading.Thread(target=work, name="measure", daemon=True).start()
        try:
            await ended
        finally:
            self._stop.set()

    def measure_once(self) -> Measurement:
        """Measure everything now, and return the result."""
        self._list_files()
        self._read_pending()
        self._code_lister.close()
        return self._measurement()

    def _measure_until_stopped(self, on_measurement: Callable[[Measurement], None]) -> None:
        self._on_measurement = on_measurement
        longest_s = POLL_S / 4  # the second pass comes soon, because it starts to watch the code
        while not self._stop.is_set():
            self._resumed = self._clock().boot
            self._list_files()
            self._read_pending()
            self._read_overdue()
            self._stop.wait(min(self._pause_s, longest_s))
            longest_s = float("inf")

    # -- listing files ---------------------------------------------------------------------------

    def _list_files(self) -> None:
        self._listed_at = self._clock()
        self._code_lister.refresh(self._listed_at.boot)
        for tree in self._trees[1:]:
            tree.refresh()
        self._config.refresh(self._listed_at)
        for tree in self._trees[1:]:
            self._read_replaced(tree)
        self._publish()
        took_s = (self._clock().boot - self._listed_at.boot) / _NS_PER_S
        self._pause_s = _pause_s(took_s, self._plan.period_ms / 1000)

    def _publish(self) -> None:
        problems = {tree.name: tree.problem for tree in self._trees}
        problems[CONFIG] = self._config.problem
        self.problems = {name: problem for name, problem in problems.items() if problem}
        # Nothing is reported before the code was read, which takes moments. An earlier report would
        # say that the code has no digest.
        if self.latest is not None or not self._code.pending:
            self.latest = self._measurement()
            self._report(self.latest)

    def _report(self, latest: Measurement) -> None:
        result = (latest.code_sha256, latest.config_sha256, latest.models)
        quiet_s = min(QUIET_POLLS * POLL_S, self._plan.period_ms / 1000 / 4)
        reported_at, reported = self._reported
        if result != reported or latest.measured.boot - reported_at >= quiet_s * _NS_PER_S:
            self._reported = (latest.measured.boot, result)
            self._on_measurement(latest)

    def _measurement(self) -> Measurement:
        took_ns = sum(tree.took_ns for tree in self._trees)
        return Measurement(
            code_sha256=self._code.sha256,
            config_sha256=self._config.sha256,
            image_digest=self._plan.image_digest,
            models={tree.name: tree.sha256 for tree in self._trees[1:]},
            measured=self._listed_at,
            duration_ms=took_ns // NS_PER_MS,
        )

    # -- reading files ---------------------------------------------------------------------------

    def _read_replaced(self, tree: MeasuredTree) -> None:
        """Read small files that Kubernetes has replaced. Repeat if they are replaced meanwhile."""
        for _ in range(REPLACED_TRIES):
            wanted = [name for name in tree.pending if _is_small_volume_file(tree, name)]
            for name in sorted(wanted):
                self._read(tree, name, in_between=0, pauses=False)
            if not (wanted and tree.problem):
                return
            tree.refresh()

    def _read_pending(self, below_bytes: int | None = None) -> None:
        """Read the files without a digest: first the code, then the others by size."""
        if self._code.pending:
            self._read_small_code(self._code.pending)
        wanted = [
            (tree is not self._code, tree.stamps[name].size, number, name)
            for number, tree in enumerate(self._trees)
            for name in tree.pending
            if (tree, name) not in self._reading
        ]
        for _, size, number, name in sorted(wanted):
            tree = self._trees[number]
            # The file may have been read or changed while another one was read.
            if name not in tree.pending or (below_bytes is not None and size >= below_bytes):
                continue
            # Only files of half the size are read in between, which limits the open files.
            self._read(tree, name, in_between=size // 2)
            if not tree.pending:
                self._publish()

    def _read_overdue(self) -> None:
        now, period_ns = self._clock().boot, self._plan.period_ms * NS_PER_MS
        if overdue := self._code.overdue(now, period_ns):
            self._read_small_code(overdue)
        for tree in self._trees:
            for name in tree.overdue(now, period_ns):
                if name in tree.stamps:
                    self._read(
                        tree, name, in_between=None, pauses=not _is_small_volume_file(tree, name)
                    )
                    self._read_pending()

    def _read_small_code(self, names: Iterable[str]) -> None:
        """Read files of the code. Large ones, and those with a problem, are left to `_read`."""
        code, began, digests = self._code, self._clock(), {}
        root = str(code.files.root)
        for name in names:
            stamp = code.stamps[name]
            if stamp.size < SLICE_BYTES and (
                sha256 := file_digests.digest_small_file(f"{root}/{name}", stamp)
            ):
                digests[name] = sha256
        code.learn_all(digests, began, self._clock())
        if digests and not code.pending:
            self._publish()

    def _read(
        self, tree: MeasuredTree, name: str, *, in_between: int | None, pauses: bool = True
    ) -> None:
        """Read one file.

        Args:
            tree: The tree of the file.
            name: Relative path of the file.
            in_between: Maximum size of other files that are read while this one is paused; None for
                any.
            pauses: Whether to pause between slices, and to list the files again meanwhile.
        """
        stamp, began = tree.stamps[name], self._clock()
        if stamp.size >= LARGE_BYTES and not self._full_speed and tree is not self._code:
            _lower_priority()
        is_pending, previous = name in tree.pending, self.progress
        done_bytes, total_bytes = tree.known_bytes, tree.total_bytes

        def on_slice(count: int) -> None:
            nonlocal done_bytes
            done_bytes += count
            self.progress = Progress(tree.name, done_bytes, total_bytes) if is_pending else previous
            if pauses:
                self._pause(in_between)

        self._reading.append((tree, name))
        try:
            sha256 = file_digests.digest_file(tree.files.path(name), stamp, on_slice)
        except (OSError, UnreadableError) as error:
            tree.fail(name, error_text(error))
        else:
            tree.learn(name, stamp, sha256, began, self._clock())
        finally:
            self._reading.pop()
            self.progress = previous

    def _pause(self, in_between: int | None) -> None:
        if self._full_speed:
            return
        if self._stop.is_set():
            raise _StoppedError
        now = self._clock().boot
        if now - self._resumed > _UNPAUSED_NS:
            self._stop.wait(min(now - self._resumed, _PAUSE_MAX_NS) / _NS_PER_S)
            self._resumed = self._clock().boot
        if now - self._listed_at.boot > self._pause_s * _NS_PER_S:
            self._list_files()
            self._read_pending(in_between)


def _lower_priority() -> None:
    if platform.system() == "Linux":  # elsewhere, the ID of a thread can name another process
        with suppress(OSError):  # a sandbox may forbid it; the pauses must then be enough
            os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), _NICE)


def _is_small_volume_file(tree: MeasuredTree, name: str) -> bool:
    """Return whether a file can be part of a ConfigMap or Secret; it is read without a pause."""
    is_small = tree.stamps[name].size <= REPLACED_BYTES
    return is_small and file_digests.is_replaceable(tree.files.path(name))


class _Config:
    """The digest of the configuration, while its file is unchanged."""

    def __init__(self, plan: MeasurementPlan) -> None:
        self._plan = plan
        self._stamp: Stamp | None = None
        self._read_at = BootNs(0)
        self.sha256: str | None = None
        self.problem = ""

    def refresh(self, now: Now) -> None:
        """Calculate the digest again if the file has or may have changed, or after the period."""
        try:
            stamp = file_digests.stamp(self._plan.config_file)
        except (OSError, UnreadableError) as error:
            self._stamp, self.sha256, self.problem = None, None, error_text(error)
            return
        fresh = stamp.ctime_ns >= (now.wall - TICK_MS) * NS_PER_MS
        overdue = now.boot - self._read_at > self._plan.period_ms * NS_PER_MS
        if fresh or overdue or stamp != self._stamp:
            self._stamp, self._read_at = stamp, now.boot
            self.sha256 = self._plan.config()
            self.problem = "" if self.sha256 else "the file says something else than is in effect"


def _pause_s(took_s: float, period_s: float) -> float:
    # The pause is never longer than a period. Otherwise the last measurement could become too old
    # (EG404) on a slow machine without a fault. `maxAge` is at least two periods.
    return min(period_s, max(POLL_S, LIST_SHARE * took_s))


def _call_in_loop(loop: asyncio.AbstractEventLoop, callback: Callable[[T], None], value: T) -> None:
    loop.call_soon_threadsafe(callback, value)
