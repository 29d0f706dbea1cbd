"""RESP2, the protocol of Redis: encodes commands, and reads replies of limited size.

* Each announced length is checked against the limit before its bytes are read. So a hostile peer
  that announces 512 MB can't fill the memory.
* Only the expected types are accepted: status, error, integer, bulk string, null, and a flat array
  of these. Anything else closes the connection.
* An error reply raises an exception, so a batch counts completely or not at all. Only writes before
  a read may fail alone (`redis_client.py`).
* `read_any` is for what pods have written, where one bad value must not hide the others. It returns
  errors as values, accepts the nested reply of SCAN, and drops what is too long while it arrives.

The parser of redis-py is not used, because it accepts any length and any depth.

Source: Redis serialization protocol, version 2.
"""

import asyncio
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final

from sidecar.core.peers.fault import PeerError, PeerFault
from sidecar.core.peers.replies import BatchReply, LeftOut, Refusal, TooLong
from sidecar.sync.peer_diagnosis import describe_reply, quote

ELEMENTS_MAX = 4096  # per array; a domain has a few hundred orders at most
ELEMENT_BYTES = 16  # what each element costs in `read_any`, so that empty ones are limited too
DEPTH_MAX = 2  # SCAN replies with an array in an array
LINE_MAX_BYTES = 64 * 1024
READ_BYTES = 64 * 1024
GREETING_BYTES = 1024  # limit for the replies to AUTH and SELECT

_LENGTH: Final = re.compile(rb"-1|0|[1-9][0-9]{0,9}")
_BULK_HEAD: Final = re.compile(rb"\$(0|[1-9][0-9]{0,9})\r\n")
_OK: Final = b"+OK\r\n"
_INTEGER: Final = re.compile(rb"-?[0-9]{1,19}")

Scalar = bytes | str | int | None
Reply = Scalar | list[Scalar]


_ERRORS = {
    b"WRONGTYPE": PeerFault.WRONG_TYPE,
    b"NOAUTH": PeerFault.DENIED,
    b"NOPERM": PeerFault.DENIED,
    b"WRONGPASS": PeerFault.DENIED,
}


class ErrorReplyError(PeerError):
    """The peer replied with an error. The connection can still be used."""


class _More(Enum):
    """The reply is incomplete."""

    MORE = 0


@dataclass(frozen=True, slots=True)
class _Array:
    """The head of an array: `count` elements follow."""

    count: int


