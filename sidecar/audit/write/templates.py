"""Fills in the two records of a usual permitted request, instead of encoding all of their fields.

* A template is a record that the encoder has written with holes, cut at these holes. So the names,
  the order and the form of the fields are defined only in `core/log/record.py`.
* Whatever a client has sent is a hole, so a template keeps none of it. The encoder also writes each
  such value, so nothing is escaped here.
"""

from typing import Final

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from sidecar.core.log.record import DecisionRecord, OutcomeRecord

_HOLE: Final = b"\0"  # JSON contains this byte only as an escape
_RAW_HOLE: Final = msgspec.Raw(_HOLE)
_HEX_HOLE: Final = msgspec.Raw(b'"\0"')  # for hexadecimal digits, which need no escapes

_encode: Final = msgspec.json.Encoder().encode


class DecisionTemplate:
    """Writes the decisions that differ from a sample only in the arguments of `fill`."""

    __slots__ = ("_parts",)

    def __init__(self, sample: DecisionRecord) -> None:
        with_holes = replace(
            sample,
            annotations=UNSET,
            decision_id=msgspec.Raw(b'"%b-\0"' % sample.boot.encode()),
            lease_ms_left=_RAW_HOLE,
            method=_RAW_HOLE,
            path=_RAW_HOLE,
            prev=_HEX_HOLE,
            seq=_RAW_HOLE,
            trace_id=_RAW_HOLE,
            ts=_RAW_HOLE,
        )
        self._parts = _encode(with_holes).removeprefix(b"{").split(_HOLE)

    def fill(
        self,
        annotations: dict[str, str] | UnsetType,
        lease_ms_left: int | None,
        method: str,
        path: str,
        prev: str,
        seq: int,
        *,
        trace_id: str | None,
        ts: int,
    ) -> bytes:
        """Return the record with these fields, and with the decision ID that `seq` gives."""
        part, index = self._parts, _encode(seq)
        start = b"{" if annotations is UNSET else b'{"annotations":' + _encode(annotations) + b","
        return b"".join(
            [
                start,
                part[0],
                index,
                part[1],
                _encode(lease_ms_left),
                part[2],
                _encode(method),
                part[3],
                _encode(path),
                part[4],
                prev.encode(),
                part[5],
                index,
                part[6],
                _encode(trace_id),
                part[7],
                _encode(ts),
                part[8],
            ]
        )


class OutcomeTemplate:
    """Writes the outcomes that differ from a sample only in the arguments of `fill`."""

    __slots__ = ("_parts",)

    def __init__(self, sample: OutcomeRecord) -> None:
        with_holes = replace(
            sample,
            decision_id=_RAW_HOLE,
            dur_us=_RAW_HOLE,
            prev=_HEX_HOLE,
            seq=_RAW_HOLE,
            ts=_RAW_HOLE,
        )
        self._parts = _encode(with_holes).split(_HOLE)

    def fill(self, decision_id: str, dur_us: int, prev: str, seq: int, ts: int) -> bytes:
        """Return the record with these fields."""
        part = self._parts
        return b"".join(
            [
                part[0],
                _encode(decision_id),
                part[1],
                _encode(dur_us),
                part[2],
                prev.encode(),
                part[3],
                _encode(seq),
                part[4],
                _encode(ts),
                part[5],
            ]
        )
