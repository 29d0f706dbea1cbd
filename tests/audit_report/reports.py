"""Makes reports of the small fleet of `logs/fleet.py`, and changes their folders."""

from sidecar import __version__
from sidecar.audit_report import make
from sidecar.audit_report.filing import checksums
from sidecar.audit_report.period import Period
from sidecar.audit_report.request import Request, no_progress
from sidecar.core.log import record
from tests.audit_report.logs.fleet import END
from tests.support.builders import NOW


def period_of(since=None, until=None):
    """Return a period from milliseconds after `NOW`."""
    return Period(*(None if at is None else NOW + at for at in (since, until)))


def report_of(fleet, since=None, until=None, *, subject=(), name="report", **inputs):
    """Write the report to `fleet.folder / name`, and return it."""
    request = Request(
        period=period_of(since, until), made_by="Ada", made_at_ms=NOW + END, version=__version__,
        subject=tuple(map(str, subject)),
    )  # fmt: skip
    given = {
        "logs": [fleet.logs], "governance": [fleet.authority.folder],
        "trust": fleet.authority.trust_file,
    }  # fmt: skip
    return make.make(make.Inputs(**given | inputs), request, fleet.folder / name)


def records_of(log):
    return [record.parse(line) for line in log.lines]


def replace_in(file, old, new):
    content = file.read_bytes()
    assert old in content
    file.write_bytes(content.replace(old, new, 1))


def write_sums_again(folder):
    """Do what somebody does who wants to hide a change."""
    (folder / "SHA256SUMS").unlink()
    checksums.write(folder, no_progress)


def content_of(folder):
    return {name: (folder / name).read_bytes() for name in checksums.file_names(folder)}
