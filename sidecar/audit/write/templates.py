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

FIXED: Final = None
# Each field of a record, with its hole if it varies. A test fails for a field that is not listed.
# A field may be FIXED only if snapshot, route and rule give its value, or if `Recorder._is_usual`
# keeps the permits in which it varies away from templates. `fill` has the holes in this order.
DECISION_FIELDS: Final[dict[str, object]] = {
    "annotations": UNSET,  # varies, and comes first if it is there
    "beat": FIXED,
    "boot": FIXED,
    "clause": FIXED,
    "decision": FIXED,
    "decision_id": _HEX_HOLE,
    "epoch": FIXED,
    "headers": FIXED,
    "inst": FIXED,
    "lease_ms_left": _RAW_HOLE,
    "method": _RAW_HOLE,
    "parent_id": FIXED,
    "path": _RAW_HOLE,
    "policy_sha": FIXED,
    "prev": _HEX_HOLE,
    "reason": FIXED,
    "req_h": FIXED,
    "rollout": FIXED,
    "route": FIXED,
    "rule": FIXED,
    "seq": _RAW_HOLE,
    "subject_h": FIXED,
    "tenant_h": FIXED,
    "trace_id": _RAW_HOLE,
    "trust_v": FIXED,
    "ts": _RAW_HOLE,
    "type": FIXED,
    "upstream": FIXED,
    "v": FIXED,
}
# The same for outcomes. `Recorder.record_outcome` keeps a template for each status.
OUTCOME_FIELDS: Final[dict[str, object]] = {
    "boot": FIXED,
    "decision_id": _RAW_HOLE,
    "dur_us": _RAW_HOLE,
    "inst": FIXED,
    "outcome": FIXED,
    "prev": _HEX_HOLE,
    "reason": FIXED,
    "resp_h": FIXED,
    "sent": FIXED,
    "seq": _RAW_HOLE,
    "status": FIXED,
    "ts": _RAW_HOLE,
    "type": FIXED,
    "v": FIXED,
}


def _cut_at_holes(sample: DecisionRecord | OutcomeRecord, fields: dict[str, object]) -> list[bytes]:
    holes = {name: hole for name, hole in fields.items() if hole is not FIXED}
    return _encode(replace(sample, **holes)).split(_HOLE)


class DecisionTemplate:
    """Writes the decisions that differ from a sample only in the arguments of `fill`."""

    __slots__ = ("_parts",)

    def __init__(self, sample: DecisionRecord) -> None:
        parts = _cut_at_holes(sample, DECISION_FIELDS)
        # Only the number at the end of the decision ID varies.
        self._parts = [b"%b%b-" % (parts[0].removeprefix(b"{"), sample.boot.encode()), *parts[1:]]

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
        self._parts = _cut_at_holes(sample, OUTCOME_FIELDS)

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
