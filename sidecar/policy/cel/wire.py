"""Read the wire format of protocol buffers, as far as checked expressions need it.

The protobuf library is not used, because it would add a dependency of 400 KB and a generated module
for a few simple messages. The format is described at protobuf.dev/programming-guides/encoding.
"""

from collections.abc import Iterator

VARINT, FIXED64, BYTES, FIXED32 = 0, 1, 2, 5
_WIDTH = {FIXED64: 8, FIXED32: 4}


class WireError(Exception):
    """The bytes are not a message, or not of the expected form."""


class Message:
    """The fields of one message."""

    def __init__(self, raw: bytes) -> None:
        self._fields: dict[int, list[int | bytes]] = {}
        for number, value in _fields(raw):
            self._fields.setdefault(number, []).append(value)

    def only(self, *numbers: int) -> None:
        """Raise WireError if there is a field with another number, whose meaning is unknown."""
        unknown = self._fields.keys() - set(numbers)
        if unknown:
            raise WireError(f"unknown field {min(unknown)}")

    def has(self, number: int) -> bool:
        """Return whether the field is present."""
        return number in self._fields

    def integer(self, number: int) -> int:
        """Return an unsigned number; 0 if the field is absent, because the format omits zeros."""
        value = self._fields.get(number, [0])[-1]
        if isinstance(value, bytes):
            raise WireError(f"field {number} is not a number")
        return value

    def signed(self, number: int) -> int:
        """Return a signed number of 64 bits."""
        value = self.integer(number)
        return value - 2**64 if value >= 2**63 else value

    def all_bytes(self, number: int) -> list[bytes]:
        """Return all values of a field as bytes."""
        values = self._fields.get(number, [])
        raws = [value for value in values if isinstance(value, bytes)]
        if len(raws) != len(values):
            raise WireError(f"field {number} is not bytes")
        return raws

    def bytes_of(self, number: int) -> bytes:
        """Return the value of a field; empty if it is absent."""
        return (self.all_bytes(number) or [b""])[-1]

    def text(self, number: int) -> str:
        """Return the value of a text field; empty if it is absent."""
        return decode_text(self.bytes_of(number))

    def message(self, number: int) -> "Message":
        """Return the message in a field; an empty message if it is absent."""
        return Message(self.bytes_of(number))

    def messages(self, number: int) -> "list[Message]":
        """Return all messages of a repeated field."""
        return [Message(raw) for raw in self.all_bytes(number)]


def decode_text(raw: bytes) -> str:
    """Decode UTF-8."""
    try:
        return raw.decode()
    except UnicodeDecodeError:
        raise WireError("invalid UTF-8") from None


def decode_varints(raw: bytes) -> list[int]:
    """Return the numbers of a packed field."""
    numbers, at = [], 0
    while at < len(raw):
        value, at = _varint(raw, at)
        numbers.append(value)
    return numbers


def _fields(raw: bytes) -> Iterator[tuple[int, int | bytes]]:
    at = 0
    while at < len(raw):
        key, at = _varint(raw, at)
        number, form = key >> 3, key & 7
        if form == VARINT:
            value, at = _varint(raw, at)
            yield number, value
            continue
        if form == BYTES:
            size, at = _varint(raw, at)
        elif form in _WIDTH:
            size = _WIDTH[form]
        else:
            raise WireError(f"unknown wire type {form}")
        if at + size > len(raw):
            raise WireError("the message ends too early")
        yield number, raw[at : at + size]
        at += size


def _varint(raw: bytes, at: int) -> tuple[int, int]:
    """Return the number that begins at `at`, and the position after it."""
    value = 0
    for shift in range(0, 70, 7):
        if at >= len(raw):
            raise WireError("the message ends too early")
        value |= (raw[at] & 0x7F) << shift
        at += 1
        if raw[at - 1] < 0x80:  # noqa: PLR2004
            if value >= 2**64:
                break
            return value, at
    raise WireError("a number has more than 64 bits")
