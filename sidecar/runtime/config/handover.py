"""Convert configuration sections to plain values and back, to pass them to a worker process.

Workers do not read the file themselves, because the file and the environment may have changed since
the main process read them. `unpack()` creates only instances of the classes in `sections.py`.
"""

import dataclasses
from collections.abc import Mapping
from pathlib import Path

from sidecar.runtime.config import sections

_PATH = "Path"
_CLASSES: Mapping[str, type] = {
    name: kind
    for name, kind in vars(sections).items()
    if isinstance(kind, type) and dataclasses.is_dataclass(kind)
}


def pack(value: object) -> object:
    """Return a section, or a value in it, as plain values with the names of their classes."""
    if isinstance(value, Path):
        return {_PATH: str(value)}
    if isinstance(value, tuple):
        return [pack(item) for item in value]
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        fields = {
            field.name: pack(getattr(value, field.name)) for field in dataclasses.fields(value)
        }
        return {type(value).__name__: fields}
    assert value is None or isinstance(value, str | int | float), type(value)
    return value


def unpack(value: object) -> object:
    """Return the section or value from which `pack()` made these plain values.

    Raises:
        ValueError: The value names an unknown class.
    """
    if isinstance(value, list):
        return tuple(unpack(item) for item in value)
    if not isinstance(value, dict):
        return value
    [(name, inside)] = value.items()
    if name == _PATH:
        return Path(inside)
    if name not in _CLASSES:
        raise ValueError(f"{name!r} is not a configuration section")
    return _CLASSES[name](**{key: unpack(item) for key, item in inside.items()})
