"""Types of the values in manifests: each reads its value from a file and has a JSON Schema for it.

A mapping is described by one table, from which its reader, its schema and the way back from signed
names to written keys follow:

    mapping(LeaseBody, {"ttl": duration("Longest life of a lease.")})

A key is signed under its name in snake case, and a duration ends in `_ms`: `maxAge` becomes
`max_age_ms`. Where the signed name is another, the table states it with `signed_as`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec

from sidecar.core.canonical import FieldName
from sidecar.core.rules.policy_body import DURATION_MAX_MS
from sidecar.policy.manifests import schema_parts
from sidecar.policy.manifests.manifest import ManifestReader, join_path
from sidecar.policy.manifests.schema_parts import FIELD_RULE, Schema
from sidecar.runtime.config.as_written import spellings
from sidecar.runtime.config.yaml_document import Items, Node, Table


@dataclass(frozen=True, slots=True)
class ValueType:
    """One type of value.

    Attributes:
        schema: The JSON Schema of the value.
        read: Returns the signed value, and reports problems to the reader. Its arguments are the
            reader of the file, the node of the value (None: the key is absent) and its path.
        keys: The table of a mapping; empty for all other types.
        unit: The end of the signed name.
        name: The signed name, if it does not follow from the key; empty: the value is not signed.
    """

    schema: Schema
    read: Callable[[Any, Any, str], Any]
    keys: Mapping[str, "ValueType"] = field(default_factory=dict)
    unit: str = ""
    name: str | None = None

    def signed_as(self, name: str) -> "ValueType":
        """Return the same type with another signed name."""
        return replace(self, name=name)

    def signed_name(self, key: str) -> str:
        """Return the name under which the value of `key` is signed."""
        if self.name is not None:
            return self.name
        return re.sub("[A-Z]", lambda letter: f"_{letter[0].lower()}", key) + self.unit

    def written_path(self, signed: str) -> str:
        """Return the path, as written in a file, of the value that is signed as `signed`."""
        name, _, rest = signed.partition(".")
        key = next(key for key, kind in self.keys.items() if kind.signed_name(key) == name)
        return join_path(key, self.keys[key].written_path(rest)) if rest else key


def mapping(
    body: Callable[..., Any],
    keys: Mapping[str, ValueType],
    *,
    required: Sequence[str] | None = None,
    about: str = "",
    empty: str = "",
    keywords: Schema | None = None,
) -> ValueType:
    """Return the type of a mapping with these keys and no others.

    Args:
        body: Makes the signed value; its arguments are the signed names. An argument without a
            default is also given when its key is absent.
        keys: The type of each value.
        required: The keys that must be there; None: all.
        about: A description for the schema.
        empty: The problem with a mapping without keys, if that is one.
        keywords: More keywords for the schema.
    """
    required = list(keys) if required is None else required
    optional = [key for key in keys if key not in required]
    names = {key: kind.signed_name(key) for key, kind in keys.items()}
    needed = {names[key] for key in required}
    if isinstance(body, type) and issubclass(body, msgspec.Struct):
        needed |= {item.name for item in msgspec.structs.fields(body) if item.required}

    def read(reader: ManifestReader, node: Node | None, path: str) -> object:
        nodes = reader.mapping(node, path, required, optional)
        if empty and isinstance(node, Table) and not node.items:
            reader.add_problem(node.origin, path, empty)
        values = {
            names[key]: kind.read(reader, nodes.get(key), join_path(path, key))
            for key, kind in keys.items()
            if key in nodes or names[key] in needed
        }
        values.pop("", None)  # only checked
        return body(**values)

    schema = schema_parts.mapping(
        {key: kind.schema for key, kind in keys.items()}, *required, about=about
    )
    if empty:
        schema["minProperties"] = 1
    return ValueType({**schema, **(keywords or {})}, read, keys)


def list_of(item: ValueType, about: str = "", *, distinct: str | None = None) -> ValueType:
    """Return the type of a list, which may be empty.

    Args:
        item: The type of its items.
        about: A description for the schema.
        distinct: The key of an item whose value no other item may have.
    """

    def read(reader: ManifestReader, node: Node | None, path: str) -> tuple[object, ...]:
        nodes = reader.items(node, path)
        if distinct is not None:
            reader.check_distinct(nodes, distinct)
        return tuple(item.read(reader, inner, where) for inner, where in nodes)

    schema = {"type": "array", "items": item.schema}
    return ValueType({**schema, "description": about} if about else schema, read)


def nonempty_list_of(
    item: ValueType, about: str, *, distinct: str | None = None, called: str = "item"
) -> ValueType:
    """Return the type of a list with at least one item.

    Args:
        item: The type of its items.
        about: A description for the schema.
        distinct: The key of an item whose value no other item may have; empty: the item itself.
        called: What messages call an item.
    """
    listed = list_of(item, about, distinct=distinct)

    def read(reader: ManifestReader, node: Node | None, path: str) -> object:
        if isinstance(node, Items) and not node.items:
            reader.add_problem(node.origin, path, f"must list at least one {called}")
        return listed.read(reader, node, path)

    return ValueType(schema_parts.listed(item.schema, about, unique=distinct == ""), read)


def duration(about: str, most_ms: int = DURATION_MAX_MS) -> ValueType:
    """Return the type of a duration of 1 ms to `most_ms`, signed in milliseconds."""
    return ValueType(
        schema_parts.duration(about),
        lambda reader, node, path: reader.duration(node, path, most_ms),
        unit="_ms",
    )


def size(about: str, most_bytes: int) -> ValueType:
    """Return the type of a size of 1 byte to `most_bytes`, signed in bytes."""
    return ValueType(
        {**spellings.SIZE.schema(zero=False), "description": about},
        lambda reader, node, path: reader.size(node, path, most_bytes),
    )


def number(least: int, most: int, about: str = "") -> ValueType:
    """Return the type of a whole number."""
    schema = spellings.count_schema(least, most)
    return ValueType(
        {**schema, "description": about} if about else schema,
        lambda reader, node, path: reader.number(node, path, least, most),
    )


def words(about: str, *known: str) -> ValueType:
    """Return the type of one of a few words."""
    return ValueType(
        schema_parts.words(about, *known),
        lambda reader, node, path: reader.choice(node, path, known, known[0]),
    )


def constant(word: str, about: str = "") -> ValueType:
    """Return the type of a value that can only be one word, and is therefore not signed."""
    return ValueType(
        schema_parts.words(about, word) if about else spellings.word_schema([word]),
        lambda reader, node, path: reader.choice(node, path, [word], word),
        name="",
    )


def flag(about: str) -> ValueType:
    """Return the type of true and false."""
    return ValueType(schema_parts.flag(about), ManifestReader.flag)


def text(about: str) -> ValueType:
    """Return the type of any text but an empty one; the reader accepts that as well."""
    return text_of(schema_parts.text(about))


def text_of(schema: Schema) -> ValueType:
    """Return the type of a text for which only the schema has further rules."""
    return ValueType(schema, lambda reader, node, path: reader.text(node, path) or "")


def typed(kind: object, rule: str, about: str = "") -> ValueType:
    """Return the type of a text that is one of core's field types; `rule` says so in words."""
    schema = schema_parts.typed(kind)
    return ValueType(
        {**schema, "description": about} if about else schema,
        lambda reader, node, path: reader.typed(node, path, kind, rule),
    )


def name(about: str) -> ValueType:
    """Return the type of a name in signed objects."""
    return ValueType(schema_parts.name(about), ManifestReader.name)


def header_name(about: str) -> ValueType:
    """Return the type of the name of a header."""
    return ValueType(schema_parts.field(about), typed(FieldName, FIELD_RULE).read)
