"""Parse YAML into a tree that contains the line and column of each value.

* Duplicate keys are errors. YAML would use the last value, but readers often notice only the first.
* Anchors, aliases, merge keys and tags are errors. No file needs them, and they can hide values.
* Scalars remain text, and the field decides what they mean. So YAML does not convert values such as
  `1e3`, `yes` and `1:30`.
"""

from dataclasses import dataclass

import yaml
from yaml.nodes import MappingNode, ScalarNode, SequenceNode

from sidecar import saved_text
from sidecar.config.as_written import white_space
from sidecar.config.problem import ConfigError, Problem

MAX_BYTES = 256 * 1024  # a configuration of a hundred peers is below 16 KiB
DEPTH_MAX = 100
_OPENING = (
    yaml.BlockMappingStartToken, yaml.BlockSequenceStartToken, yaml.FlowMappingStartToken,
    yaml.FlowSequenceStartToken,
)  # fmt: skip
_CLOSING = (yaml.BlockEndToken, yaml.FlowMappingEndToken, yaml.FlowSequenceEndToken)
_FAST_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # only where libyaml was built in
_NULL = "tag:yaml.org,2002:null"


@dataclass(frozen=True, slots=True)
class Scalar:
    """A single value as written; None if it is empty."""

    text: str | None
    origin: str


@dataclass(frozen=True, slots=True)
class Items:
    """A list."""

    items: tuple["Node", ...]
    origin: str


@dataclass(frozen=True, slots=True)
class Table:
    """Keys and values in the order of the file; `keys` maps each key to its line and column."""

    items: dict[str, "Node"]
    keys: dict[str, str]
    origin: str


Node = Scalar | Items | Table


def decode(raw: bytes, source: str) -> str:
    """Return the text of a file, in whichever form of Unicode it was saved.

    Raises:
        ConfigError: The file has another encoding. The error contains the line.
    """
    try:
        return saved_text.decode(raw)
    except UnicodeDecodeError as error:
        line = raw.count(b"\n", 0, error.start) + 1
        problem = f"is not UTF-8 text (line {line}); save the file as UTF-8"
        raise ConfigError([Problem("", problem, source)]) from None


def parse(
    text: str, source: str, found: list[Problem] | None = None, max_bytes: int = MAX_BYTES
) -> Node:
    """Parse one YAML document.

    Args:
        text: The document.
        source: The name of the file or variable, for error messages.
        found: A list to which duplicate keys are added, so that the caller can report them together
            with other errors. None: duplicate keys raise ConfigError.
        max_bytes: Maximum length of the document.

    Raises:
        ConfigError: The document is invalid. The error contains line and column.
    """
    if len(text) > max_bytes:
        raise ConfigError([Problem("", f"is longer than {max_bytes} bytes", source)])
    # The parser in C takes a tenth of the time, but the one in Python has better error messages.
    loader = _FAST_LOADER if len(text) > MAX_BYTES else white_space.TabTolerantLoader
    try:
        _refuse_references(text, source, loader)
        # A `---` at the end of a file begins an empty document.
        nodes = [node for node in yaml.compose_all(text, Loader=loader) if node.tag != _NULL]
    except yaml.MarkedYAMLError as error:
        what = " ".join(f"{error.context or ''} {error.problem or ''}".split())
        if error.context_mark is not None and error.problem_mark is not None:
            what += f"; it begins at {error.context_mark.line + 1}:{error.context_mark.column + 1}"
        what += white_space.hint(text)
        raise ConfigError([Problem("", f"is not YAML: {what}", _at(source, error))]) from None
    # PyYAML passes some invalid escapes and directives to int() and chr(), which raise ValueError,
    # IndexError and others.
    except (yaml.YAMLError, ValueError, OverflowError, IndexError, RecursionError) as error:
        what = " ".join(str(error).split())[:200]
        raise ConfigError([Problem("", f"is not YAML: {what}", source)]) from None
    if not nodes:
        raise ConfigError([Problem("", "is empty", source)])
    if len(nodes) > 1:
        problem = "must be a single document, but another begins here; put it in a file of its own"
        raise ConfigError([Problem("", problem, f"{source}:{nodes[1].start_mark.line + 1}:1")])
    problems: list[Problem] = []
    tree = _convert(nodes[0], source, "", problems)
    if found is not None:
        found += problems
    elif problems:
        raise ConfigError(problems)
    return tree


def _refuse_references(text: str, source: str, loader: type[yaml.SafeLoader]) -> None:
    # This check comes before the tree is built, because aliases can turn a short text into a huge
    # tree, and deep nesting crashes the parser in C.
    depth = 0
    for token in yaml.scan(text, Loader=loader):
        depth += isinstance(token, _OPENING) - isinstance(token, _CLOSING)
        if depth > DEPTH_MAX:
            where = f"{source}:{token.start_mark.line + 1}:{token.start_mark.column + 1}"
            raise ConfigError([Problem("", f"nests more than {DEPTH_MAX} levels deep", where)])
        if isinstance(token, yaml.AliasToken | yaml.AnchorToken | yaml.TagToken):
            where = f"{source}:{token.start_mark.line + 1}:{token.start_mark.column + 1}"
            raise ConfigError(
                [Problem("", "anchors, aliases and tags are not read; write it out", where)]
            )


def _convert(node: yaml.Node, source: str, path: str, problems: list[Problem]) -> Node:
    origin = f"{source}:{node.start_mark.line + 1}:{node.start_mark.column + 1}"
    if isinstance(node, MappingNode):
        return _table(node, source, path, problems)
    if isinstance(node, SequenceNode):
        return Items(
            tuple(
                _convert(item, source, f"{path}[{index}]", problems)
                for index, item in enumerate(node.value)
            ),
            origin,
        )
    assert isinstance(node, ScalarNode)
    return Scalar(None if node.tag == _NULL else node.value, origin)


def _table(node: MappingNode, source: str, path: str, problems: list[Problem]) -> Table:
    items: dict[str, Node] = {}
    keys: dict[str, str] = {}
    for key_node, value_node in node.value:
        origin = f"{source}:{key_node.start_mark.line + 1}:{key_node.start_mark.column + 1}"
        if not isinstance(key_node, ScalarNode):
            problems.append(Problem(path, "a key must be a plain word", origin))
            continue
        key = key_node.value
        child = f"{path}.{key}" if path else key
        if white_space.hint(key):
            problem = "has a no-break space (U+00A0), which must be an ordinary space"
            problems.append(Problem(child, problem, origin))
            continue
        if key in items:
            problems.append(Problem(child, f"is set twice; first at {keys[key]}", origin))
            continue
        keys[key] = origin
        items[key] = _convert(value_node, source, child, problems)
    return Table(items, keys, f"{source}:{node.start_mark.line + 1}:{node.start_mark.column + 1}")


def _at(source: str, error: yaml.MarkedYAMLError) -> str:
    mark = error.problem_mark or error.context_mark
    return f"{source}:{mark.line + 1}:{mark.column + 1}" if mark else source
