"""Checks that logs were written with the key of a digest, before they are searched for it.

A search with another key finds nothing, which looks like a person who never sent a request.

* Each process of a sidecar has one key. Its `start` and `prune` records contain the ID of this key.
  A `prune` record also names the key of an earlier process whose own records about it are removed.
* The key of a log can change at a restart. Only the processes that recorded digests in the period
  need one of the given keys.
* The first release recorded no key IDs. Its logs are searched, and reported as not checked.
* The records are not verified.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from sidecar.audit.format import segments
from sidecar.audit.read import query
from sidecar.audit.subjects.digest import KeyedDigest, Kind
from sidecar.audit.subjects.recorded_keys import key_ids_in

PROGRESS_RECORDS = 50_000
LISTED_MAX = 10  # logs that one message names

_RECORD_END = b',"v":1}\n'
_OUTCOME_END = b'"type":"outcome","v":1}\n'


class _Line(msgspec.Struct):
    """The fields of a record that concern digests."""

    boot: str
    seq: int
    ts: int
    type: str
    subject_h: str | None = None
    tenant_h: str | None = None


_decode_line = msgspec.json.Decoder(_Line).decode


class OtherKeyError(Exception):
    """Logs were written with another key than the digests.

    Attributes:
        logs: The IDs of the other keys, by folder of the log.
    """

    def __init__(self, given: Sequence[str], logs: Mapping[Path, Sequence[str]]) -> None:
        named = [f"{folder} (key {', '.join(ids)})" for folder, ids in logs.items()]
        super().__init__(
            f"the search uses the digest key {', '.join(given)}, so it cannot find the records "
            f"that were written with another key in {_listed(named)}"
        )
        self.logs = logs


@dataclass(slots=True)
class KeyCheck:
    """What a search for digests can and cannot find.

    Attributes:
        kind: Whether the digests are those of a subject or of a tenant.
        decisions: Number of decisions in the period.
        without_digest: Number of these decisions that name no subject, or no tenant.
        unchecked: Logs with digests of which it is not known whether they have a given key.
    """

    kind: Kind
    decisions: int = 0
    without_digest: int = 0
    unchecked: list[Path] = field(default_factory=list)

    def notes(self) -> list[str]:
        """Return sentences about the records that the search may have missed."""
        notes = [
            f"{self.without_digest:,} of {self.decisions:,} decisions in this period have no "
            f"{self.kind}" + (", so the search cannot find them" if self.without_digest else "")
        ]
        if self.unchecked:
            notes.append(
                "cannot tell whether the digest key is the right one, because no key ID was "
                "recorded by this version of the sidecar, or given with the digest: "
                + _listed([str(folder) for folder in self.unchecked])
            )
        return notes


def check(
    logs: Sequence[Path],
    digests: Sequence[KeyedDigest],
    kind: Kind = "subject",
    *,
    is_in_period: Callable[[int], bool] = lambda _: True,
    progress: Callable[[int, int], None] | None = None,
) -> KeyCheck:
    """Read logs, and compare their keys with those of the digests.

    Args:
        logs: Folders of logs.
        digests: The digests of one name, one for each key.
        kind: What the name is.
        is_in_period: Says whether a time in ms since 1970 belongs to the search.
        progress: Called from time to time with the number of records and bytes of a log.

    Raises:
        OtherKeyError: the search would miss records, or no log has one of the keys.
        ProtocolError, OSError: a log cannot be read.
    """
    given = sorted({digest.key_id for digest in digests if digest.key_id is not None})
    lacks_id = any(digest.key_id is None for digest in digests)
    result = KeyCheck(kind)
    recorded: dict[Path, list[str]] = {}
    others: dict[Path, list[str]] = {}
    for log, first_index in query.first_new_indexes(logs).items():
        key_of, counts = _read(log, first_index, kind, is_in_period, progress)
        result.decisions += counts.total()
        result.without_digest += counts.pop(None, 0)
        missed = {key_of.get(boot) for boot in counts if boot is not None}.difference(given)
        if None in missed or (missed and lacks_id):
            result.unchecked.append(log)
        if not lacks_id and (ids := sorted(key for key in missed if key is not None)):
            others[log] = ids
        if key_of:
            recorded[log] = sorted(set(key_of.values()))
    is_foreign = all(set(ids).isdisjoint(given) for ids in recorded.values())
    if not others and is_foreign and not lacks_id and not result.unchecked:
        others = recorded
    if others:
        raise OtherKeyError(given, others)
    return result


def _read(
    log: Path,
    first_index: int,
    kind: Kind,
    is_in_period: Callable[[int], bool],
    progress: Callable[[int, int], None] | None,
) -> tuple[dict[str, str], Counter[str | None]]:
    """Return the key IDs and the decisions by boot ID. Decisions without a digest are at None."""
    key_of: dict[str, str] = {}
    counts = Counter[str | None]()
    size = 0
    for number, line in enumerate(segments.lines(log), 1):
        size += len(line)
        if progress is not None and number % PROGRESS_RECORDS == 0:
            progress(number, size)
        if line.endswith(_OUTCOME_END) or not line.endswith(_RECORD_END):
            continue
        try:
            parsed = _decode_line(line)
        except (ValueError, RecursionError):
            continue  # the search reports lines that are no records
        if parsed.type != "decision":
            key_of |= key_ids_in(line)
        elif parsed.seq >= first_index and is_in_period(parsed.ts):
            digest = parsed.subject_h if kind == "subject" else parsed.tenant_h
            counts[None if digest is None else parsed.boot] += 1
    return key_of, counts


def _listed(names: Sequence[str]) -> str:
    more = len(names) - LISTED_MAX
    return ", ".join(names[:LISTED_MAX]) + (f" and {more:,} more" if more > 0 else "")
