"""The errors of a configuration.

Every check adds to a list, which is raised once at the end, so that an operator sees all errors
after one attempt.
"""

import difflib
from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Problem:
    """One error in a configuration.

    Attributes:
        path: The key, such as `spec.sync.quorum`.
        message: What is wrong, and which values are valid.
        origin: `file:line:column` or the name of an environment variable; may be empty.
    """

    path: str
    message: str
    origin: str = ""

    def __str__(self) -> str:
        where = f"{self.origin}: " if self.origin else ""
        return f"{where}{self.path}: {self.message}" if self.path else f"{where}{self.message}"


class ConfigError(Exception):
    """The configuration is invalid.

    Attributes:
        problems: All errors, at least one, in the order of the file.
    """

    def __init__(self, problems: Sequence[Problem]) -> None:
        super().__init__("; ".join(str(problem) for problem in problems))
        self.problems = tuple(problems)


def suggestion(word: str, known: Sequence[str]) -> str:
    """Return the end of a message about an unknown key: the most similar key, or all keys."""
    by_lower = {key.lower(): key for key in known}
    close = difflib.get_close_matches(word.lower(), by_lower, n=1, cutoff=0.6)
    return f"; did you mean {by_lower[close[0]]}?" if close else f"; valid keys: {', '.join(known)}"
