"""Read and write `grpc-timeout`, the time that a client gives its call.

Source: github.com/grpc/grpc, doc/PROTOCOL-HTTP2.md.
"""

from typing import Final

from sidecar.core.request.head import Header

NAME: Final = b"grpc-timeout"
_DIGITS_MAX: Final = 8
_NS_PER_UNIT: Final = {
    b"n": 1,
    b"u": 10**3,
    b"m": 10**6,
    b"S": 10**9,
    b"M": 60 * 10**9,
    b"H": 3600 * 10**9,
}


def timeout_ns(headers: tuple[Header, ...]) -> int | None:
    """Return the shortest valid timeout, or None. The service judges an invalid one."""
    shortest: int | None = None
    for name, value in headers:
        if name == NAME:
            digits, unit_ns = value[:-1], _NS_PER_UNIT.get(value[-1:])
            if unit_ns is not None and digits.isdigit() and len(digits) <= _DIGITS_MAX:
                found = int(digits) * unit_ns
                shortest = found if shortest is None else min(shortest, found)
    return shortest


def with_timeout(headers: tuple[Header, ...], left_ns: int) -> tuple[Header, ...]:
    """Return the headers with another timeout, which is rounded down to eight digits."""
    unit = next(unit for unit, ns in _NS_PER_UNIT.items() if left_ns // ns < 10**_DIGITS_MAX)
    line = (NAME, b"%d%b" % (left_ns // _NS_PER_UNIT[unit], unit))
    return (*(other for other in headers if other[0] != NAME), line)
