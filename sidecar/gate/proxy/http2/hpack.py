"""Decodes and encodes header blocks.

* A block that does not change the dynamic table means the same until another block changes it. So
  its head is kept, and a repeated block costs one look-up. That is not done if the block spells
  out a value that can be a credential. What the peer puts into the table must stay there anyway.
* Connections share what is known about names, but never a value.
* Fields are encoded as literals, so the encoder has no state: a block is the same on every
  connection, and one that is never sent leaves nothing behind. All are marked as never indexed,
  because an intermediary must keep this mark where the sender has set it.

Source: RFC 7541.
"""

from functools import cache
from typing import Final, final

from sidecar.gate.proxy.http1 import header_names
from sidecar.gate.proxy.http1.header_lines import may_keep
from sidecar.gate.proxy.http1.header_names import Names
from sidecar.gate.proxy.http2.fields import ENTRY_OVERHEAD, Field, Head
from sidecar.gate.proxy.http2.frames import COMPRESSION_ERROR, ENHANCE_YOUR_CALM, SessionError
from sidecar.gate.proxy.http2.hpack_tables import CODE_LENGTHS, STATIC_FIELDS
from sidecar.runtime.config.sections import Limits

TABLE_BYTES: Final = 4096
EMPTY_TABLE: Final = b"\x20"  # sets the size of the dynamic table to 0
KEPT_HEADS_MAX: Final = 8
KEPT_HEAD_BYTES: Final = 2048

_PSEUDO_HEADERS_MAX: Final = 4
_FIELD_OBJECT_BYTES: Final = 200  # what Python needs for a field, besides its text
_HEAD_OBJECT_BYTES: Final = 800
_STATIC_COUNT: Final = 61

# The first byte of a representation is at least this.
_INDEXED: Final = 0x80
_ADDED: Final = 0x40
_TABLE_SIZE: Final = 0x20
_NEVER_INDEXED: Final = 0x10
_HIGH_BIT: Final = 0x80
_SHORT_STRING: Final = 127

# A step of the Huffman decoder is its symbol << 12, its next state << 4, and these flags.
_EMITS: Final = 1
_MAY_END: Final = 2
_FAILS: Final = 4
_STATE: Final = 0xFF0
_EOS: Final = 256
_PADDING_BITS_MAX: Final = 7

# These are harmless as well, but change too often for the cache of `header_lines.py`.
_CHANGING: Final = frozenset({b":method", b":scheme", b":status", b"content-length", b"date"})

_BYTE: Final = [bytes([value]) for value in range(256)]
_steps: Final[list[int]] = []  # filled for the first connection, because most sidecars see none
_encoded_names: Final[dict[bytes, bytes]] = {}
_STATIC_NAMES: Final = {field[0]: index + 1 for index, field in enumerate(STATIC_FIELDS)}


def _huffman_steps() -> list[int]:
    """Return what four more bits do in each state. A state is the beginning of a code."""
    symbols: dict[str, int] = {}
    code, previous = -1, 0
    for length, symbol in sorted(zip(CODE_LENGTHS, range(_EOS + 1), strict=True)):
        code, previous = (code + 1) << (length - previous), length  # the code is canonical
        symbols[format(code, f"0{length}b")] = symbol
    prefixes = sorted({bits[:size] for bits in symbols for size in range(len(bits))})
    states = {prefix: index << 4 for index, prefix in enumerate(prefixes)}
    steps = []
    for prefix in prefixes:
        for nibble in range(16):
            bits, step = prefix, 0
            for bit in format(nibble, "04b"):
                bits += bit
                if bits in symbols:
                    step = _FAILS if symbols[bits] == _EOS else _EMITS | symbols[bits] << 12
                    bits = ""
            is_padding = len(bits) <= _PADDING_BITS_MAX and "0" not in bits
            steps.append(step | states[bits] | (_MAY_END if is_padding else 0))
    return steps


def _huffman(block: bytes, start: int, end: int) -> bytes:
    steps = _steps
    text: list[int] = []
    step, seen = _MAY_END, 0
    for at in range(start, end):
        byte = block[at]
        first = steps[step & _STATE | byte >> 4]
        if first & _EMITS:
            text.append(first >> 12)
        step = steps[first & _STATE | byte & 15]
        if step & _EMITS:
            text.append(step >> 12)
        seen |= first | step
    if seen & _FAILS or not step & _MAY_END:
        raise _fault("an invalid Huffman code")
    return bytes(text)


def _fault(what: str) -> SessionError:
    return SessionError(COMPRESSION_ERROR, f"a header block has {what}")


def _is_harmless(field: Field) -> bool:
    if field.name == b":path":
        return field.value.find(b"?") < 0  # audit records have the path, but never the query
    name = b"host" if field.name == b":authority" else field.name
    return name in _CHANGING or may_keep(name, field.value)


@cache
def _shared_tables(name_bytes: int, *, reads_requests: bool) -> tuple[Names, list[Field]]:
    """Return the kinds of names and the static table."""
    if not _steps:
        _steps.extend(_huffman_steps())
    names = Names(header_names.REQUEST if reads_requests else header_names.RESPONSE, name_bytes)
    return names, [Field(name, value, names) for name, value in STATIC_FIELDS]


