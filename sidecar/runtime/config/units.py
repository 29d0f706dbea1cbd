"""Parse values with units: `250ms`, `64KiB`, `2000ppm`, `[::]:17001`, `rediss://host:6379/0`.

Each parser returns the value, or raises ValueError with a description of valid values. No message
repeats a text that could contain a password.
"""

import ipaddress
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote, urlsplit

from sidecar.runtime.config.as_written import spellings
from sidecar.runtime.config.sections import Address, PortRange, UnixAddress

_DURATION = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000}
_SIZE = {"B": 1, "KiB": 1024, "MiB": 1024**2, "GiB": 1024**3, "TiB": 1024**4}
_COUNT = re.compile(r"0|[1-9](_?[0-9]){0,14}")  # YAML 1.1 reads 010 as 8
_HOST = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,252}[A-Za-z0-9])?", re.ASCII)
_IPV6 = re.compile(r"[0-9A-Fa-f:.]{2,45}", re.ASCII)
_PORT = re.compile(r"[0-9]{1,5}", re.ASCII)
_DB_MAX = 65_535
REDIS_PORT = 6379
UNIX = "unix:"
_UNIX_PATH_MAX = 107  # bytes; unix(7)
_PORT_MAX = 65_535
_RANGE_MAX = 32_767  # Linux uses higher ports for outgoing connections


def duration(text: str) -> int:
    """Convert `250ms`, `0.5 s`, `1m30s`, `7d` or `0` to milliseconds."""
    return spellings.DURATION.read(text)


def size(text: str) -> int:
    """Convert `512B`, `64KiB`, `1MiB` or `0` to bytes."""
    return spellings.SIZE.read(text)


def ppm(text: str) -> int:
    """Convert `2000ppm` or `0` to parts per million."""
    return spellings.RATE.read(text)


def count(text: str) -> int:
    """Convert a whole number without a unit."""
    if not _COUNT.fullmatch(text.strip()):
        raise ValueError("must be a whole number without a unit")
    return int(text.strip())


def address(text: str) -> Address:
    """Parse an address such as `127.0.0.1:17001`, `[::]:17001` or `localhost:0`."""
    host, colon, port = text.rpartition(":")
    bare = host[1:-1] if host.startswith("[") and host.endswith("]") else None
    known = _IPV6.fullmatch(bare) if bare is not None else _HOST.fullmatch(host)
    if not colon or known is None or not _PORT.fullmatch(port) or int(port) > 65_535:  # noqa: PLR2004
        raise ValueError('must be "host:port" with a port up to 65535, IPv6 as "[::1]:port"')
    return Address(bare if bare is not None else host, int(port))


def host_name(text: str) -> str:
    """Parse a name such as `console.example.com`, and return it in lower case."""
    if not _HOST.fullmatch(text):
        raise ValueError("must be a host name without scheme and port, such as console.example.com")
    return text.lower()


def network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    """Parse an IP address, or a network such as `10.1.0.0/16`."""
    try:
        return ipaddress.ip_network(text)
    except ValueError:
        raise ValueError("must be an IP address, or a network such as 10.1.0.0/16") from None


def listening(text: str, folder: Path) -> Address | UnixAddress:
    """Parse `host:port`, or `unix:PATH` with a path relative to `folder`."""
    if not text.startswith(UNIX):
        try:
            return address(text)
        except ValueError as error:
            raise ValueError(f"{error}, or unix:/path/of/a/socket") from None
    where = UnixAddress(folder / text.removeprefix(UNIX))
    if where.path == folder or text.endswith("/"):
        raise ValueError("must name a file after unix:")
    if len(str(where.beside).encode()) > _UNIX_PATH_MAX:
        most = _UNIX_PATH_MAX - len(where.beside.name) + len(where.path.name)
        raise ValueError(f"is too long: the path of a Unix socket may have at most {most} bytes")
    return where


def flag(text: str) -> bool:
    """Convert `true` or `false`, or another spelling such as `No`."""
    word = spellings.word(text, spellings.FLAGS)
    if word is None:
        raise ValueError("must be true or false")
    return spellings.FLAGS[word]


