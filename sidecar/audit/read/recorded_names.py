"""Compare the names of models and tools in the record of a decision with a given name."""

from collections.abc import Mapping

from sidecar.core.log.record import MODEL_ANNOTATION, SERVED_MODEL_ANNOTATION, TOOL_ANNOTATION
from sidecar.core.request import model_names, requested_model


def names_in(annotations: Mapping[str, str], key: str) -> list[bytes]:
    """Return the names in an annotation, as they are recorded."""
    return [name.strip() for name in annotations.get(key, "").encode().split(b",") if name.strip()]


def is_exact(name: bytes) -> bool:
    """Return whether a recorded name was neither cut nor escaped."""
    return b"\\" not in name and not name.endswith(b"...")


def has_model(annotations: Mapping[str, str], wanted: str) -> bool:
    """Return whether a record names a model, in any spelling that a halt of it covers.

    `wanted` must be escaped and cut like a recorded name. A part of a name with commas counts too,
    because a service may split a name although its policy does not say so.
    """
    values = (annotations.get(key, "") for key in (MODEL_ANNOTATION, SERVED_MODEL_ANNOTATION))
    texts = [value.replace(requested_model.COMMA, ",") for value in values if value]
    names = (name.strip().encode() for text in texts for name in text.split(","))
    return wanted in texts or any(model_names.covers(wanted.encode(), name) for name in names)


def has_tool(annotations: Mapping[str, str], wanted: str) -> bool:
    """Return whether a record names a tool, in any letter case."""
    names = names_in(annotations, TOOL_ANNOTATION)
    return wanted.replace(",", requested_model.COMMA).encode().lower() in (
        name.lower() for name in names
    )
