"""The result of a check."""

from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True)
class Finding:
    """One line of the report.

    Attributes:
        result: `failed` if something does not work now, `warning` if it is at risk, and `skipped`
            if the check lacks what it needs.
        text: What was found.
        advice: What to do; required for a warning or a failure.
    """

    result: Literal["ok", "warning", "failed", "skipped"]
    text: str
    advice: str = ""

    def __post_init__(self) -> None:
        assert self.advice or self.result in ("ok", "skipped"), "say what to do"
