"""The console makes one report at a time, for those who may see it, and leaves no files behind."""

import asyncio
import io
import json
import os
import zipfile

import msgspec
import pytest

from sidecar.audit_report.period import Period
from sidecar.audit_report.request import Request
from sidecar.console import child_process
from sidecar.console.report import form, jobs, maker, part
from sidecar.console.report.messages import Status, Task
from tests.audit_report.builders import Authority, Pod
from tests.console import hostile
from tests.console.server.served import BEARER, WITH_TOKEN, serve
from tests.support.builders import NOW
from tests.support.waiting import until

ROUTES = ("/api/report", "/report?make=1")


@pytest.fixture
def settings(tmp_path):
    authority, pod = Authority(tmp_path / "authority"), Pod(tmp_path / "logs")
    epoch = authority.issue_epoch(at=10)
    for at in (20, 5000):
        pod.permit(epoch, at=at)
    pod.write()
    authority.write(pods=[pod], until=60_000)
    (tmp_path / "state").mkdir()
    return {
        "logs": (tmp_path / "logs", tmp_path / "gone"), "governance": (authority.folder,),
        "trust_file": authority.trust_file, "state_dir": tmp_path / "state",
    }  # fmt: skip


def task_of(settings):
    return Task(
        request=Request(period=Period(), made_by="", made_at_ms=NOW, version=""),
        logs=[bytes(settings["logs"][0])], governance=[], trust_file=bytes(settings["trust_file"]),
        scratch=bytes(settings["state_dir"]), archive=-1, name="report",
    )  # fmt: skip


@pytest.fixture
def finish(monkeypatch):
    """Replace the child process by one that waits for this event."""
    event = asyncio.Event()

    async def make(_self, job, archive, _scratch):
        job.status = Status("running", "Reading log 1.")
        await event.wait()
        os.write(archive, b"zip")
        return Status("ready", "Complete.", verdict="complete")

    monkeypatch.setattr(jobs.Jobs, "_make", make)
    return event


async def test_the_route_returns_the_folder_of_the_period_as_a_zip(settings):
    left = settings["state_dir"] / f"{jobs.SCRATCH_PREFIX}of-a-killed-console"
    left.mkdir()
    async with serve(part.build, **settings) as served:
        served.ahead_ms = NOW + 4000 - served.context.now().wall
        response = await served.ask("/api/report?until=2s")
    assert response.content_type == "application/zip", response.content_bytes
    (folder,) = zipfile.Path(io.BytesIO(response.content_bytes)).iterdir()
    assert f'filename="{folder.name}.zip"' in response.headers["Content-Disposition"]
    report = json.loads((folder / "report.json").read_bytes())
    assert (report["summary"]["verdict"], report["decisions"]["total"]["permitted"]) == (
        "complete",
        1,
    )
    assert list(settings["state_dir"].iterdir()) == []


async def test_the_child_ends_and_removes_its_files_when_the_console_has_ended(settings):
    process = await child_process.start(maker.__name__)
    process.stdin.write(msgspec.json.encode(task_of(settings)) + b"\n")
    process.stdin.close()
    assert (await process.stdout.read(), await process.wait()) == (b"", 0)
    assert not settings["state_dir"].exists()


@pytest.mark.parametrize("word", ["paths", "headers", "reasons"])
async def test_a_console_that_hides_anything_refuses_and_says_why(settings, word):
    async with serve(part.build, **settings, hide=(word,)) as served:
        for route in ROUTES:
            response = await served.ask(route)
            assert response.status == 403
            assert f"hides {word} (setting hide)".encode() in response.content_bytes


