"""Format manifests: the same order of keys and the same layout everywhere, with all comments."""

from collections import Counter
from typing import Any

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from sidecar.policy.formatter import yaml_tree, yaml_writer

__all__ = ["UnformattableError", "format_manifest"]


class UnformattableError(Exception):
    """The file cannot be formatted without changing a value or losing a comment."""


def format_manifest(text: str, schema: dict[str, Any]) -> str:
    """Return the formatted text of a manifest.

    The result was parsed again: it has the same values and comments, and formatting it once more
    does not change it.

    Args:
        text: YAML that `runtime/config/yaml_document` accepts.
        schema: The schema of its kind, which determines the order of keys; unknown keys come last.

    Raises:
        UnformattableError: with the reason.
    """
    old = _read(text)
    result = yaml_writer.write(old, schema)
    if result == text:
        return result
    new = _read(result)
    if _values(new.root) != _values(old.root):
        raise UnformattableError("a value would change")
    before, after = Counter(old.comments), Counter(new.comments)
    if before != after:
        lost = "; ".join((before - after).elements())
        raise UnformattableError(f"a comment would be lost: {lost}")
    if yaml_writer.write(new, schema) != result:
        raise UnformattableError("formatting it twice gives another result")
    return result


def _read(text: str) -> yaml_tree.File:
    try:
        return yaml_tree.read(text)
    except yaml_tree.OutOfPlaceError as error:
        raise UnformattableError(str(error)) from None


def _values(node: Node | None) -> object:
    """Return the values of a node in a form that ignores places, styles and the order of keys."""
    if isinstance(node, ScalarNode):
        return (node.tag, node.value)
    match node:
        case MappingNode(value=pairs):
            return {key.value: _values(value) for key, value in pairs}
        case SequenceNode(value=items):
            return [_values(item) for item in items]
        case _:
            return None
