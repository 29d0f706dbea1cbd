"""Reads usual heads without llhttp, and remembers checked header lines with their serialized form.

* A usual line is a token, a colon, one space, and text without white space at its ends. If a head
  has any other line, or is refused afterwards, llhttp parses it as if this module did not exist.
* All clients share the cache. An entry is found only by the exact bytes of its line and is made
  from nothing else, so a client gets only what it has sent.
* A header of any name can contain a credential. So only the values of `HARMLESS` names are kept.
* Each name has its own room, so a name with ever new values displaces no other.
"""

from typing import Final, cast, final

from sidecar.core.request.head import Header
from sidecar.gate.proxy.http1 import header_names
from sidecar.gate.proxy.http1.header_names import Names

# These describe the client, the server or the format, and have few values.
HARMLESS: Final = frozenset(
    {
        b"accept",
        b"accept-encoding",
        b"accept-language",
        b"access-control-allow-origin",
        b"anthropic-version",
        b"cache-control",
        b"connection",
        b"content-encoding",
        b"content-type",
        b"expect",
        b"grpc-accept-encoding",
        b"grpc-encoding",
        b"grpc-status",
        b"host",
        b"keep-alive",
        b"sec-fetch-mode",
        b"server",
        b"te",
        b"transfer-encoding",
        b"user-agent",
        b"vary",
        b"x-accel-buffering",
        b"x-content-type-options",
        b"x-forwarded-port",
        b"x-forwarded-proto",
        b"x-stainless-arch",
        b"x-stainless-async",
        b"x-stainless-lang",
        b"x-stainless-os",
        b"x-stainless-package-version",
        b"x-stainless-read-timeout",
        b"x-stainless-retry-count",
        b"x-stainless-runtime",
        b"x-stainless-runtime-version",
        b"x-stainless-timeout",
    }
)
VALUES_MAX: Final = 16  # kept lines of one name
LINE_BYTES_MAX: Final = 256  # of a kept line
# After so many lines have found no room, the cache starts anew, because clients change over time.
TURNED_AWAY_MAX: Final = 50_000
HEAD_BYTES_MAX: Final = 8192  # of a usual head, because its lines are held in memory a second time

_SPACE: Final = 0x20
_TAB: Final = 0x09


@final
class Line:
    """A checked header line. Heads share it, so nobody changes it.

    Attributes:
        header: Name and value. As `object`, mypyc keeps this tuple instead of making copies.
        kind: What `header_names.py` says about the name.
        text: The line as it is forwarded, or None if it is not forwarded.
    """

    __slots__ = ("header", "kind", "text", "value")

    def __init__(self, name: bytes, value: bytes, kind: int) -> None:
        self.header: object = (name, value)
        self.value = value
        self.kind = kind
        is_forwarded = kind == header_names.PLAIN or kind in header_names.SHOWN
        self.text = b"%b: %b\r\n" % (name, value) if is_forwarded else None


@final
class Serialized:
    """Headers and their text. The text is valid only for this very tuple."""

    __slots__ = ("headers", "text")

    def __init__(self, headers: tuple[Header, ...], text: bytes) -> None:
        self.headers = headers
        self.text = text


@final
class UsualHead:
    """The header lines of a head, sorted as `header_names.Collector` sorts them."""

    __slots__ = ("_texts", "by_kind", "plain", "removed")

    def __init__(self) -> None:
        self.plain: list[Header] = []
        self.removed: list[Header] = []
        self.by_kind = header_names.no_values()
        self._texts: list[bytes] = []

    def add(self, line: Line) -> None:
        """Add the next line."""
        if line.kind != header_names.PLAIN:
            header_names.add_value(self.by_kind, line.kind, line.value)
        text = line.text
        if text is None:
            cast("list[object]", self.removed).append(line.header)
        else:
            cast("list[object]", self.plain).append(line.header)
            self._texts.append(text)

    def serialized(self, headers: tuple[Header, ...]) -> Serialized | None:
        """Return the text for what the checks have left of `plain`, if they have left it all."""
        if len(headers) != len(self._texts):
            return None
        return Serialized(headers, b"".join(self._texts))


@final
class LineCache:
    """Checks the header lines of requests, or those of responses.

    Args:
        names: The kinds of names.
        fields_max: Maximum number of header lines in a head.
    """

    __slots__ = ("_fields_max", "_kept", "_names", "_room", "_turned_away")

    def __init__(self, names: Names, fields_max: int) -> None:
        self._names = names
        self._fields_max = fields_max
        self._kept: dict[bytes, Line] = {}
        self._room = dict.fromkeys(HARMLESS, VALUES_MAX)
        self._turned_away = 0

    def read(self, lines: list[bytes]) -> UsualHead | None:
        """Return the headers of a head that was split at each CRLF, or None if it is unusual.

        The caller checks the first line.
        """
        end = len(lines) - 2
        if not 0 < end <= self._fields_max + 1 or len(lines[end]) or len(lines[end + 1]):
            return None
        head, kept = UsualHead(), self._kept
        for at in range(1, end):
            raw = lines[at]
            line = kept.get(raw)
            if line is None:
                line = self._check(raw)
                if line is None:
                    return None
            head.add(line)
        return head

    def _check(self, raw: bytes) -> Line | None:
        parts = raw.partition(b": ")
        value = parts[2]
        if len(value) == 0 or _is_blank(value[0]) or _is_blank(value[len(value) - 1]):
            return None
        name, kind = self._names[parts[0]]
        if len(name) == 0 or not header_names.is_text(value):
            return None
        line = Line(name, value, kind)
        if name in self._room and may_keep(name, value) and len(raw) <= LINE_BYTES_MAX:
            self._keep(raw, name, line)
        return line

    def _keep(self, raw: bytes, name: bytes, line: Line) -> None:
        if self._room[name] > 0:
            self._room[name] -= 1
            self._kept[raw] = line
            return
        self._turned_away += 1
        if self._turned_away >= TURNED_AWAY_MAX:
            self._kept.clear()
            self._room = dict.fromkeys(HARMLESS, VALUES_MAX)
            self._turned_away = 0


def may_keep(name: bytes, value: bytes) -> bool:
    """Return whether a cache may keep this value. An invalid Host can contain a password."""
    return name in HARMLESS and (name != b"host" or header_names.is_host(value))


def _is_blank(byte: int) -> bool:
    return byte == _SPACE or byte == _TAB  # noqa: PLR1714 (faster when it is compiled)
