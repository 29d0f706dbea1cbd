"""One line about a control, for the banner, the doubts or the history of the pages."""

from typing import Literal, NamedTuple

from sidecar.core.expiry import DAY_MS

# After this time, a weaker epoch or setting counts as the usual state. The report still lists it.
SPAN_MS = 30 * DAY_MS
TEXT_MAX = 400


class Statement(NamedTuple):
    """That a control is weaker, that more is permitted, or that the console cannot tell.

    Attributes:
        answer: `permits` is for an ordinary, signed change, which needs no attention.
        text: One or two sentences, which are not escaped.
        compare: The numbers of two epochs whose difference shows it.
    """

    answer: Literal["weaker", "permits", "cannot tell"]
    text: str
    compare: tuple[int, int] | None = None

    def as_json(self) -> dict[str, object]:
        """Return the fields for the page."""
        text = self.text if len(self.text) <= TEXT_MAX else f"{self.text[: TEXT_MAX - 3]}..."
        return {"text": text, "compare": self.compare}


def cannot_tell(whether: str, because: str, compare: tuple[int, int] | None = None) -> Statement:
    """Return the statement for a question that the console lacks the input to answer."""
    return Statement("cannot tell", f"Cannot tell whether {whether}, because {because}.", compare)
