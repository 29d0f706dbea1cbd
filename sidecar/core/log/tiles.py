"""Store a log as static files for any HTTP server: tiles of hashes and bundles of entries.

    checkpoint                    the signed note
    tile/<level>/<number>         256 hashes of 32 bytes; those on level 0 are leaf hashes
    tile/<level>/<number>.p/<w>   the first w hashes of a tile that is not full
    tile/entries/<number>[.p/<w>] the 256 entries, each after its length (2 bytes)

A hash on level l is the root over 256^l leaves. Only full tiles have a hash on the next level, so a
full tile never changes. The partial tiles of a given size are those that a reader of its checkpoint
needs.

Source: C2SP tlog-tiles v1.0.0.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from sidecar.core.log.merkle import Tree, levels
from sidecar.core.reason import ProtocolError, Reason

WIDTH = 256  # hashes of a full tile, entries of a full bundle
LENGTH_BYTES = 2
ENTRY_MAX_BYTES = 2 ** (8 * LENGTH_BYTES) - 1
ENTRIES = "entries"
LEVEL_MAX = 63

_PATH = re.compile(
    r"tile/(?P<level>entries|[0-9]{1,2})/(?P<number>(x[0-9]{3}/){0,4}[0-9]{3})"
    r"(\.p/(?P<width>[0-9]{1,3}))?"
)


def path(level: int | str, number: int, width: int = WIDTH) -> str:
    """Return the path of a tile below the address of the log.

    Args:
        level: Level from 0, or `entries` for a bundle.
        number: Number of the tile in its level, from 0.
        width: Number of hashes or entries, 1 to 256.
    """
    assert 0 < width <= WIDTH, "a tile is not empty, nor more than full"
    digits = f"{number:03}"
    digits = digits.zfill(-(-len(digits) // 3) * 3)
    groups = [digits[at : at + 3] for at in range(0, len(digits), 3)]
    name = "/".join([*(f"x{group}" for group in groups[:-1]), groups[-1]])
    return f"tile/{level}/{name}" + ("" if width == WIDTH else f".p/{width}")


class Tile(NamedTuple):
    """The parts of a path."""

    level: int | str
    number: int
    width: int


def parse(text: str) -> Tile | None:
    """Parse a path exactly as `path` writes it; return None for any other text."""
    match = _PATH.fullmatch(text)
    if match is None:
        return None
    level = match["level"] if match["level"] == ENTRIES else int(match["level"])
    number = int(match["number"].replace("/", "").replace("x", ""))
    width = WIDTH if match["width"] is None else int(match["width"])
    if not 0 < width <= WIDTH or (level != ENTRIES and int(level) > LEVEL_MAX):
        return None
    tile = Tile(level, number, width)
    # Encoding the path again ensures that each tile has only one spelling.
    return tile if path(*tile) == text else None


def unbundle(raw: bytes) -> list[bytes]:
    """Return the entries of a bundle.

    Raises:
        ProtocolError: NONCANONICAL if the bundle ends within an entry.
    """
    entries, at = [], 0
    while at < len(raw):
        length = int.from_bytes(raw[at : at + LENGTH_BYTES])
        at += LENGTH_BYTES + length
        if at > len(raw):
            raise ProtocolError(Reason.NONCANONICAL, "a bundle ends within an entry")
        entries.append(raw[at - length : at])
    return entries


def bundle(entries: Iterable[bytes]) -> bytes:
    """Return up to 256 entries as a bundle, each after its length."""
    parts = []
    for entry in entries:
        assert len(entry) <= ENTRY_MAX_BYTES, "two bytes hold its length"
        parts += [len(entry).to_bytes(LENGTH_BYTES), entry]
    return b"".join(parts)


def tile_root(hashes: Sequence[bytes]) -> bytes:
    """Return the root over the hashes of a full tile, which is its hash on the next level."""
    assert len(hashes) == WIDTH, "only a full tile has a hash on the next level"
    return levels(hashes)[-1][0]


class Tiler:
    """Writes a log as tiles and bundles while its entries are read.

    `append` returns each file as soon as it is full. `partial_files` returns the others, which a
    checkpoint over all entries so far needs.
    """

    def __init__(self) -> None:
        self._entries: list[bytes] = []
        self._levels: list[list[bytes]] = [[]]
        self.size = 0

    def append(self, entry: bytes, leaf: bytes) -> Iterator[tuple[str, bytes]]:
        """Add an entry and its leaf hash, and yield each full file as (path, content)."""
        return self.extend([entry], [leaf])

    def extend(self, entries: list[bytes], leaves: list[bytes]) -> Iterator[tuple[str, bytes]]:
        """Like `append`, for entries that all fit into the current bundle."""
        assert len(self._entries) + len(entries) <= WIDTH, "the entries fit into the bundle"
        self._entries += entries
        self._levels[0] += leaves
        self.size += len(entries)
        if len(self._entries) == WIDTH:
            yield path(ENTRIES, self.size // WIDTH - 1), bundle(self._entries)
            self._entries.clear()
        level, span = 0, 1
        while len(self._levels[level]) == WIDTH:
            span *= WIDTH
            full, self._levels[level] = self._levels[level], []
            yield path(level, self.size // span - 1), b"".join(full)
            level += 1
            if level == len(self._levels):
                self._levels.append([])
            self._levels[level].append(tile_root(full))

    def root(self) -> bytes:
        """Return the Merkle root over all entries so far."""
        subtrees: list[bytes] = []
        for hashes in reversed(self._levels):
            tree = Tree()
            for item in hashes:
                tree.append(item)
            subtrees += tree.subtrees
        return Tree(self.size, subtrees).root()

    def partial_files(self) -> Iterator[tuple[str, bytes]]:
        """Yield each file that is not full as (path, content)."""
        if self._entries:
            number = self.size // WIDTH
            yield path(ENTRIES, number, len(self._entries)), bundle(self._entries)
        leaves = 1
        for level, hashes in enumerate(self._levels):
            leaves *= WIDTH
            if hashes:
                yield path(level, self.size // leaves, len(hashes)), b"".join(hashes)
