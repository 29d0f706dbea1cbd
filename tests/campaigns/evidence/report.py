"""The results of a campaign."""

from collections.abc import Iterable
from dataclasses import dataclass, field

SHOWN = 8  # violations of one line


@dataclass(slots=True)
class Line:
    """One row of the table.

    Attributes:
        what: What was done.
        count: How often.
        seen: What was seen, with figures.
        wrong: Each violation, with everything that is needed to repeat it.
    """

    what: str
    count: int = 0
    seen: str = ""
    wrong: list[str] = field(default_factory=list)


@dataclass(slots=True)
class Part:
    """The results of one campaign.

    Attributes:
        lines: Its rows.
        skipped: What this machine does not permit, and why.
    """

    lines: list[Line] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)

    @property
    def wrong(self) -> list[str]:
        """All violations."""
        return [f"{line.what}: {why}" for line in self.lines for why in line.wrong]


def first_of(wrong: Iterable[str]) -> list[str]:
    """Return the first few violations, and how many more there were."""
    told = list(wrong)
    more = [f"and {len(told) - SHOWN} more"] if len(told) > SHOWN else []
    return told[:SHOWN] + more