async def test_only_a_visitor_who_has_signed_in_and_is_on_this_site_starts_a_report(
    settings, finish
):
    link = {**BEARER, "Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}
    finish.set()
    async with serve(part.build, **settings, **WITH_TOKEN) as served:
        assert [await served.status(route) for route in ROUTES] == [401, 401]
        assert b'type="password"' in (await served.ask("/report")).content_bytes
        assert [await served.status(route, link) for route in ROUTES] == [403, 200]
        assert [await served.status(route, BEARER) for route in ROUTES] == [200, 303]


async def test_a_second_report_is_refused_until_the_client_of_the_first_has_gone(settings, finish):
    async with serve(part.build, **settings) as served:
        async with served.raw("GET /api/report HTTP/1.1\r\nHost: localhost\r\n\r\n"):
            await until(lambda: any(settings["state_dir"].iterdir()))
            assert (await served.json("/api/report/progress"))["step"] == "Reading log 1."
            assert [await served.status(route) for route in ROUTES] == [429, 429]
        await until(lambda: not any(settings["state_dir"].iterdir()))
        finish.set()
        assert (await served.ask("/api/report")).content_bytes == b"zip"


async def test_the_page_shows_progress_and_only_the_newest_reports_are_kept(settings, finish):
    async with serve(part.build, **settings) as served:
        downloads = []
        for _ in range(jobs.KEPT_MAX + 1):
            finish.clear()
            address = "/" + (await served.ask("/report?make=1")).headers["Location"]
            running = await served.ask(address)
            assert (running.headers["Refresh"], b"Reading log" in running.content_bytes) == (
                "1",
                True,
            )
            finish.set()
            downloads.append(f"/api/report?id={address.rpartition('=')[2]}")
            assert await served.status(downloads[-1]) == 200
        assert [await served.status(one) for one in downloads] == [404, 200, 200, 200]


async def test_a_bad_verdict_is_the_red_headline_below_the_header_of_all_pages(settings, tmp_path):
    authority, pods = Authority(tmp_path / "other"), [Pod(tmp_path / "kept")]
    pods[0].permit(authority.issue_epoch(at=10), at=20)
    pods[0].write()
    authority.write(pods=pods, until=60_000)
    (segment,) = (tmp_path / "kept").rglob("*.jsonl")
    segment.write_bytes(segment.read_bytes().replace(b"POST", b"HEAD"))
    changes = {"logs": (tmp_path / "kept",), "governance": (authority.folder,)}
    async with serve(part.build, **settings | changes) as served:
        address = "/" + (await served.ask("/report?make=1")).headers["Location"]
        await served.ask(f"/api/report?id={address.rpartition('=')[2]}")
        page = (await served.ask(address)).content_bytes.decode()
        frame = (await served.ask("/health")).content_bytes.decode()
    assert '<p class="verdict bad">The report finds that the evidence is not complete.' in page
    assert frame[frame.index("<header") : frame.index("</header>")] in page


@pytest.mark.usefixtures("finish")
async def test_a_report_that_takes_too_long_is_stopped(settings, monkeypatch):
    monkeypatch.setattr(jobs, "RUN_MAX_S", 0)
    async with serve(part.build, **settings) as served:
        assert "was stopped" in (await served.json("/api/report"))["error"]
    assert list(settings["state_dir"].iterdir()) == []


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"since": hostile.MARKUP}, "The value of since must be like"),
        ({"since": "2026-12-02", "until": "2026-12-01"}, "The period is empty."),
        ({"subject_digest": "alice"}, "epochgate audit digest NAME"),
        ({"subject": "alice"}, ", ".join(form.FIELDS)),  # would return everybody's records
    ],
)
async def test_wrong_input_starts_nothing_and_is_explained(settings, query, expected):
    async with serve(part.build, **settings) as served:
        for route in ROUTES:
            response = await served.ask(route, params=query)
            assert (response.status, expected in response.content_bytes.decode()) == (400, True)
        assert b"<img" not in response.content_bytes


@pytest.mark.parametrize(
    ("limit", "value", "expected"),
    [("FREE_MIN_BYTES", 10**18, "of free space"), ("LOGS_MAX_BYTES", 10, "copies at most")],
)
def test_nothing_is_copied_without_room_for_it(settings, monkeypatch, limit, value, expected):
    """A sidecar on the same disk would close its gate."""
    monkeypatch.setattr(maker, limit, value)
    status = maker.run(task_of(settings), print)
    assert (status.state, expected in status.text) == ("failed", True)
    assert list(settings["state_dir"].iterdir()) == []
