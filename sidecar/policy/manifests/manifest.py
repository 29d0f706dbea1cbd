"""Read manifests: YAML files with `apiVersion`, `kind`, `metadata` and `spec`.

Rules:

* Nothing is ignored: unknown keys, duplicate keys and values of another type are problems. If a
  misspelt key were ignored, its author would rely on a rule that does not exist.
* The problems of a file are reported at once, each with its line, its column and the correction.
  Reading ends when there are more than `PROBLEMS_MAX`.
"""

import difflib
from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from sidecar import terminal as text
from sidecar.core.canonical import Name
from sidecar.runtime.config import units, yaml_document
from sidecar.runtime.config.as_written import spellings
from sidecar.runtime.config.problem import PROBLEMS_MAX, ConfigError, Problem, first_problems
from sidecar.runtime.config.yaml_document import Items, Node, Scalar, Table
from sidecar.runtime.host import bounded_read, file_kind

API_VERSION = "epochgate.io/v1alpha1"

# The pattern of `canonical.Name` in words.
NAME_RULE = "lower-case letters, digits, ., _ and -, at most 63, beginning with a letter or digit"

_SHOWN_MAX = 80  # characters of a rejected value in a message


class ResourceError(text.CliError):
    """One or several manifests are not valid.

    Attributes:
        problems: All problems, in the order of the file; at least one.
    """

    def __init__(self, problems: Sequence[Problem]) -> None:
        self.problems = tuple(problems)
        # One line for each problem, in the form of all errors on the command line.
        super().__init__("\nerror: ".join(str(problem) for problem in problems), text.BAD_DATA)


