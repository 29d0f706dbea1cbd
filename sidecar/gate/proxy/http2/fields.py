"""Header fields and heads as HTTP/2 carries them, and what makes them malformed.

* A field is checked when it is decoded, not each time that the dynamic table repeats it.
* Only the rules of RFC 9113 make a head malformed, which resets its stream. `heads.py` applies the
  stricter rules that HTTP/1.1 has here, so that the client learns a reason.
* gRPC libraries send values that begin or end with a space, which RFC 9113 calls malformed. Such
  spaces are removed, as in HTTP/1.1, before any rule sees the value.
* Names are classified by `http1/header_names.py`, for both protocols.

Source: RFC 9113 section 8.
"""

import re
from typing import Final, cast, final

from sidecar.core.request.head import Header  # noqa: TC001
from sidecar.gate.proxy.http1 import header_names
from sidecar.gate.proxy.http1.header_names import Names

# Pseudo-headers are bits, so that one comparison checks the shape of a whole head.
METHOD: Final = 1
SCHEME: Final = 2
PATH: Final = 4
AUTHORITY: Final = 8
STATUS: Final = 16

# Shapes of heads.
REQUEST: Final = METHOD | SCHEME | PATH
RESPONSE: Final = STATUS
TRAILERS: Final = 0
MALFORMED: Final = -1

# What else is special about a field.
_GRPC: Final = 32
_COOKIE: Final = 64
_CONTROL: Final = 128  # a control character that RFC 9113 tolerates
_FORBIDDEN: Final = 256
_PSEUDO: Final = METHOD | SCHEME | PATH | AUTHORITY | STATUS