class ReplyReader:
    """Reads the replies of one connection. A status becomes str, a bulk string becomes bytes.

    It awaits only when its buffer is empty, because each round of each sidecar reads arrays with
    hundreds of orders.

    Args:
        stream: The stream from the peer.
    """

    def __init__(self, stream: asyncio.StreamReader) -> None:
        self._stream = stream
        self._bytes_left = GREETING_BYTES
        self._buffer = bytearray()  # the unread part begins at `_position`
        self._position = 0
        self.is_silent = True  # whether the peer has sent nothing yet

    def limit(self, max_bytes: int) -> None:
        """Set the maximum number of bytes for all following replies together."""
        self._bytes_left = max_bytes

    async def read(self) -> Reply:
        """Return one reply. Arrays can contain null.

        Raises:
            PeerError: The peer replied with an error, or with an unexpected type.
        """
        while (head := self._parse()) is _More.MORE:
            await self._read_more()
        if not isinstance(head, _Array):
            return head
        if head.count > ELEMENTS_MAX:
            raise PeerError(PeerFault.OVERSIZE, f"array of {head.count}, limit {ELEMENTS_MAX}")
        elements: list[Scalar] = []
        while len(elements) < head.count:
            element = self._parse()
            if element is _More.MORE:
                await self._read_more()
            elif isinstance(element, _Array):
                raise PeerError(PeerFault.PROTOCOL, "unexpected reply: an array in an array")
            else:
                elements.append(element)
        return elements

    async def read_start_of_array(self, count_max: int) -> list[Scalar]:
        """Return the elements of an array up to its first inner array. Close the connection then.

        Raises:
            PeerError: The peer replied with an error, or not with an array.
        """
        head = await self._next()
        if not isinstance(head, _Array):
            raise PeerError(PeerFault.PROTOCOL, "the peer sent a value instead of an array")
        elements: list[Scalar] = []
        while len(elements) < min(head.count, count_max):
            if isinstance(element := await self._next(), _Array):
                break
            elements.append(element)
        return elements

    async def _next(self) -> Scalar | _Array:
        while (parsed := self._parse()) is _More.MORE:
            await self._read_more()
        return parsed

    async def read_any(self, value_max_bytes: int, depth: int = 0) -> BatchReply:
        """Return one reply of any type, also an error.

        A value that exceeds `value_max_bytes` or the limit becomes `TooLong`. An array that exceeds
        the limit ends with `LeftOut`. The caller has to limit the time.

        Raises:
            PeerError: The reply is malformed, or nested too deeply.
        """
        while (head := self._parse_any(value_max_bytes)) is _More.MORE:
            await self._read_more()
        if isinstance(head, TooLong):
            await self._drop(head.size_bytes)
        if not isinstance(head, _Array):
            return head
        if depth >= DEPTH_MAX:
            raise PeerError(PeerFault.PROTOCOL, "unexpected reply: arrays are nested too deeply")
        elements: list[BatchReply] = []
        while len(elements) < head.count and self._bytes_left >= ELEMENT_BYTES:
            self._bytes_left -= ELEMENT_BYTES
            elements.append(await self.read_any(value_max_bytes, depth + 1))
        left_out = head.count - len(elements)
        for _ in range(left_out):
            await self.read_any(0, depth + 1)
        return [*elements, LeftOut(left_out)] if left_out else elements

    def _parse_any(self, value_max_bytes: int) -> Scalar | Refusal | TooLong | _Array | _More:
        if bulk := _BULK_HEAD.match(self._buffer, self._position):
            length = int(bulk[1])
            if length <= value_max_bytes and length <= self._bytes_left:
                return self._parse_bulk(length, bulk.end())
            self._position = bulk.end()
            return TooLong(length)
        if self._buffer.startswith(_OK, self._position):  # a full batch still confirms a write
            self._position += len(_OK)
            return "OK"
        try:
            return self._parse()
        except ErrorReplyError as error:
            return Refusal(error.fault, error.detail)

    async def _drop(self, length: int) -> None:
        while (unread := len(self._buffer) - self._position) < length + 2:
            self._position += min(unread, length)
            length -= min(unread, length)
            await self._read_more()
        self._position += length + 2
        if self._buffer[self._position - 2 : self._position] != b"\r\n":
            raise PeerError(PeerFault.PROTOCOL, "a value is longer than announced")

    async def _read_more(self) -> None:
        more = await self._stream.read(READ_BYTES)
        if not more:
            raise PeerError(PeerFault.CLOSED, "the peer closed the connection")
        del self._buffer[: self._position]
        self._position = 0
        self._buffer += more
        self.is_silent = False

    def _parse(self) -> Scalar | _Array | _More:
        buffer, start = self._buffer, self._position
        end = buffer.find(b"\r\n", start)
        if (len(buffer) if end < 0 else end) - start > LINE_MAX_BYTES:
            raise PeerError(PeerFault.OVERSIZE, f"a line longer than {LINE_MAX_BYTES} bytes")
        if end < 0:
            return _More.MORE
        mark, rest = bytes(buffer[start : start + 1]), bytes(buffer[start + 1 : end])
        if mark == b"$":
            return self._parse_bulk(_length(rest), end + 2)
        self._position = end + 2
        match mark:
            case b"*":
                count = _length(rest)
                return None if count < 0 else _Array(count)
            case b"+":
                self._count_bytes(len(rest))
                return rest.decode("ascii", "replace")
            case b":" if _INTEGER.fullmatch(rest):
                return int(rest)
            case b"-":
                fault = _ERRORS.get(rest.split(b" ")[0], PeerFault.REFUSED)
                raise ErrorReplyError(fault, describe_reply(rest))
            case _:
                raise PeerError(PeerFault.PROTOCOL, f"unexpected reply {_quote(mark + rest)}")

    def _parse_bulk(self, length: int, start: int) -> bytes | _More | None:
        if length < 0:
            self._position = start
            return None
        self._count_bytes(length)
        buffer, end = self._buffer, start + length
        if len(buffer) < end + 2:
            self._bytes_left += length  # counted again when the value is complete
            return _More.MORE
        if buffer[end : end + 2] != b"\r\n":
            raise PeerError(PeerFault.PROTOCOL, "a value is longer than announced")
        self._position = end + 2
        return bytes(buffer[start:end])

    def _count_bytes(self, length: int) -> None:
        if length > self._bytes_left:
            raise PeerError(
                PeerFault.OVERSIZE, f"{length} bytes, {self._bytes_left} of the limit left"
            )
        self._bytes_left -= length


def encode(commands: Iterable[Sequence[str | bytes]]) -> bytes:
    """Return the commands as the server expects them."""
    parts: list[bytes] = []
    for command in commands:
        parts.append(b"*%d\r\n" % len(command))
        for word in command:
            raw = word.encode() if isinstance(word, str) else word
            parts += (b"$%d\r\n" % len(raw), raw, b"\r\n")
    return b"".join(parts)


def _length(digits: bytes) -> int:
    if not _LENGTH.fullmatch(digits):
        raise PeerError(PeerFault.PROTOCOL, f"not a length: {_quote(digits)}")
    return int(digits)


def _quote(raw: bytes) -> str:
    return quote(raw.decode("ascii", "replace"))
