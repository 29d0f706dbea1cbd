"""Write a unified diff in a time that grows like the number of lines.

`difflib` takes quadratic time if many lines of a long file differ. So the files are first cut at
lines that occur once in each of them, and `difflib` compares only the short parts in between. A
long part without such a line is shown as replaced, which is correct but not the shortest diff.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Sequence
from difflib import Match, SequenceMatcher

_PART_MAX_LINES = 200


def unified(old: str, new: str, old_name: str, new_name: str) -> str:
    """Return the difference between two texts, in the form that `patch` reads."""
    before, after = old.splitlines(keepends=True), new.splitlines(keepends=True)
    lines = []
    for hunk in _Matcher(before, after).get_grouped_opcodes():
        first, last = hunk[0], hunk[-1]
        lines.append(f"@@ -{_range(first[1], last[2])} +{_range(first[3], last[4])} @@\n")
        for kind, old_start, old_end, new_start, new_end in hunk:
            mark = " " if kind == "equal" else "-"
            lines += (mark + line for line in before[old_start:old_end])
            if kind != "equal":
                lines += (f"+{line}" for line in after[new_start:new_end])
    ended = (one if one[-1] == "\n" else f"{one}\n\\ No newline at end of file\n" for one in lines)
    return "".join([f"--- {old_name}\n+++ {new_name}\n", *ended]) if lines else ""


def _range(start: int, end: int) -> str:
    return f"{end}" if end - start == 1 else f"{min(start + 1, end)},{end - start}"


class _Matcher(SequenceMatcher[str]):
    """Finds the equal lines itself, and lets `difflib` group them into hunks."""

    def __init__(self, old: Sequence[str], new: Sequence[str]) -> None:
        super().__init__()
        self._old, self._new = old, new

    def get_matching_blocks(self) -> list[Match]:
        """Return the runs of equal lines, and an empty one at the end."""
        blocks: list[Match] = []
        for found in _equal_lines(self._old, self._new):
            last = blocks[-1] if blocks else None
            if last and (last.a + last.size, last.b + last.size) == (found.a, found.b):
                blocks[-1] = Match(last.a, last.b, last.size + found.size)
            elif found.size:
                blocks.append(found)
        return [*blocks, Match(len(self._old), len(self._new), 0)]


def _equal_lines(old: Sequence[str], new: Sequence[str]) -> Iterator[Match]:
    old_at = new_at = 0
    for old_end, new_end in (*_anchors(old, new), (len(old), len(new))):
        before, after = old[old_at:old_end], new[new_at:new_end]
        if before == after:
            yield Match(old_at, new_at, len(before))
        elif max(len(before), len(after)) <= _PART_MAX_LINES:
            for found in SequenceMatcher(None, before, after).get_matching_blocks():
                yield Match(old_at + found.a, new_at + found.b, found.size)
        if old_end < len(old):
            yield Match(old_end, new_end, 1)
        old_at, new_at = old_end + 1, new_end + 1


def _anchors(old: Sequence[str], new: Sequence[str]) -> list[tuple[int, int]]:
    """Return the places of the most lines that occur once in each text, and in the same order."""
    in_old, in_new = Counter(old), Counter(new)
    places = {line: at for at, line in enumerate(new) if in_old[line] == in_new[line] == 1}
    ends: list[int] = []  # for each length of an ascending run, its lowest last place in `new`
    runs: list[tuple[int, int, int]] = []
    for old_at, line in enumerate(old):
        if (new_at := places.get(line)) is not None:
            length = bisect_left(ends, new_at)
            ends[length : length + 1] = [new_at]
            runs.append((length, old_at, new_at))
    found: list[tuple[int, int]] = []
    for length, old_at, new_at in reversed(runs):
        if length == len(ends) - len(found) - 1:
            found.append((old_at, new_at))
    return found[::-1]