ENTRY_OVERHEAD: Final = 32  # RFC 7541 section 4.1
CONNECTION_SPECIFIC: Final = frozenset(
    {b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade"}
)

_SPACE: Final = 0x20
_TAB: Final = 0x09
_NAME: Final = re.compile(rb"[!-9;-@\[-~]+")
_LINE_BREAK: Final = re.compile(rb"[\0\r\n]")
_STATUS: Final = re.compile(rb"[0-9]{3}")
_LENGTH: Final = re.compile(rb"[0-9]{1,18}")
_GRPC_TYPE: Final = re.compile(rb"application/grpc(?:[+;]|\Z)", re.IGNORECASE)
_MARKS: Final[dict[bytes, int]] = {
    b":method": METHOD,
    b":scheme": SCHEME,
    b":path": PATH,
    b":authority": AUTHORITY,
    b":status": STATUS,
    b"content-type": _GRPC,
    b"cookie": _COOKIE,
    b"te": _FORBIDDEN,
    **dict.fromkeys(CONNECTION_SPECIFIC, _FORBIDDEN),
}


def _has_outer_space(value: bytes) -> bool:
    if not value:
        return False
    first, last = value[0], value[len(value) - 1]
    return first == _SPACE or first == _TAB or last == _SPACE or last == _TAB  # noqa: PLR1714


def _without_outer_space(name: bytes, value: bytes) -> bytes:
    if name == b"grpc-message":  # clients compare it with the text in the details of the status
        return value.replace(b" ", b"%20").replace(b"\t", b"%09")
    return value.strip(b" \t")


def _marks_of_value(value: bytes) -> int:
    if _has_outer_space(value):
        return _FORBIDDEN
    if header_names.is_text(value):
        return 0
    return _FORBIDDEN if _LINE_BREAK.search(value) else _CONTROL


@final
class Field:
    """One header field.

    Attributes:
        line: Name and value. As `object`, mypyc keeps this tuple instead of making copies.
        kind: What `header_names.py` says about the name.
        marks: The bit of a pseudo-header, and what else needs attention; 0 for most fields.
        size: The size as RFC 7541 counts it.
    """

    __slots__ = ("kind", "line", "marks", "name", "size", "value")

    def __init__(self, name: bytes, value: bytes, names: Names) -> None:
        self.size = len(name) + len(value) + ENTRY_OVERHEAD
        marks = _MARKS.get(name, 0)
        kind = header_names.PLAIN
        if not marks & _PSEUDO:
            if _has_outer_space(value):
                value = _without_outer_space(name, value)
            lower_name, kind = names[name]
            if lower_name != name and not _NAME.fullmatch(name):
                marks = _FORBIDDEN
            elif marks == _GRPC and not _GRPC_TYPE.match(value):  # noqa: SIM114
                marks = 0
            elif marks == _FORBIDDEN and name == b"te" and value.lower() == b"trailers":
                marks = 0
        self.name = name
        self.value = value
        self.line: object = (name, value)
        self.kind = kind
        self.marks = marks | _marks_of_value(value) if name else _FORBIDDEN


@final
class Head:
    """A request head, a response head or trailers. Streams share it, so nobody changes it.

    Args:
        fields: The fields in order of arrival.
        is_too_large: Whether the decoder has left out fields, because there were too many.

    Attributes:
        shape: REQUEST, RESPONSE, TRAILERS or MALFORMED.
        plain: The headers to forward. Cookies are joined, and `:authority` has become `host`.
        removed: The headers that are not forwarded unchanged.
        by_kind: The values of all headers whose kind is not PLAIN.
        length: The Content-Length, or -1 if there is no single valid one.
        size: The size of all fields as RFC 7541 counts it.
        has_control: Whether a value contains a control character.
        is_grpc: Whether the content type is that of gRPC.
    """

    __slots__ = (
        "authority",
        "by_kind",
        "has_control",
        "is_grpc",
        "is_too_large",
        "length",
        "method",
        "plain",
        "removed",
        "scheme",
        "shape",
        "size",
        "status",
        "target",
    )

    def __init__(self, fields: list[Field], *, is_too_large: bool = False) -> None:
        self.method = self.scheme = self.target = self.authority = b""
        self.status = 0
        self.length = -1
        self.is_too_large = is_too_large
        plain: list[object] = []
        removed: list[object] = []
        by_kind = header_names.no_values()
        marks = size = 0
        for field in fields:
            size += field.size
            kind = field.kind
            if field.marks & _PSEUDO:
                if marks & field.marks & _PSEUDO or plain or removed:
                    marks |= _FORBIDDEN
                self._take_pseudo(field)
            elif kind == header_names.PLAIN:
                plain.append(field.line)
            else:
                header_names.add_value(by_kind, kind, field.value)
                (plain if kind in header_names.SHOWN else removed).append(field.line)
            marks |= field.marks
        self.size = size
        self.plain = cast("list[Header]", plain)
        self.removed = cast("list[Header]", removed)
        self.by_kind = by_kind
        self.has_control = marks & _CONTROL != 0
        self.is_grpc = marks & _GRPC != 0
        self.shape = MALFORMED
        if not marks & _FORBIDDEN:
            self._finish(marks)

    def _take_pseudo(self, field: Field) -> None:
        if field.marks & METHOD:
            self.method = field.value
        elif field.marks & SCHEME:
            self.scheme = field.value
        elif field.marks & PATH:
            self.target = field.value
        elif field.marks & AUTHORITY:
            self.authority = field.value
        elif _STATUS.fullmatch(field.value):
            self.status = int(field.value)

    def _finish(self, marks: int) -> None:
        lengths = self.by_kind[header_names.LENGTH]
        if len(lengths) == 1 and _LENGTH.fullmatch(lengths[0]):
            self.length = int(lengths[0])
        pseudo = marks & _PSEUDO
        if pseudo == TRAILERS or (pseudo == RESPONSE and self.status):
            self.shape = pseudo
        elif self._is_request(pseudo) and (not pseudo & AUTHORITY or self._take_authority()):
            self.shape = REQUEST
            if marks & _COOKIE:
                self._join_cookies()

    def _is_request(self, pseudo: int) -> bool:
        if self.method == b"CONNECT":
            return pseudo == METHOD | AUTHORITY
        return pseudo & ~AUTHORITY == REQUEST and len(self.target) > 0

    def _take_authority(self) -> bool:
        """Make `:authority` the Host, and return whether no `host` contradicts it."""
        hosts = self.by_kind[header_names.HOST]
        if hosts:
            return all(host.lower() == self.authority.lower() for host in hosts)
        if self.is_grpc:
            # gRPC libraries send a part of their target, such as a list of addresses or a path.
            first = self.authority.partition(b",")[0]
            self.authority = first if header_names.is_host(first) else b"localhost"
        self.by_kind[header_names.HOST] = [self.authority]
        self.plain.insert(0, (b"host", self.authority))
        return True

    def _join_cookies(self) -> None:
        """Join the cookies, which HTTP/2 sends one by one, in the place of the first."""
        names = [line[0] for line in self.plain]
        if names.count(b"cookie") > 1:
            cookies = [value for name, value in self.plain if name == b"cookie" and value]
            self.plain = [line for line in self.plain if line[0] != b"cookie"]
            self.plain.insert(names.index(b"cookie"), (b"cookie", b"; ".join(cookies)))
