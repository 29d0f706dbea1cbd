"""The type of a configuration key: its path, unit, range and default.

Keys are written in camelCase without a unit, because their values have one (`poll: 250ms`). The
corresponding attribute in `sections.py` is written in snake case with the unit (`poll_ms`).
"""

import re
from dataclasses import dataclass
from enum import Enum

from sidecar.runtime.config.sink_kinds import SINK_KINDS
from sidecar.runtime.config.units import show_duration, show_ports, show_size

LEVELS = ("debug", "info", "warning", "error")
LOOPBACK = ("strict", "standard")
FRESHNESS = ("clock", "nonce", "both")
FORWARDED_FOR = ("leave", "append", "replace")
WHEN_FULL = ("close", "prune")
HIDEABLE = ("paths", "headers", "reasons")
AUTO = "auto"  # value of `workers` that is stored as 0: one worker for each available core


class Unit(Enum):
    """The type of a value. If it starts with `_`, it is the suffix of the attribute."""

    NAME = ""
    LEVEL = "level"
    FILE = "file"
    ADDRESS = "address"
    LISTEN = "address or unix socket"
    FLAG = "true or false"
    PORTS = "ports"
    LOOPBACK = "loopback"
    FRESHNESS = "freshness"
    FORWARDED_FOR = "forwarded for"
    WHEN_FULL = "when full"
    URL = "url"
    HTTP = "http url"
    TEXT = "text"
    PEERS = "peers"
    FILES = "files"
    WITNESSES = "witnesses"
    SINKS = "sinks"
    HEADERS = "headers"
    SINK_KIND = "sink kind"
    HIDEABLE = "what to hide"
    HOST = "host name"
    NETWORK = "address or network"
    COUNT = "count"
    WORKERS = "count or auto"
    DURATION = "_ms"
    SIZE = "_bytes"
    PPM = "_ppm"


# The valid words of each type that has a fixed list.
WORDS = {
    Unit.LEVEL: LEVELS,
    Unit.LOOPBACK: LOOPBACK,
    Unit.FRESHNESS: FRESHNESS,
    Unit.FORWARDED_FOR: FORWARDED_FOR,
    Unit.WHEN_FULL: WHEN_FULL,
    Unit.SINK_KIND: tuple(SINK_KINDS),
    Unit.HIDEABLE: HIDEABLE,
}


@dataclass(frozen=True, slots=True)
class Field:
    """One configuration key.

    Attributes:
        path: Path below `spec`, such as `sync.poll`.
        unit: Type of the value.
        about: Description for the reference and for error messages.
        low: Smallest value, for numbers.
        high: Largest value, for numbers.
        default: Value if the key is missing.
        required: Whether the key must be set.
        from_trust: Whether the default is the limit in the trust document.
        is_list: Whether the value is a list of single values of this type.
    """

    path: str
    unit: Unit
    about: str
    low: int = 0
    high: int = 0
    default: object = None
    required: bool = False
    from_trust: bool = False
    is_list: bool = False

    @property
    def attribute(self) -> str:
        """Name of the corresponding attribute in `sections.py`."""
        name = re.sub(r"(?<=[a-z])([A-Z])", r"_\1", self.path.rpartition(".")[2]).lower()
        suffix = self.unit.value if self.unit.value.startswith("_") else ""
        # `segmentSize` becomes `segment_bytes`, not `segment_size_bytes`.
        return name.removesuffix("_size") + suffix

    @property
    def variable(self) -> str:
        """Name of the environment variable that overrides the key."""
        parts = (re.sub(r"(?<=[a-z])([A-Z])", r"_\1", part) for part in self.path.split("."))
        return "EPOCHGATE_" + "__".join(parts).upper()

    def show(self, value: object) -> str:
        """Return a value as it is written in the file."""
        if self.unit is Unit.FLAG:
            return "true" if value else "false"
        if self.is_list and self.unit is not Unit.PORTS and isinstance(value, tuple):
            return f"[{', '.join(map(str, value))}]"
        lists = (Unit.PORTS, Unit.FILES, Unit.WITNESSES, Unit.SINKS, Unit.HEADERS)
        if self.unit in lists and isinstance(value, tuple):
            return show_ports(value)
        if self.unit is Unit.WORKERS and value == 0:
            return AUTO
        if isinstance(value, int):
            shown = {Unit.DURATION: show_duration, Unit.SIZE: show_size}.get(self.unit, str)(value)
            return f"{shown}ppm" if self.unit is Unit.PPM else shown
        return str(value)