@final
class Decoder:
    """The decoder of one connection.

    Attributes:
        list_bytes: The size of the largest head that is decoded completely, as RFC 7541 counts it.
        memory_bytes: An estimate of the memory that the table and the kept heads need.
    """

    __slots__ = (
        "_at",
        "_capacity",
        "_has_changed",
        "_kept",
        "_may_keep",
        "_names",
        "_size",
        "_static",
        "_table",
        "list_bytes",
        "memory_bytes",
    )

    def __init__(self, limits: Limits, *, reads_requests: bool) -> None:
        names, static = _shared_tables(limits.field_name_bytes, reads_requests=reads_requests)
        self._names = names
        self._static = static
        self._table: list[Field] = []  # the newest entry is the last
        self._size = 0
        self._capacity = TABLE_BYTES
        self._has_changed = False
        self._may_keep = True
        self._kept: dict[bytes, Head] = {}
        self._at = 0
        text_bytes = limits.head_bytes if reads_requests else limits.response_head_bytes
        self.list_bytes = text_bytes + ENTRY_OVERHEAD * (limits.head_fields + _PSEUDO_HEADERS_MAX)
        self.memory_bytes = 0

    def decode(self, block: bytes) -> Head:
        """Return the head in a complete block.

        Raises:
            SessionError: The block is invalid, so the table no longer equals that of the peer.
        """
        head = self._kept.get(block) if self._kept else None
        if head is not None:
            return head
        fields: list[Field] = []
        self._has_changed, self._may_keep = False, True
        try:
            size = self._read_fields(block, fields)
        except IndexError:
            raise _fault("ended within a field") from None
        head = Head(fields, is_too_large=size > self.list_bytes)
        if self._has_changed or (self._may_keep and len(self._kept) >= KEPT_HEADS_MAX):
            self._kept.clear()
            self.memory_bytes = self._size + _FIELD_OBJECT_BYTES * len(self._table)
        elif self._may_keep and size + len(block) <= KEPT_HEAD_BYTES:
            self._kept[block] = head
            self.memory_bytes += _HEAD_OBJECT_BYTES + len(block) + 4 * size
        return head

    def _read_fields(self, block: bytes, fields: list[Field]) -> int:
        """Fill `fields` up to the limit, and return the size of all fields.

        The rest of a head that is too large is still read, because it can change the table. An
        entry that it repeats is not copied, so the work depends only on the size of the block.
        """
        size = 0
        self._at = 0
        while self._at < len(block):
            first = block[self._at]
            if first >= _INDEXED:
                field = self._entry(self._integer(block, 0x7F))
            elif first >= _ADDED:
                field = self._literal(block, 0x3F)
                self._table.append(field)
                self._size += field.size
                self._evict()
            elif first >= _TABLE_SIZE:
                self._capacity = self._integer(block, 0x1F)
                if size or self._capacity > TABLE_BYTES:
                    raise _fault("a table size that is too large or follows a field")
                self._evict()
                continue
            else:
                field = self._literal(block, 0x0F)
                self._may_keep = self._may_keep and _is_harmless(field)
            size += field.size
            if size <= self.list_bytes:
                fields.append(field)
            elif size > 4 * self.list_bytes:
                raise SessionError(ENHANCE_YOUR_CALM, "a header block is far too large")
        return size

    def _entry(self, index: int) -> Field:
        if 0 < index <= _STATIC_COUNT:
            return self._static[index - 1]
        if index == 0 or index - _STATIC_COUNT > len(self._table):
            raise _fault("an index that is not in the table")
        return self._table[len(self._table) + _STATIC_COUNT - index]

    def _literal(self, block: bytes, mask: int) -> Field:
        index = self._integer(block, mask)
        name = self._entry(index).name if index else self._string(block)
        return Field(name, self._string(block), self._names)

    def _evict(self) -> None:
        self._has_changed = True
        while self._size > self._capacity:
            self._size -= self._table.pop(0).size

    def _integer(self, block: bytes, mask: int) -> int:
        value = block[self._at] & mask
        self._at += 1
        if value < mask:
            return value
        for shift in range(0, 35, 7):
            byte = block[self._at]
            self._at += 1
            value += (byte & 0x7F) << shift
            if byte < _HIGH_BIT:
                return value
        raise _fault("a number that is too long")

    def _string(self, block: bytes) -> bytes:
        is_coded = block[self._at] >= _HIGH_BIT
        size = self._integer(block, 0x7F)
        start = self._at
        self._at = end = start + size
        if end > len(block):
            raise _fault("ended within a field")
        return _huffman(block, start, end) if is_coded else block[start:end]


def _encode_integer(value: int, mask: int, flags: int) -> bytes:
    if value < mask:
        return _BYTE[flags | value]
    encoded, value = _BYTE[flags | mask], value - mask
    while value >= _HIGH_BIT:
        encoded, value = encoded + _BYTE[value & 0x7F | _HIGH_BIT], value >> 7
    return encoded + _BYTE[value]


def _encode_name(name: bytes) -> bytes:
    lower = name.lower()
    index = _STATIC_NAMES.get(lower, 0)
    encoded = _encode_integer(index, 0x0F, _NEVER_INDEXED)
    if not index:
        encoded += _encode_integer(len(name), 0x7F, 0) + lower
    if len(name) <= header_names.NAME_BYTES_MAX:
        if len(_encoded_names) >= header_names.NAMES_MAX:
            _encoded_names.clear()
        _encoded_names[name] = encoded
    return encoded


def add_field(parts: list[bytes], name: bytes, value: bytes) -> None:
    """Append an encoded field to the parts of a block."""
    encoded_name = _encoded_names.get(name)
    size = len(value)
    parts.append(_encode_name(name) if encoded_name is None else encoded_name)
    parts.append(_BYTE[size] if size < _SHORT_STRING else _encode_integer(size, 0x7F, 0))
    parts.append(value)


def encode(name: bytes, value: bytes) -> bytes:
    """Return one encoded field."""
    parts: list[bytes] = []
    add_field(parts, name, value)
    return b"".join(parts)
