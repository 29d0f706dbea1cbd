"""What the indexer reports about its work. This is also the answer of `api/lineage`."""

from typing import Literal

import msgspec

PROBLEMS_MAX = 50


class Problem(msgspec.Struct, frozen=True):
    """A log of which a search may miss decisions."""

    folder: str
    problem: str


class Status(msgspec.Struct, frozen=True):
    """The state of the index.

    Attributes:
        state: `off` if no folder is configured; `indexing` while much remains to be read.
        error: Why the state is `failed`.
        logs: Number of folders with a log.
        records: Number of records of all types in these folders.
        decisions: Number of decisions; one that is in several folders counts once.
        denied: How many of these are denials.
        first_ms, last_ms: Times of the oldest and the newest decision.
        read_bytes, total_bytes: The progress.
        problems: The first logs with a problem.
        problem_count: Number of all such logs.
    """

    state: Literal["off", "opening", "indexing", "ready", "failed"]
    error: str | None = None
    logs: int = 0
    records: int = 0
    decisions: int = 0
    denied: int = 0
    first_ms: int | None = None
    last_ms: int | None = None
    read_bytes: int = 0
    total_bytes: int = 0
    problems: tuple[Problem, ...] = ()
    problem_count: int = 0
