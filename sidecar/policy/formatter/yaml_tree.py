"""Parse a YAML file into entries, each with its comments.

An entry is a key with its value, or an item of a list. A value that is written as `{...}` or
`[...]` on one line stays on that line, so that a table of test cases stays a table. All other
collections have entries of their own.

A comment belongs:

* on a line of its own: to the next entry, or to the previous one if it is indented more than the
  next one;
* beside a value: to the last entry that begins before the comment;
* before the first entry: to the head of the file.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field

import yaml
from yaml.nodes import CollectionNode, MappingNode, Node, ScalarNode

from sidecar.runtime.config.as_written import yaml_limits
from sidecar.runtime.config.as_written.white_space import NO_BREAK_SPACE, TabTolerantLoader

LITERAL = ("|", ">")
_OTHER_LINE_END = re.compile("[\x85\u2028\u2029\ufeff]")  # the parsers count these differently
_COMMENT = re.compile(r"#[^\r\n]*")


class OutOfPlaceError(Exception):
    """The file has a form that this module cannot keep."""


@dataclass(frozen=True, slots=True)
class Comment:
    """One comment, including its `#`."""

    text: str
    index: int
    line: int
    column: int


@dataclass(slots=True)
class Entry:
    """A key with its value, or an item of a list.

    Attributes:
        key: The key; None for an item.
        value: The value.
        index: The position in the text, in characters.
        line: The line, counted from 0.
        column: The column, counted from 0.
        literal: The lines of a block scalar (`|` or `>`) with its header first; empty for others.
        children: The entries of a value that is not written on one line.
        before: Comments on the lines before the entry; an empty text is an empty line.
        beside: The comment on the line of the entry.
        after: Comments after the last line of the entry.
    """

    key: ScalarNode | None
    value: Node
    index: int
    line: int
    column: int
    literal: list[str] = field(default_factory=list)
    children: list["Entry"] = field(default_factory=list)
    before: list[str] = field(default_factory=list)
    beside: str = ""
    after: list[str] = field(default_factory=list)


@dataclass(slots=True)
class File:
    """A whole file.

    Attributes:
        root: The tree as PyYAML reads it.
        entries: The entries of the root, with their comments.
        comments: All comments.
        head: The comments before the first entry.
        tail: The comments after the last entry.
    """

    root: MappingNode
    entries: list[Entry]
    comments: list[str]
    head: list[str] = field(default_factory=list)
    tail: list[str] = field(default_factory=list)


def read(text: str) -> File:
    """Parse a file.

    Raises:
        OutOfPlaceError: with the problem and its line.
    """
    if (found := _OTHER_LINE_END.search(text)) is not None:
        line, code = text.count("\n", 0, found.start()) + 1, ord(found[0])
        raise OutOfPlaceError(f"line {line}: write U+{code:04X} as an escape, or remove it")
    root = _compose(text)
    if not isinstance(root, MappingNode) or not root.value:
        raise OutOfPlaceError("the file is not a mapping")
    comments = find_comments(text, _scalars(root)) if "#" in text else []
    file = File(root, _children(text, root), [comment.text for comment in comments])
    _attach(text, file, comments)
    return file


def _compose(text: str) -> Node | None:
    loaders = (TabTolerantLoader,) if NO_BREAK_SPACE in text else yaml_limits.loaders(text)
    for loader in loaders:
        with suppress(yaml.YAMLError):
            # A `---` at the end of a file begins an empty document.
            documents = yaml.compose_all(text, Loader=loader)
            return next((one for one in documents if not isinstance(one, ScalarNode)), None)
    raise OutOfPlaceError("the result would not be YAML")


def _scalars(root: Node) -> Iterator[Node]:
    waiting = [root]
    while waiting:
        node = waiting.pop()
        if isinstance(node, ScalarNode):
            yield node
        elif isinstance(node, MappingNode):
            for key, value in reversed(node.value):
                waiting += (value, key)
        else:
            waiting += reversed(node.value)


def find_comments(text: str, values: Iterable[Node | yaml.Token]) -> list[Comment]:
    """Return all comments in their order: text between values that begins with `#`."""
    found: list[Comment] = []
    end = line = counted = 0
    spans = [(value.start_mark.index, value.end_mark.index) for value in values]
    for start, following in (*spans, (len(text), len(text))):
        while (match := _COMMENT.search(text, end, start)) is not None:
            index, end = match.span()
            line, counted = line + text.count("\n", counted, index), index
            column = index - text.rfind("\n", 0, index) - 1
            found.append(Comment(match[0].rstrip(), index, line, column))
        end = max(end, following)
    return found


def is_inline(node: Node) -> bool:
    """Return whether a value is written on one line."""
    if isinstance(node, ScalarNode):
        return node.style not in LITERAL
    here = node.start_mark.line == node.end_mark.line
    assert isinstance(node, CollectionNode)
    return not node.value or (bool(node.flow_style) and here)


def _children(text: str, node: Node) -> list[Entry]:
    if isinstance(node, ScalarNode):
        return []  # a block scalar, whose lines are in `Entry.literal`
    assert isinstance(node, CollectionNode)
    is_mapping = isinstance(node, MappingNode)
    entries = []
    for key, value in node.value if is_mapping else ((None, item) for item in node.value):
        mark = (key or value).start_mark
        entry = Entry(key, value, mark.index, mark.line, mark.column)
        if not is_mapping and not node.flow_style:
            _move_to_dash(text, entry)
        if not is_inline(value):
            entry.literal, entry.children = _literal(text, value), _children(text, value)
        entries.append(entry)
    return entries


def _move_to_dash(text: str, item: Entry) -> None:
    # Only white space and comments can stand between a dash and its value.
    end = item.index
    while True:
        dash = text.rfind("-", 0, end)
        line_start = text.rfind("\n", 0, dash) + 1
        if (end := text.find("#", line_start, dash)) < 0:
            break
    item.line -= text.count("\n", dash, item.index)
    item.index, item.column = dash, dash - line_start


def _literal(text: str, node: Node) -> list[str]:
    if not isinstance(node, ScalarNode) or node.style not in LITERAL:
        return []
    header, *lines = text[node.start_mark.index : node.end_mark.index].split("\n")
    if not re.fullmatch(r"[|>]-?", header.strip()):
        where = node.start_mark.line + 1
        raise OutOfPlaceError(f"line {where}: a block scalar must begin with |, |-, > or >-")
    shown = [line for line in lines if line.strip()]
    depth = min((len(line) - len(line.lstrip(" ")) for line in shown), default=0)
    while lines and not lines[-1].strip():
        lines.pop()
    return [header.strip(), *(line[depth:] for line in lines)]


def _attach(text: str, file: File, found: list[Comment]) -> None:
    entries = list(_all(file.entries))
    lines = text.split("\n")
    earlier: list[Entry] = []  # of the entries so far, the last one at each indentation
    at = 0
    for comment in found:
        while at < len(entries) and entries[at].index < comment.index:
            while earlier and earlier[-1].column >= entries[at].column:
                earlier.pop()
            earlier.append(entries[at])
            at += 1
        following = entries[at] if at < len(entries) else None
        if lines[comment.line][: comment.column].strip():
            _beside(file, earlier, comment)
        else:
            gap = [""] if _empty_above(lines, comment.line) else []
            _place(file, earlier, following, comment).extend([*gap, comment.text])
    for entry in entries:
        if _empty_above(lines, entry.line):
            # An empty line below the head stays there, even if another key becomes the first.
            of_head = entry is entries[0] and file.head
            (file.head if of_head else entry.before).append("")


def _all(entries: list[Entry]) -> Iterator[Entry]:
    for entry in entries:
        yield entry
        if entry.children:
            yield from _all(entry.children)


def _empty_above(lines: list[str], line: int) -> bool:
    return line > 0 and not lines[line - 1].strip()


def _beside(file: File, earlier: list[Entry], comment: Comment) -> None:
    if not earlier:
        file.head.append(comment.text)
    elif not earlier[-1].beside:
        earlier[-1].beside = comment.text
    else:
        earlier[-1].after.append(comment.text)


def _place(
    file: File, earlier: list[Entry], following: Entry | None, comment: Comment
) -> list[str]:
    if not earlier:
        return file.head
    if following is not None and following.column >= comment.column:
        return following.before
    if following is None and not comment.column:
        return file.tail
    enclosing = (entry for entry in reversed(earlier) if entry.column <= comment.column)
    return next(enclosing, earlier[0]).after
