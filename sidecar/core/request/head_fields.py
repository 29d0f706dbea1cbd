"""Find the values of a policy's sources in the path, the query and the headers of a request.

As for bodies, a value counts only if every server would read the same one.
"""

import re
from collections.abc import Sequence
from functools import lru_cache

from msgspec import UNSET

from sidecar.core.request.body.problem import UnreadableError
from sidecar.core.request.head import RequestHead, has_header, single_value
from sidecar.core.request.source_body import SourceBody

Found = tuple[tuple[SourceBody, bytes], ...]

_NAME = "{model}"
_PARAMETERS_MAX = 128
_CACHED_PATHS_MAX = 32
_PARAMETERS = re.compile(rb"[&;]")  # some servers split a query at semicolons, too
_ESCAPE = re.compile(rb"%([0-9A-Fa-f]{2})")
_UNUSUAL_PATH = re.compile(rb"[%;\\]|//|/\.\.?(?:/|\Z)")  # servers decode or normalise these


class HeadFields:
    """The sources of a policy that are not in the body."""

    __slots__ = ("_headers", "_in_path", "_parameters", "_paths", "_prefixes", "is_used")

    def __init__(self, sources: Sequence[SourceBody]) -> None:
        self._paths = [(one, _path_pattern(one.path)) for one in sources if one.path is not UNSET]
        self._in_path = lru_cache(_CACHED_PATHS_MAX)(self._read_path)
        self._prefixes = tuple(
            one.path.partition(_NAME)[0].lower().encode()
            for one in sources
            if one.path is not UNSET
        )
        self._parameters = {
            one.query.lower().encode(): one for one in sources if one.query is not UNSET
        }
        self._headers = [(one, one.header.encode()) for one in sources if one.header is not UNSET]
        self.is_used = bool(self._paths or self._parameters or self._headers)

    def read(self, head: RequestHead) -> Found:
        """Return the sources that the request has, with their values.

        Raises:
            UnreadableError: servers could read one of them differently.
        """
        found: Found = self._in_path(head.path) if self._paths else ()
        if self._parameters and len(head.target) > len(head.path):
            found += self._read_query(head.target[len(head.path) + 1 :])
        for source, name in self._headers:
            if has_header(head.headers, name):
                value = single_value(head.headers, name)
                if value is None:
                    raise UnreadableError(unclear_header(name))
                found += ((source, value),)
        return found

    def _read_path(self, path: bytes) -> Found:
        if _UNUSUAL_PATH.search(path):
            raise UnreadableError("the path has characters that servers read differently")
        if not path.lower().startswith(self._prefixes):
            return ()
        found = tuple(
            (source, match[1])
            for source, pattern in self._paths
            if (match := pattern.fullmatch(path))
        )
        if not found:
            raise UnreadableError(
                "the path may name a model, but no source of the policy matches it"
            )
        return found

    def _read_query(self, query: bytes) -> Found:
        found = []
        if query.count(b"&") + query.count(b";") >= _PARAMETERS_MAX:
            raise UnreadableError(f"the query has more than {_PARAMETERS_MAX} parameters")
        for parameter in _PARAMETERS.split(query):
            written, _, value = parameter.partition(b"=")
            key = _unescaped(written.replace(b"+", b" "))
            source = self._parameters.get(
                key.partition(b"[")[0].partition(b"\0")[0].strip().lower()
            )
            if source is None:
                continue
            if written != str(source.query).encode() or b";" in query or b"+" in value:
                raise UnreadableError(f"servers read {source.query} in this query differently")
            found.append((source, _unescaped(value)))
        return tuple(found)


def unclear_header(name: bytes) -> str:
    """Return the problem of a header that is present but has no single value."""
    return f"the header {name.decode()} occurs twice, or its value is not a single name"


def _unescaped(text: bytes) -> bytes:
    return _ESCAPE.sub(lambda match: bytes([int(match[1], 16)]), text)


def _path_pattern(template: str) -> re.Pattern[bytes]:
    before, _, after = template.partition(_NAME)
    rest = "(?:/.*)?" if after.endswith("/**") else ""
    after = re.escape(after.removesuffix("/**")).replace(r"\*", "[^/:]+")
    return re.compile(f"{re.escape(before)}([^/]+){after}{rest}".encode())
