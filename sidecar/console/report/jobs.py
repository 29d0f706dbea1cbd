"""Makes one report at a time in a child process, and keeps the newest ones for a while.

Each zip is a file without a name, so the system removes it however the console ends.
"""

import asyncio
import os
import shutil
import tempfile
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

import msgspec

from sidecar.audit_report import wording
from sidecar.audit_report.request import Request
from sidecar.console import child_process
from sidecar.console.report.messages import USE_COMMAND, Status, Task
from sidecar.console.server.answers import ApiError
from sidecar.console.server.context import Context
from sidecar.runtime.host import randomness
from sidecar.runtime.telemetry import logs

RUN_MAX_S = 900
KEEP_S = 600
KEPT_MAX = 3
SCRATCH_PREFIX = "epochgate-report-"

_MAKER = "sidecar.console.report.maker"  # not imported, because only the child needs its modules


@dataclass(slots=True)
class Job:
    """One report.

    Attributes:
        name: Name of its folder, and of the zip without the suffix.
        archive: The zip, which is complete when the state is `ready`.
        task: Ends when the state is no longer `running`, and the scratch folder is removed.
    """

    request: Request
    name: str
    id: str = field(default_factory=lambda: randomness.fresh_bytes(16).hex())
    status: Status = field(default_factory=lambda: Status("running", "Starting."))
    archive: BinaryIO | None = None
    task: asyncio.Task[None] = field(init=False)


class Jobs:
    """The report that is being made, and those that wait to be downloaded."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._jobs: dict[str, Job] = {}
        self._tasks: asyncio.TaskGroup | None = None
        # These are left only if the console and its child were killed together.
        state_dir = context.config.state_dir
        for folder in () if state_dir is None else state_dir.glob(f"{SCRATCH_PREFIX}*"):
            shutil.rmtree(folder, ignore_errors=True)

    @property
    def running(self) -> Job | None:
        """The report that is being made."""
        return next((job for job in self._jobs.values() if job.status.state == "running"), None)

    def start(self, request: Request) -> Job:
        """Begin a report.

        Raises:
            ApiError: Another report is being made, or the console is ending.
        """
        if self._tasks is None:
            raise ApiError(503, "The console is starting or ending. Try again in a moment.")
        if self.running is not None:
            raise ApiError(429, "The console is making another report. Try again when it is done.")
        while len(self._jobs) >= KEPT_MAX:
            self.discard(next(iter(self._jobs.values())))
        made_at = wording.time_text(request.made_at_ms).replace(":", "").replace(" ", "-")
        job = Job(request, f"audit-report-{made_at}")
        job.task = self._tasks.create_task(self._run(job))
        self._jobs[job.id] = job
        return job

    def find(self, job_id: str) -> Job:
        """Return a report.

        Raises:
            ApiError: It is not kept.
        """
        if job_id not in self._jobs:
            raise ApiError(
                404,
                f"The console no longer has this report. It keeps the last {KEPT_MAX} reports for "
                f"{KEEP_S // 60} minutes. Make the report again.",
            )
        return self._jobs[job_id]

    def discard(self, job: Job) -> None:
        """Stop a report if it is being made, and remove it. Downloads that have begun go on."""
        if self._jobs.pop(job.id, None) is not None:
            job.task.cancel()
            if job.archive is not None:
                job.archive.close()

    async def run(self) -> None:
        """Wait until this task is cancelled, and then remove all reports."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            try:
                await asyncio.Event().wait()
            finally:
                self._tasks = None
                for job in list(self._jobs.values()):
                    self.discard(job)

    async def _run(self, job: Job) -> None:
        parent, scratch = self._context.config.state_dir, None
        try:
            job.archive = tempfile.TemporaryFile(dir=parent)  # noqa: SIM115 (`discard` closes it)
            scratch = Path(tempfile.mkdtemp(prefix=SCRATCH_PREFIX, dir=parent))
            async with asyncio.timeout(RUN_MAX_S):
                result = await self._make(job, job.archive.fileno(), scratch)
        except TimeoutError:
            why = f"The report was stopped after {RUN_MAX_S // 60} minutes. {USE_COMMAND}."
            result = Status("failed", why)
        except OSError as error:
            why = f"The report cannot be started: {error.strerror}. Check state.dir and its space."
            result = Status("failed", why)
        finally:
            if scratch is not None:
                await asyncio.to_thread(shutil.rmtree, scratch, ignore_errors=True)
        if result.state == "failed" and job.archive is not None:
            job.archive.close()
        job.status = result
        self._context.log.info(
            logs.CONSOLE, what="report", result=result.state, made_by=job.request.made_by
        )
        asyncio.get_running_loop().call_later(KEEP_S, self.discard, job)

    async def _make(self, job: Job, archive: int, scratch: Path) -> Status:
        config = self._context.config
        task = Task(
            request=job.request,
            logs=[os.fsencode(folder) for folder in config.logs],
            governance=[os.fsencode(folder) for folder in config.governance],
            trust_file=os.fsencode(config.trust_file),
            scratch=os.fsencode(scratch),
            archive=archive,
            name=job.name,
        )
        process = await child_process.start(_MAKER, [archive])
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            process.stdin.write(msgspec.json.encode(task) + b"\n")
            while (line := await process.stdout.readline()).endswith(b"\n"):
                status = msgspec.json.decode(line, type=Status)
                if status.state != "running":
                    return status
                job.status = status
            ended = (
                f"The process that makes the report has ended with status {await process.wait()}"
            )
            return Status("failed", f"{ended}. The log of the console may say why.")
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            process.stdin.close()
            await process.wait()
