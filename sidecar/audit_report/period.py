"""The time that a report or a verification covers."""

import msgspec


class Period(msgspec.Struct, frozen=True):
    """A time span in milliseconds since 1970. None leaves that side open.

    The start belongs to the period and the end does not, so adjacent periods share no record.
    """

    since_ms: int | None = None
    until_ms: int | None = None

    def __contains__(self, wall_ms: int) -> bool:
        return (self.since_ms is None or wall_ms >= self.since_ms) and (
            self.until_ms is None or wall_ms < self.until_ms
        )

    def overlaps(self, first_ms: int, last_ms: int | None) -> bool:
        """Return whether a span touches the period; `last_ms` is None if it has not ended."""
        return (self.since_ms is None or last_ms is None or last_ms >= self.since_ms) and (
            self.until_ms is None or first_ms < self.until_ms
        )