def port_range(text: str) -> PortRange:
    """Parse `8000` or `8000-8010`."""
    first, dash, last = (part.strip() for part in text.partition("-"))
    if not _PORT.fullmatch(first) or (dash and not _PORT.fullmatch(last)):
        raise ValueError("must be a port like 8000 or a range like 8000-8010")
    ports = (int(first), int(last or first))
    if not 0 < ports[0] <= ports[1] <= _PORT_MAX:
        raise ValueError(f"must be ports from 1 to {_PORT_MAX}, with the smaller port first")
    if dash and ports[1] > _RANGE_MAX:
        raise ValueError(
            f"must end at {_RANGE_MAX} or lower, because Linux uses higher ports for outgoing "
            "connections; list higher ports one by one"
        )
    return ports


def show_ports(ranges: Sequence[PortRange]) -> str:
    """Return ports and ranges as a list is written in the file."""
    shown = [str(first) if first == last else f"{first}-{last}" for first, last in ranges]
    return f"[{', '.join(shown)}]"


@dataclass(frozen=True, slots=True)
class PeerUrl:
    """The parts of a peer's URL."""

    host: str
    port: int
    db: int
    username: str | None
    tls: bool


def peer_url(text: str) -> PeerUrl:
    """Parse `redis://[user@]host[:port][/db]`, or `rediss://` for TLS."""
    wanted = "must be redis://[user@]host[:port][/db] or rediss://..."
    try:
        parts = urlsplit(text)
        port = parts.port
    except ValueError:
        raise ValueError(wanted) from None
    if parts.password is not None:
        raise ValueError(
            "must not contain a password, because this file is printed and copied; use passwordFile"
        )
    if parts.scheme not in ("redis", "rediss") or parts.query or parts.fragment:
        raise ValueError(f"{wanted}, without query or fragment")
    host = parts.hostname or ""
    if not (_IPV6 if ":" in host else _HOST).fullmatch(host) or port == 0:
        raise ValueError(wanted)
    db = parts.path.removeprefix("/") or "0"
    if not _PORT.fullmatch(db) or int(db) > _DB_MAX:
        raise ValueError(f"{wanted}, where db is a number")
    username = unquote(parts.username) if parts.username else None
    return PeerUrl(host, port or REDIS_PORT, int(db), username, parts.scheme == "rediss")


def http_url(text: str) -> bool:
    """Check `http://host[:port]/path` or `https://...`, and return whether it uses TLS."""
    wanted = "must be http://host[:port]/path or https://..."
    try:
        parts = urlsplit(text)
        port = parts.port
    except ValueError:
        raise ValueError(wanted) from None
    if parts.username is not None or parts.password is not None:
        raise ValueError(
            "must not contain a user or password, because this file is printed and copied; use "
            "tokenFile, or username and passwordFile"
        )
    host = parts.hostname or ""
    known = (_IPV6 if ":" in host else _HOST).fullmatch(host)
    if parts.scheme not in ("http", "https") or not known or port == 0:
        raise ValueError(wanted)
    if parts.query or parts.fragment:  # they often contain tokens, and this file is printed
        raise ValueError(f"{wanted}, without query or fragment")
    return parts.scheme == "https"


def witness_url(text: str) -> str:
    """Check the base URL of a witness, and return it without a slash at the end."""
    if "@" in text:
        raise ValueError("must not contain a user or password, because witnesses do not use them")
    http_url(text)
    return text.rstrip("/")


def show_duration(value_ms: int) -> str:
    """Return milliseconds in the largest unit that is exact."""
    return _in_unit(value_ms, _DURATION)


def show_size(value_bytes: int) -> str:
    """Return bytes in the largest unit that is exact."""
    return _in_unit(value_bytes, _SIZE)


def _in_unit(value: int, units: dict[str, int]) -> str:
    if value == 0:
        return "0"
    name = max((unit for unit in units if value % units[unit] == 0), key=lambda unit: units[unit])
    return f"{value // units[name]}{name}"
