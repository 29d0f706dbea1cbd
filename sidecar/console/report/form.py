"""The page /report. The server writes it, because it shows nothing that a browser could verify."""

import os
from collections.abc import Mapping

from aiohttp import web

from sidecar.audit_report.page import words
from sidecar.audit_report.page.markup import Attributes, Content, element, plain_element
from sidecar.console.report.jobs import KEEP_S, Job
from sidecar.console.server import pages
from sidecar.console.server.headers import security_headers

TITLE = "Audit Report"
FIELDS = {
    "since": ("From", "such as 2026-12-01 or 30d; empty means from the first record"),
    "until": ("Until, not including", "such as 2027-01-01; empty means to the last record"),
    "subject_digest": (
        "Only about one person (optional)",
        "not the name, but the output of: epochgate audit digest NAME",
    ),
}

_VERDICTS = {
    "complete": ("The report is ready: the evidence is complete.", ""),
    "not provable": ("The report cannot tell whether the evidence is complete.", "soon"),
}
_NOT_COMPLETE = ("The report finds that the evidence is not complete.", "bad")
_ABOUT = (
    "The report says whether the audit logs are complete, what governed, what was decided, and who "
    "stopped what. You get a zip file with report.html and all records that it is based on. Dates "
    "and times are in UTC."
)
_NO_GOVERNANCE = (
    "This console reads no records of an authority (setting governance). Its reports cannot show "
    "that no log is missing, or who approved the rules."
)


def asking(
    values: Mapping[str, str], error: str = "", status: int = 200, *, has_governance: bool
) -> web.Response:
    """Return the form with these values, and with the error of an attempt."""
    fields = (
        plain_element(
            "label",
            name,
            element("small", "soft", hint),
            element(
                "input",
                {
                    "name": key,
                    "value": values.get(key),
                    "autocomplete": "off",
                    "spellcheck": "false",
                },
            ),
        )
        for key, (name, hint) in FIELDS.items()
    )
    button = element("button", {"name": "make", "value": "1"}, "Make the report")
    return _page(
        "Make a report for an auditor.",
        [
            plain_element("p", _ABOUT),
            not has_governance and element("p", "soon", _NO_GOVERNANCE),
            error and element("p", {"class": "bad", "role": "alert"}, plain_element("b", error)),
            element("form", "stack", fields, plain_element("p", button)),
        ],
        status,
    )


def refusal(why: str, status: int) -> web.Response:
    """Return the page of a console that makes no reports."""
    return _page("This console makes no reports.", element("p", {"role": "alert"}, why), status)


def progress(job: Job, now_ms: int) -> web.Response:
    """Return the page that loads itself again until the report is ready, and then offers it."""
    request = job.request
    whom = " about one person" if request.subject else ""
    what = element("p", "soft", f"The report{whom} covers the time {words.period(request.period)}.")
    notes = [element("p", "soon", note) for note in job.status.notes]
    if job.status.state == "running":
        step = f"{job.status.text} Running for {max(now_ms - request.made_at_ms, 0) // 1000} s."
        response = _page("The report is being made.", [what, plain_element("p", step)])
        response.headers["Refresh"] = "1"
        return response
    assert job.archive is not None
    size_mb = max(os.fstat(job.archive.fileno()).st_size / 1e6, 0.1)
    link = {"class": "button", "href": f"api/report?id={job.id}", "download": f"{job.name}.zip"}
    after = (
        "Unpack the file and open report.html. The folder contains whole audit records, so pass it "
        f"only to people who may read them. The console keeps it for {KEEP_S // 60} minutes."
    )
    headline, tone = _VERDICTS.get(job.status.verdict, _NOT_COMPLETE)
    if job.status.has_warnings and not tone:
        headline, tone = "The evidence is complete, but the report has warnings.", "soon"
    return _page(
        headline,
        [
            what,
            plain_element("p", plain_element("b", job.status.text)),
            notes,
            plain_element("p", element("a", link, f"Download the report (zip, {size_mb:,.1f} MB)")),
            plain_element("p", after),
            plain_element("p", element("a", {"href": "report"}, "Make another report")),
        ],
        tone=tone,
    )


def _page(verdict: str, content: Content, status: int = 200, tone: str = "") -> web.Response:
    """Return the frame that all pages have, with this content. Its script fills in the header."""
    main = plain_element("h1", TITLE), element("p", f"verdict {tone}".strip(), verdict), content
    attributes: Attributes = {
        "id": "page",
        "class": "page",
        "data-page": "report",
        "data-ready": True,
    }
    page = element("div", attributes, element("section", "blank", main))
    return web.Response(
        text=pages.in_frame(TITLE, page.source),
        status=status,
        content_type="text/html",
        headers=security_headers(has_form=True),
    )
