"""Canonical JSON: the subset of RFC 8785 without floating-point numbers.

Rules:

* Values are null, booleans, integers with |n| < 2**53, strings, arrays and objects.
* Keys are ASCII, unique and sorted. There is no white space. Strings are minimal UTF-8.
* `parse` accepts exactly the bytes that `encode` writes. So each value has one encoding, and the
  digest of the bytes identifies the value.

Without a canonical form, as DSSE permits, one object could have several digests. Then a change of
white space would look like two signed objects with one number.

`parse` decodes the bytes with an ordinary JSON reader, encodes the result and compares the bytes.
So it also finds a repeated key or a float in place of an integer, which the reader would accept.

Source: RFC 8785 sections 3.1 and 3.2.
"""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from typing import Annotated, TypeAlias, TypeVar

import msgspec

from sidecar.core.reason import ProtocolError, Reason

Json: TypeAlias = "bool | int | str | Sequence[Json] | Mapping[str, Json] | None"

INTEGER_LIMIT = 2**53  # exclusive; the range that JSON readers keep exact (RFC 8259 section 6)
DEPTH_MAX = 16  # the deepest signed object, the trust document, has 4 levels

# Field types of the signed objects. `\\Z`, not `$`: `$` would accept a trailing newline.
Sha256 = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]
Id16 = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{32}\Z")]  # 16 bytes, hex
Count = Annotated[int, msgspec.Meta(ge=0, lt=INTEGER_LIMIT)]
Integer = Annotated[int, msgspec.Meta(gt=-INTEGER_LIMIT, lt=INTEGER_LIMIT)]
Name = Annotated[str, msgspec.Meta(pattern=r"\A[a-z0-9][a-z0-9._-]{0,62}\Z")]
Text = Annotated[str, msgspec.Meta(max_length=512)]
# The name of a header, in lower case.
FieldName = Annotated[str, msgspec.Meta(pattern=r"\A[a-z0-9!#$%&'*+.^_`|~-]{1,256}\Z")]

T = TypeVar("T", bound=msgspec.Struct)

_DECODER = msgspec.json.Decoder()
_ENCODER = msgspec.json.Encoder(order="deterministic")  # sorts keys; escapes as RFC 8785 3.2.2.2
_LEAVES = frozenset((str, bool, type(None)))


class Strict(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Base of all objects from outside: immutable, without unknown or missing fields."""


def encode(value: Json) -> bytes:
    """Encode a value.

    Raises:
        ProtocolError: NONCANONICAL: the value has no canonical form.
    """
    _check(value, DEPTH_MAX)
    try:
        return _ENCODER.encode(value)
    except (UnicodeEncodeError, TypeError) as error:
        raise ProtocolError(Reason.NONCANONICAL, str(error)) from None


def parse(raw: bytes, max_bytes: int) -> Json:
    """Decode untrusted bytes.

    Args:
        raw: Untrusted bytes.
        max_bytes: Longer input is not parsed.

    Raises:
        ProtocolError: OVERSIZE, or NONCANONICAL if `encode` would not have written these bytes.
    """
    if len(raw) > max_bytes:
        raise ProtocolError(Reason.OVERSIZE, f"{len(raw)} bytes, limit {max_bytes}")
    try:
        value: Json = _DECODER.decode(raw)
    except (ValueError, RecursionError) as error:  # ValueError: invalid JSON or UTF-8
        raise ProtocolError(Reason.NONCANONICAL, str(error)) from None
    if encode(value) != raw:
        raise ProtocolError(Reason.NONCANONICAL, "not in canonical form")
    return value


def load(raw: bytes, kind: type[T], max_bytes: int) -> T:
    """Decode untrusted bytes as an object of the given type.

    Raises:
        ProtocolError: OVERSIZE, NONCANONICAL, or TYPE_CONFUSION if a field is missing, is unknown
            or has another type.
    """
    return convert(parse(raw, max_bytes), kind)


def convert(value: Json, kind: type[T]) -> T:
    """Convert a parsed value to a type; raise TYPE_CONFUSION if it does not match."""
    try:
        return msgspec.convert(value, type=kind, strict=True)
    except msgspec.ValidationError as error:
        raise ProtocolError(Reason.TYPE_CONFUSION, str(error)) from None


def dump(value: msgspec.Struct) -> bytes:
    """Encode a typed object."""
    return encode(msgspec.to_builtins(value))


def digest(raw: bytes) -> str:
    """Return the SHA-256 of the bytes in hex, by which objects name each other."""
    return hashlib.sha256(raw).hexdigest()


def _check(value: Json, depth: int) -> None:
    """Raise NONCANONICAL for a value without a canonical form; `depth` levels may still follow."""
    if depth == 0:
        raise ProtocolError(Reason.NONCANONICAL, f"nested deeper than {DEPTH_MAX}")
    if value is None or isinstance(value, (bool, str)):
        return
    if isinstance(value, (list, tuple)):  # before Mapping, which is slow to test for
        _check_all(value, depth - 1)
    elif isinstance(value, int):
        if abs(value) >= INTEGER_LIMIT:
            raise ProtocolError(Reason.NONCANONICAL, "integer out of range")
    elif isinstance(value, (dict, Mapping)):
        if not "".join(value).isascii():
            raise ProtocolError(Reason.NONCANONICAL, "key is not ASCII text")
        _check_all(value.values(), depth - 1)
    else:
        raise ProtocolError(Reason.NONCANONICAL, f"{type(value).__name__} has no canonical form")


def _check_all(values: Iterable[Json], depth: int) -> None:
    for value in values:
        # Most values are leaves, and a call for each would cost more than parsing the JSON.
        is_leaf = type(value) in _LEAVES or (
            type(value) is int and -INTEGER_LIMIT < value < INTEGER_LIMIT
        )
        if not is_leaf or depth == 0:
            _check(value, depth)
