"""Verifies a log that is published as C2SP tiles, given only its key.

All input is untrusted: the checkpoint until its signature is verified, the entries until they match
its root, and the tiles of hashes until they match the entries.

Source: C2SP tlog-tiles v1.0.0; tlog-checkpoint v1.0.0; RFC 6962 section 2.1.
"""

import gzip
import io
import zlib
from collections.abc import Callable, Collection, Iterator

from sidecar.audit.format.hash_chain import HashChain
from sidecar.core.log import checkpoint, merkle, record, tiles
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.record import Record
from sidecar.core.log.tiles import ENTRIES, WIDTH, Tiler
from sidecar.core.reason import ProtocolError, Reason

BUNDLE_MAX_BYTES = WIDTH * (record.MAX_BYTES + tiles.LENGTH_BYTES)
_GZIP_START = b"\x1f\x8b\x08"

Fetch = Callable[[str], bytes]  # gets a file by its path below the log's URL; raises ProtocolError


def decompress(path: str, raw: bytes, encoding: str, limit: int) -> bytes:
    """Return the content of a file that may be compressed with gzip.

    A server may compress files without being asked. A bundle also stays compressed if it is copied
    without its headers. Its first bytes show that, because a plain one continues with `{`.

    Args:
        path: Path of the file below the URL of the log.
        raw: Untrusted bytes.
        encoding: The header Content-Encoding, or "".
        limit: Maximum size of the content, bytes.

    Raises:
        ProtocolError: the file is too large, or cannot be decompressed.
    """
    encoding = encoding.strip().lower()
    is_bundle = path.startswith(f"tile/{ENTRIES}/")
    if encoding in ("gzip", "x-gzip") or (is_bundle and raw.startswith(_GZIP_START)):
        try:
            raw = gzip.GzipFile(fileobj=io.BytesIO(raw)).read(limit + 1)
        except (OSError, EOFError, zlib.error):
            raise ProtocolError(Reason.NONCANONICAL, f"{path}: the gzip data is damaged") from None
    if len(raw) > limit:
        raise ProtocolError(Reason.OVERSIZE, f"{path}: more than {limit} bytes")
    return raw


def full_tile_path(path: str) -> str | None:
    """Return the path of the full tile that may have replaced a partial one, or else None."""
    tile = tiles.parse(path)
    return None if tile is None or tile.width == WIDTH else tiles.path(tile.level, tile.number)


def cut_full_tile(path: str, full: bytes) -> bytes:
    """Return the partial tile with this path, given the content of its full tile."""
    tile = tiles.parse(path)
    assert tile is not None, "`full_tile_path` has accepted the path"
    if tile.level == ENTRIES:
        return tiles.bundle(tiles.unbundle(full)[: tile.width])
    return full[: tile.width * checkpoint.ROOT_BYTES]


def read_records(
    fetch: Fetch, signed_checkpoint: Checkpoint, roots: dict[int, str], sizes: Collection[int] = ()
) -> Iterator[Record]:
    """Yield all records under a checkpoint. They are verified only when the iteration is complete.

    Args:
        fetch: Gets one file.
        signed_checkpoint: A verified checkpoint.
        roots: Receives the root at each size in `sizes`, hex.
        sizes: Sizes whose roots are wanted.

    Raises:
        ProtocolError: something is missing or does not match the checkpoint.
    """
    chain, tiler = HashChain(), Tiler()
    for number in range(-(-signed_checkpoint.size // WIDTH)):
        width = min(WIDTH, signed_checkpoint.size - number * WIDTH)
        path = tiles.path(ENTRIES, number, width)
        lines = tiles.unbundle(fetch(path))
        if len(lines) != width:
            raise _chain_break(f"{path}: {len(lines)} entries, not {width}")
        for line in lines:
            yield chain.append_checked(line)
            if chain.tree.size in sizes:
                roots[chain.tree.size] = chain.tree.root().hex()
            _check_tiles(fetch, tiler.append(line, merkle.leaf_hash(line)))
    _check_tiles(fetch, tiler.partial_files())
    if chain.tree.root() != signed_checkpoint.root:
        raise _chain_break("the entries do not match the signed root")


def _check_tiles(fetch: Fetch, expected: Iterator[tuple[str, bytes]]) -> None:
    for path, content in expected:
        if not path.startswith(f"tile/{ENTRIES}/") and fetch(path) != content:
            raise _chain_break(f"{path}: does not match the entries")


def _chain_break(detail: str) -> ProtocolError:
    return ProtocolError(Reason.AUDIT_CHAIN_BREAK, detail)