class ManifestReader:
    """Reads typed values from one manifest, and collects all problems.

    An invalid value is replaced by an empty one, so that reading continues and finds all problems.
    The values must not be used before `finish` has returned.

    Args:
        text: The text of the file, needed to find the column of a problem inside a value.

    Attributes:
        problems: The problems found so far.
        unmatchable: Rules that no request can match. They are refused only in new files, because
            policies that were signed before this check existed may contain some.
        lines: The lines of the file.
    """

    def __init__(self, text: str = "") -> None:
        self.problems: list[Problem] = []
        self.unmatchable: list[Problem] = []
        self.lines = tuple(text.split("\n"))

    def add_problem(self, origin: str, path: str, message: str) -> None:
        """Add a problem, unless it was added before; `origin` is the place, as in `Node.origin`.

        Raises:
            ResourceError: The file has more problems than are reported.
        """
        problem = Problem(path, message, origin)
        if problem not in self.problems:
            self.problems.append(problem)
        if len(self.problems) > PROBLEMS_MAX:
            self.raise_problems()

    def raise_problems(self) -> None:
        """Raise ResourceError if there are problems."""
        if self.problems:
            raise ResourceError(first_problems(sorted(self.problems, key=_in_file_order)))

    def mapping(
        self, node: Node | None, path: str, required: Sequence[str], optional: Sequence[str] = ()
    ) -> dict[str, Node]:
        """Return the values of a mapping; unknown and missing keys are problems."""
        entries = self.entries(node, path)
        known = [*required, *optional]
        misspelt = set()  # the right keys; a misspelt key is not reported as missing, too
        for key, (origin, _) in entries.items():
            if key not in known:
                self.add_problem(origin, join_path(path, key), f"unknown key{suggest(key, known)}")
                misspelt.add(closest_word(key, known))
        for key in required:
            if isinstance(node, Table) and key not in entries and key not in misspelt:
                self.add_problem(node.origin, join_path(path, key), "is missing")
        return {key: value for key, (_, value) in entries.items() if key in known}

    def entries(self, node: Node | None, path: str) -> dict[str, tuple[str, Node]]:
        """Return the place and value of each key in a mapping with any keys."""
        if isinstance(node, Table):
            return {key: (node.keys[key], value) for key, value in node.items.items()}
        if node is not None:
            self.add_problem(node.origin, path, f"is {_kind(node)}, must be a mapping")
        return {}

    def items(self, node: Node | None, path: str) -> list[tuple[Node, str]]:
        """Return the items of a list, each with its path; none if the list is absent."""
        if isinstance(node, Items):
            return [(item, f"{path}[{index}]") for index, item in enumerate(node.items)]
        if node is not None:
            self.add_problem(node.origin, path, f"is {_kind(node)}, must be a list")
        return []

    def text(self, node: Node | None, path: str) -> str | None:
        """Return a text, or None if it is absent or not a text."""
        if isinstance(node, Scalar) and node.text is not None:
            return node.text
        if node is not None:
            self.add_problem(node.origin, path, f"is {_kind(node)}, must be text")
        return None

    def typed(self, node: Node | None, path: str, kind: object, rule: str) -> str:
        """Return a text of one of core's field types; `rule` describes its pattern in words."""
        value = self.text(node, path)
        if node is None or value is None:
            return ""
        try:
            msgspec.convert((value,), type=_struct_of(kind))
        except msgspec.ValidationError:
            short = value if len(value) <= _SHOWN_MAX else value[:_SHOWN_MAX] + "..."
            self.add_problem(node.origin, path, f"{short!r} must be {rule}")
            return ""
        return value

    def name(self, node: Node | None, path: str) -> str:
        """Return a name that signed objects accept."""
        return self.typed(node, path, Name, NAME_RULE)

    def duration(self, node: Node | None, path: str, most_ms: int, *, least_ms: int = 1) -> int:
        """Return a duration in milliseconds; `least_ms` if it is absent or not valid."""
        value = self.text(node, path)
        if node is None or value is None:
            return least_ms
        try:
            value_ms = units.duration(value)
        except ValueError as error:
            self.add_problem(node.origin, path, str(error))
            return least_ms
        if least_ms <= value_ms <= most_ms:
            return value_ms
        least, most = units.show_duration(least_ms), units.show_duration(most_ms)
        self.add_problem(node.origin, path, f"must be {least} to {most}")
        return least_ms

    def size(self, node: Node | None, path: str, most_bytes: int) -> int:
        """Return a size in bytes; 1 if it is absent or not valid."""
        value = self.text(node, path)
        if node is None or value is None:
            return 1
        try:
            value_bytes = units.size(value)
        except ValueError as error:
            self.add_problem(node.origin, path, str(error))
            return 1
        if 1 <= value_bytes <= most_bytes:
            return value_bytes
        self.add_problem(node.origin, path, f"must be 1B to {units.show_size(most_bytes)}")
        return 1

    def number(self, node: Node | None, path: str, least: int, most: int) -> int:
        """Return a whole number; `least` if it is absent or not valid."""
        value = self.text(node, path)
        if node is None or value is None:
            return least
        try:
            count = units.count(value)
        except ValueError:
            count = least - 1
        if least <= count <= most:
            return count
        self.add_problem(
            node.origin, path, f"{value!r} must be a whole number from {least} to {most}"
        )
        return least

    def flag(self, node: Node | None, path: str) -> bool:
        """Return true or false; false if it is absent or not valid."""
        word = spellings.word(self.text(node, path) or "", spellings.FLAGS)
        return spellings.FLAGS[word or self.choice(node, path, ("true", "false"), "false")]

    def check_distinct(self, items: Sequence[tuple[Node, str]], key: str = "") -> None:
        """Add a problem for each item whose value, or value of `key`, an earlier item has."""
        seen: dict[str, str] = {}
        for node, path in items:
            value = node.items.get(key) if isinstance(node, Table) else node
            if not isinstance(value, Scalar) or value.text is None:
                continue
            if value.text in seen:
                first = ":".join(seen[value.text].rsplit(":", 2)[1:])
                problem = f"{value.text!r} is used twice; first at {first}"
                self.add_problem(value.origin, join_path(path, key) if key else path, problem)
            seen.setdefault(value.text, value.origin)

    def choice(self, node: Node | None, path: str, known: Sequence[str], default: str = "") -> str:
        """Return one of the known words, written in any case; else `default`."""
        word = spellings.word(self.text(node, path) or "", known)
        return word or self.exact(node, path, known, default)

    def exact(self, node: Node | None, path: str, known: Sequence[str], default: str = "") -> str:
        """Return one of the known words, written exactly so; else `default`."""
        value = self.text(node, path)
        if node is None or value is None or value in known:
            return value or default
        suggestion = suggest(value, known, listed=False) if len(known) > 1 else ""
        self.add_problem(node.origin, path, f"{value!r} is not {' or '.join(known)}{suggestion}")
        return default


