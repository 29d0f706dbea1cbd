"""Checks for files and for replies of peers: configuration, journal and RESP."""

import atexit
import shutil
import tempfile
from collections.abc import Iterable
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from sidecar.audit.read import tail, verifier
from sidecar.audit.write import recovery
from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply
from sidecar.core.reason import ProtocolError
from sidecar.runtime.config.keys import API_VERSION, AUTHORITY, KINDS, SIDECAR
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import Loaded, read_any
from sidecar.runtime.config.sections import AuthorityConfig
from sidecar.runtime.sync.resp import Replies, ReplyParser
from tests.audit.journals import KEY, make_journal
from tests.system.fuzz.exchanges import pieces_of

RECORDS, SIGNED = 6, 4
REPLY_MAX_BYTES = 512
VALUE_MAX_BYTES = 8


def temporary_folder() -> Path:
    """Return a folder that is removed when the process ends."""
    folder = Path(tempfile.mkdtemp(prefix="fuzz-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


# Configuration.


@cache
def _config() -> Path:
    return temporary_folder() / "config.yaml"


def check_config(data: bytes) -> None:
    """Check a configuration file: it is an error, or its values survive writing and reading."""
    path = _config()
    path.write_bytes(data)
    try:
        loaded = read_any(path, {})
    except ConfigError as error:
        assert error.problems
        assert str(error)
        return
    path.write_text(_written(loaded.name, loaded), "utf-8")
    again = read_any(path, {})
    assert (again.config, again.name) == (loaded.config, loaded.name)


def _written(name: str, loaded: Loaded[Any]) -> str:
    """Return the file for these values, with every default."""
    kind = AUTHORITY if isinstance(loaded.config, AuthorityConfig) else SIDECAR
    lists = {f"spec.{field.path}" for field in KINDS[kind] if isinstance(field.default, tuple)}
    spec: dict[str, Any] = {}
    for setting in loaded.origins:
        said = yaml.load(setting.value, yaml.BaseLoader) if setting.path in lists else setting.value
        _place(spec, setting.path, said)
    document = {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}
    return str(yaml.safe_dump(document, allow_unicode=True))


def _place(spec: dict[str, Any], path: str, said: object) -> None:
    *folders, leaf = path.removeprefix("spec.").split(".")
    where = spec
    for folder in folders:
        word, _, index = folder.partition("[")
        if not index:
            where = where.setdefault(word, {})
            continue
        items = where.setdefault(word, [])
        if len(items) <= int(index[:-1]):
            items.append({})
        where = items[int(index[:-1])]
    where[leaf] = said


# The journal.


@cache
def journal() -> tuple[Path, tuple[bytes, ...]]:
    """Return a folder with a signed journal, and its lines. Tests overwrite the segment."""
    folder = temporary_folder()
    return folder, tuple(make_journal(folder, RECORDS, SIGNED))


def journal_seed() -> bytes:
    """Return the segment of the journal as it was written."""
    return b"".join(line + b"\n" for line in journal()[1])


def check_journal(data: bytes) -> None:
    """Check a segment whose checkpoint signs the same or other bytes."""
    folder, lines = journal()
    (folder / "00000000.jsonl").write_bytes(data)
    report = verifier.verify(folder, KEY)
    if report.fault is None:
        assert report.verified
        assert data.split(b"\n")[:SIGNED] == list(lines[:SIGNED]), "records that nobody signed"
        assert report.bytes_read + report.torn_bytes == len(data)
        assert report.records == data.count(b"\n") == SIGNED + report.tail_records
    # The sidecar starts with every journal that the auditor accepts, and both reject the same ones.
    try:
        found = recovery.read_journal(folder, KEY)
    except ProtocolError:
        assert report.fault is not None
    else:
        if report.fault is None:
            assert (found.chain.tree.size, found.offset) == (report.records, report.bytes_read)
            assert (found.torn_write.size if found.torn_write else 0) == report.torn_bytes
    shown, _ = tail.last_lines(folder, 3)
    assert len(shown) <= 3


# Replies of a peer.


def check_resp(data: bytes) -> None:
    """Check replies of a peer, one after the other until the first error."""
    whole, *cut = [_replies(way) for way in pieces_of(data)]
    for other in cut:
        assert whole == other
    sizes = [_size(item) for item in whole[0]]
    assert all(size <= REPLY_MAX_BYTES for size in sizes)


def check_resp_of_pods(data: bytes) -> None:
    """Check replies with what pods have written: no value above the limit is kept."""
    whole, *cut = [_replies(way, VALUE_MAX_BYTES) for way in pieces_of(data)]
    assert all(whole == other for other in cut)
    waiting = [*whole[0]]
    while waiting:
        value = waiting.pop()
        waiting += value if isinstance(value, list) else ()
        assert not isinstance(value, bytes) or len(value) <= VALUE_MAX_BYTES


def _replies(
    pieces: Iterable[bytes], value_max_bytes: int | None = None
) -> tuple[list[Any], PeerFault]:
    parser = ReplyParser()
    replies = Replies(1, REPLY_MAX_BYTES, value_max_bytes=value_max_bytes)
    found: list[BatchReply] = []
    try:
        for piece in pieces:
            parser.feed(piece)
            while parser.parse(replies):
                found += replies.values
                replies = Replies(1, REPLY_MAX_BYTES, value_max_bytes=value_max_bytes)
    except PeerError as error:
        assert error.detail
        return found, error.fault
    return found, PeerFault.CLOSED


def _size(item: BatchReply) -> int:
    flat = item if isinstance(item, list) else [item]
    assert all(value is None or isinstance(value, (bytes, str, int)) for value in flat)
    return sum(len(value) for value in flat if isinstance(value, (bytes, str)))
