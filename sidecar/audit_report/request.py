"""What was asked for when a report was made. It is stored as `request.json`."""

import msgspec

from sidecar.audit_report.period import Period


class ReportError(Exception):
    """A report cannot be made or read. The message says what is wrong, where, and what to do."""


class Request(msgspec.Struct, frozen=True, kw_only=True):
    """Everything in a report that does not come from records.

    Attributes:
        made_by: Who says that they make the report.
        version: Version of Epochgate that makes it.
        subject: For a report about one person, the digests as `epochgate audit digest` prints them.
    """

    period: Period
    made_by: str
    made_at_ms: int
    version: str
    subject: tuple[str, ...] = ()
