"""Section 4 of the report: each stop of the period, with its orders and its effect."""

import msgspec

from sidecar.audit_report.stops.stop import Stop


class Section(msgspec.Struct, frozen=True):
    """The stops that were in force at some time of the period.

    Attributes:
        stops: Halts, drills and quarantines, oldest first.
        refused: Requests of the period that a stop denied. Each counts once.
        cut: Running requests of the period that a stop cut. Each counts once.
        faults: Sentences about things that must not happen, such as a permit during a halt.
        limits: Sentences about what the records do not show.
    """

    stops: tuple[Stop, ...] = ()
    refused: int = 0
    cut: int = 0
    faults: tuple[str, ...] = ()
    limits: tuple[str, ...] = ()
