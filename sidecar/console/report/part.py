"""The routes of the report; docs/reference/console.md describes them."""

import asyncio
import os
from typing import BinaryIO

from aiohttp import web

from sidecar import __version__
from sidecar.audit.subjects import digest
from sidecar.audit_report.period import Period
from sidecar.audit_report.request import Request
from sidecar.console.lineage.conditions import read_time
from sidecar.console.report import form
from sidecar.console.report.jobs import Job, Jobs
from sidecar.console.report.messages import USE_COMMAND
from sidecar.console.server import pages
from sidecar.console.server.answers import ApiError, json_answer, text_parameter
from sidecar.console.server.context import Context, Part

CHUNK_BYTES = 256 * 1024
CHUNK_MAX_S = 30.0  # for a client to read one chunk
DOWNLOADS_MAX = 4
CLIENT_CHECK_S = 0.25
NAME_MAX = 128  # characters of the name that a proxy gives


def build(context: Context) -> Part:
    """Return the routes, and the task that removes the reports when the console ends."""
    jobs = Jobs(context)
    reports = _Reports(context, jobs)
    routes = [
        web.get(pages.REPORT, reports.page, allow_head=False),
        web.get("/api/report", reports.download, allow_head=False),
        web.get("/api/report/progress", reports.progress),
    ]
    return Part(routes=routes, run=jobs.run)


class _Reports:
    def __init__(self, context: Context, jobs: Jobs) -> None:
        self._context, self._jobs, self._downloads = context, jobs, 0

    async def page(self, request: web.Request) -> web.Response:
        try:
            self._check_settings()
        except ApiError as error:
            return form.refusal(str(error), error.status)
        values = {key: request.query.get(key, "") for key in form.FIELDS}
        problem, status = "", 200
        try:
            if job_id := text_parameter(request, "id"):
                job = self._jobs.find(job_id)
                if job.status.state == "failed":
                    raise ApiError(422, job.status.text)  # noqa: TRY301 (shown like other errors)
                return form.progress(job, self._context.now().wall)
            if "make" in request.query and not _is_link_of_other_site(request):
                # The values stay in the address, so that the form has them if the report fails.
                query = request.rel_url.with_query(values).update_query(id=self._start(request).id)
                location = f"report?{query.raw_query_string}"
                return web.Response(status=303, headers={"Location": location})
        except ApiError as error:
            problem, status = str(error), error.status
        has_governance = bool(self._context.config.governance)
        return form.asking(values, problem, status, has_governance=has_governance)

    async def progress(self, _request: web.Request) -> web.Response:
        job = self._jobs.running
        return json_answer(
            {
                "is_running": job is not None,
                "step": job and job.status.text,
                "started_ms": job and job.request.made_at_ms,
            }
        )

    async def download(self, request: web.Request) -> web.StreamResponse:
        self._check_settings()
        if self._downloads >= DOWNLOADS_MAX:
            raise ApiError(429, "The console is sending other reports. Try again in a moment.")
        job_id = text_parameter(request, "id")
        if not job_id and _is_link_of_other_site(request):
            raise ApiError(403, "A link on another web site cannot start a report. Open /report.")
        job = self._jobs.find(job_id) if job_id else self._start(request)
        self._downloads += 1
        try:
            # aiohttp does not cancel a handler whose client has gone.
            while not job.task.done():
                await asyncio.wait([job.task], timeout=CLIENT_CHECK_S)
                if request.transport is None:
                    raise ConnectionResetError
            if self._jobs.find(job.id).status.state != "ready":
                raise ApiError(422, job.status.text)
            assert job.archive is not None
            with os.fdopen(os.dup(job.archive.fileno()), "rb") as archive:
                return await _send(request, archive, job)
        finally:
            self._downloads -= 1
            if not job_id:
                self._jobs.discard(job)

    def _check_settings(self) -> None:
        if hidden := self._context.hidden.words:
            raise ApiError(
                403,
                f"This console hides {' and '.join(hidden)} (setting hide). The folder of a report "
                f"contains whole records, halts and clears, which would show them. {USE_COMMAND}.",
            )
        if not self._context.config.logs:
            raise ApiError(404, f"This console reads no audit logs (setting logs). {USE_COMMAND}.")

    def _start(self, request: web.Request) -> Job:
        now_ms = self._context.now().wall
        if unknown := sorted(request.query.keys() - {*form.FIELDS, "make"}):
            known = ", ".join(form.FIELDS)
            raise ApiError(400, f'A report has no parameter "{unknown[0][:40]}". Use {known}.')
        return self._jobs.start(
            Request(
                period=_period(request, now_ms),
                made_by=self._visitor(request),
                made_at_ms=now_ms,
                version=__version__,
                subject=_subject(request),
            )
        )

    def _visitor(self, request: web.Request) -> str:
        header = self._context.config.user_header
        name = request.headers.get(header, "").strip()[:NAME_MAX] if header else ""
        # Bytes of a header that are no UTF-8 cannot be written as JSON.
        name = name.encode(errors="replace").decode()
        return f"{name}, through the console" if name else "a visitor of the console"


def _is_link_of_other_site(request: web.Request) -> bool:
    """Return whether another site has sent the visitor here. It must not cause so much work."""
    return request.headers.get("Sec-Fetch-Site", "none") not in ("none", "same-origin")


def _period(request: web.Request, now_ms: int) -> Period:
    texts = {name: text_parameter(request, name).strip() for name in ("since", "until")}
    since_ms, until_ms = (
        read_time(name, text.removesuffix(" UTC"), now_ms) if text else None
        for name, text in texts.items()
    )
    if since_ms is not None and since_ms >= (now_ms if until_ms is None else until_ms):
        raise ApiError(
            400, "The period is empty. Its start must be before its end, and before now."
        )
    return Period(since_ms, until_ms)


def _subject(request: web.Request) -> tuple[str, ...]:
    texts = text_parameter(request, "subject_digest").replace(",", " ").split()
    try:
        return tuple(str(digest.parse(text)) for text in texts)
    except ValueError:
        raise ApiError(
            400,
            "The person must be given as a digest, not as a name. The operator gets the digest "
            "with: epochgate audit digest NAME",
        ) from None


async def _send(request: web.Request, archive: BinaryIO, job: Job) -> web.StreamResponse:
    response = web.StreamResponse(
        headers={"Content-Disposition": f'attachment; filename="{job.name}.zip"'}
    )
    response.content_type = "application/zip"
    response.content_length = size = os.fstat(archive.fileno()).st_size
    await response.prepare(request)
    try:
        for offset in range(0, size, CHUNK_BYTES):
            chunk = await asyncio.to_thread(os.pread, archive.fileno(), CHUNK_BYTES, offset)
            async with asyncio.timeout(CHUNK_MAX_S):
                await response.write(chunk)
    except TimeoutError:
        if request.transport is not None:
            request.transport.abort()
    return response