def read_file(path: Path) -> bytes:
    """Return the content of a manifest.

    Raises:
        ResourceError: The file is larger than a manifest can be.
        OSError: The file cannot be read.
    """
    try:
        return bounded_read.MANIFEST.read(path)
    except bounded_read.TooLargeError as error:
        raise ResourceError([Problem("", str(error.strerror), str(path))]) from None


def parse(path: Path, raw: bytes) -> tuple[str, Node, ManifestReader]:
    """Parse one manifest.

    Returns:
        Its kind, empty if it names none; its root; and a reader for its values, which already has
        the problems with duplicate keys.

    Raises:
        ResourceError: The file is not YAML, or uses anchors, aliases or tags.
    """
    try:
        source = yaml_document.decode(raw, str(path))
        reader = ManifestReader(source)
        root = yaml_document.parse(source, str(path), reader.problems, len(source))
    except ConfigError as error:
        raise ResourceError(error.problems) from None
    kind = root.items.get("kind") if isinstance(root, Table) else None
    return (kind.text or "" if isinstance(kind, Scalar) else ""), root, reader


def refuse_other_kind(path: Path, *kinds: str) -> None:
    """Raise ResourceError, with what the file is for, if it is recognized as another kind."""
    if other := file_kind.mismatch(path, *(file_kind.BY_NAME[kind] for kind in kinds)):
        raise ResourceError([Problem("", other, str(path))])


def read_frame(reader: ManifestReader, root: Node, kind: str) -> tuple[str, Node | None]:
    """Check the keys around `spec`.

    Returns:
        The name in `metadata.name`, and the node of `spec`.
    """
    fields = reader.mapping(root, "", ("apiVersion", "kind", "metadata", "spec"))
    reader.exact(fields.get("apiVersion"), "apiVersion", [API_VERSION])
    reader.exact(fields.get("kind"), "kind", [kind])
    metadata = reader.mapping(fields.get("metadata"), "metadata", ("name",))
    return reader.name(metadata.get("name"), "metadata.name"), fields.get("spec")


def suggest(word: str, known: Iterable[str], *, listed: bool = True) -> str:
    """Return `; did you mean x?` for a misspelt word, or else, if `listed`, the known words."""
    known = list(known)
    similar = closest_word(word, known)
    if similar is not None:
        return f"; did you mean {similar}?"
    return f"; known: {', '.join(known)}" if known and listed else ""


def closest_word(word: str, known: Iterable[str]) -> str | None:
    """Return the known word that is most similar to a word, or None if none is."""
    lowered = {item.lower(): item for item in known}
    similar = difflib.get_close_matches(word.lower(), lowered, n=1)
    return lowered[similar[0]] if similar else None


def join_path(path: str, key: str) -> str:
    """Return the path of a key below another path."""
    return f"{path}.{key}" if path else key


@cache
def _struct_of(kind: Any) -> type[msgspec.Struct]:  # noqa: ANN401, a type with constraints
    # msgspec analyses a struct only once, but any other type for each value.
    return msgspec.defstruct("Value", [("value", kind)], array_like=True)


def _in_file_order(problem: Problem) -> tuple[int, ...]:
    # The origin is `file:line:column`. Problems without a place come first.
    return tuple(int(part) for part in problem.origin.split(":")[-2:] if part.isdigit())


def _kind(node: Node) -> str:
    match node:
        case Table():
            return "a mapping"
        case Items():
            return "a list"
        case Scalar(text=None):
            return "empty"
        case _:
            return "one value"
