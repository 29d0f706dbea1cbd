"""The diff of `policy fmt` turns the old text into the new one."""

import difflib
import re

from hypothesis import given
from hypothesis import strategies as st

from sidecar.policy.formatter import line_diff

texts = st.lists(st.integers(0, 25), max_size=30).map(lambda some: "".join(f"{n}\n" for n in some))


def patched(old: str, diff: str) -> str:
    """Apply a diff, and check its line numbers and its context."""
    lines, result, at = old.splitlines(keepends=True), [], 0
    for line in diff.splitlines(keepends=True)[2:]:
        if head := re.match(r"@@ -(\d+)(,0)?\S* \+(\d+)(,0)?", line):
            start = int(head[1]) - (not head[2])
            result, at = result + lines[at:start], start
            assert len(result) == int(head[3]) - (not head[4])
            continue
        if line[0] != "+":
            assert lines[at] == line[1:]
            at += 1
        if line[0] != "-":
            result.append(line[1:])
    return "".join(result + lines[at:])


@given(texts, texts)
def test_the_diff_leads_from_the_old_text_to_the_new_one(old, new):
    assert patched(old, line_diff.unified(old, new, "a", "b")) == new


def test_single_changes_look_as_in_difflib():
    old = [f"{n}\n" for n in range(40)]
    new = ["first\n", *old[:9], "other\n", *old[10:30], *old[31:]]
    expected = "".join(difflib.unified_diff(old, new, "a", "b"))
    assert line_diff.unified("".join(old), "".join(new), "a", "b") == expected


def test_a_long_part_without_a_unique_line_is_replaced():
    old, new = "a\nb\n" * 300, "a\nc\n" * 300
    diff = line_diff.unified(old, new, "a", "b")
    assert (patched(old, diff), diff.count("\n ")) == (new, 0)


def test_a_missing_last_newline_is_marked():
    assert line_diff.unified("x", "x\n", "a", "b").endswith(
        "-x\n\\ No newline at end of file\n+x\n"
    )
