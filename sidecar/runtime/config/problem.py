"""The errors of a configuration.

Every check adds to a list, which is raised once at the end, so that an operator sees all errors
after one attempt. Only the first `PROBLEMS_MAX` errors of a file are reported.
"""

import difflib
import re
from collections.abc import Sequence
from dataclasses import dataclass

PROBLEMS_MAX = 30  # of one file
_MORE = f"has more than {PROBLEMS_MAX} errors; correct those above, and check it again"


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
        problems: The errors, at least one, in the order of the file.
    """

    def __init__(self, problems: Sequence[Problem]) -> None:
        self.problems = first_problems(problems)
        super().__init__("; ".join(str(problem) for problem in self.problems))


def first_problems(problems: Sequence[Problem]) -> tuple[Problem, ...]:
    """Return at most `PROBLEMS_MAX` problems of a file, and then one that says there are more."""
    if len(problems) <= PROBLEMS_MAX:
        return tuple(problems)
    file = re.sub(r":[0-9]+:[0-9]+\Z", "", problems[PROBLEMS_MAX].origin)
    return (*problems[:PROBLEMS_MAX], Problem("", _MORE, file))


def suggestion(word: str, known: Sequence[str]) -> str:
    """Return the end of a message about an unknown key: the most similar key, or all keys."""
    by_lower = {key.lower(): key for key in known}
    close = difflib.get_close_matches(word.lower(), by_lower, n=1, cutoff=0.6)
    return f"; did you mean {by_lower[close[0]]}?" if close else f"; valid keys: {', '.join(known)}"
