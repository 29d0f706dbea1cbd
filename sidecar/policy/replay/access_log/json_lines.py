"""Read the request in one JSON object, by the field names that servers and collectors use.

* Names are compared without case and punctuation, and nested names are joined. `request_method`,
  `requestMethod` and `{"request": {"method": ...}}` are therefore the same field.
* A field such as `path` contains the query in some logs and not in others. If it has no query, the
  query counts as unknown, unless the log is recognisable as one that would contain it.
* An object without a request may wrap a line of another format, as the logs of Docker do.
"""

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache

import msgspec

from sidecar.policy.replay.access_log import text_lines
from sidecar.policy.replay.access_log.entry import ABSENT, Entry

DEPTH_MAX = 4

_METHOD = (
    "method",
    "requestmethod",
    "httpmethod",
    "httprequestmethod",
    "reqmethod",
    "verb",
    "httprequestrequestmethod",
)
_REQUEST_LINE = ("request", "requestline")
_TARGET = (
    "requesturi",
    "httptarget",
    "urloriginal",
    "urlfull",
    "httpurl",
    "requesturl",
    "requrl",
    "httprequestrequesturl",
    "url",
)
_PATH = ("path", "uri", "urlpath", "requestpath", "httppath", "reqpath")
_QUERY = ("query", "querystring", "args", "urlquery", "requestquery")
# Envoy and Traefik write these fields, and both keep the query in the path.
_PATH_HAS_QUERY = ("responseflags", "downstreamstatus")
_STATUS = (
    "status",
    "statuscode",
    "responsecode",
    "responsestatus",
    "httpstatus",
    "httpstatuscode",
    "httpresponsestatuscode",
    "resstatuscode",
    "downstreamstatus",
    "httprequeststatus",
)
_TIME = ("time", "timestamp", "ts", "starttime", "timeiso8601", "timelocal", "msec", "startutc")
_WRAPPED = ("log", "message", "msg", "textpayload", "body", "line")
# `host` is left out: log collectors use it for the machine, and nginx for a value with a default.
_HEADER_FIELDS = {
    "authority": "host",
    "httphost": "host",
    "requesthost": "host",
    "useragent": "user-agent",
    "httpuseragent": "user-agent",
    "referer": "referer",
    "httpreferer": "referer",
}
# `http_x_tenant` of nginx, `x_tenant` of Envoy, `request_X-Tenant` of Traefik, and maps of headers.
_HEADER = re.compile(
    r"(?:http_|request_)?(x[_-][a-z0-9_-]+)|(?:(?:request|req)[._])?headers\.([a-z0-9_-]+)"
    r"|http\.request\.headers?\.([a-z0-9_-]+)"
)
_ESCAPE = re.compile(r"\\(.)")
_STATUS_CODE = re.compile(r"([0-9]{1,3})(?:\.0)?")


class AuditRecordError(Exception):
    """The line is an audit record of Epochgate, not a line of an access log."""


def parse(line: str) -> Entry | None:
    """Return the request in a line that ends with a JSON object, or None if it has none.

    Raises:
        AuditRecordError: The line is an audit record.
    """
    prefix, brace, rest = line.partition("{")
    if "\\x" in rest:  # nginx writes such escapes unless its format has `escape=json`
        rest = _ESCAPE.sub(lambda found: r"\u00" if found[1] == "x" else found[0], rest)
    try:
        value = msgspec.json.decode((brace + rest).encode(errors="replace"))
    except (msgspec.MsgspecError, RecursionError):
        return None
    if value.keys() >= {"inst", "prev", "seq"}:
        raise AuditRecordError
    values = dict(_flatten(value, "", DEPTH_MAX))
    fields = {_plain_name(name): text for name, text in values.items()}
    entry = _from_fields(fields, _headers(values))
    if entry is None and (wrapped := _first(fields, _WRAPPED).strip()):
        entry = parse_any(wrapped)
    if entry is not None and entry.time_ms is None:
        entry.time = _first(fields, _TIME) or prefix.partition(" ")[0]
    return entry


def parse_any(line: str) -> Entry | None:
    """Return the request in a line of JSON or of text, or None if it has none.

    Raises:
        AuditRecordError: The line is an audit record.
    """
    is_json = line.endswith(("}", "},")) and "{" in line.partition('"')[0]
    return parse(line.removesuffix(",")) if is_json else text_lines.parse(line)


def _from_fields(fields: Mapping[str, str], headers: dict[str, str]) -> Entry | None:
    codes = (_STATUS_CODE.fullmatch(fields[name]) for name in _STATUS if name in fields)
    status = next((int(code[1]) for code in codes if code), None)
    if request := text_lines.split_request_line(_first(fields, _REQUEST_LINE)):
        return Entry("json", *request, status, headers=headers)
    method, whole = _first(fields, _METHOD), _first(fields, _TARGET)
    target = whole or _first(fields, _PATH)
    if not (method.isascii() and method.isalpha() and target):
        return None
    if "?" not in target and (query := _first(fields, _QUERY).removeprefix("?")):
        target = f"{target}?{query}"
    has_query = (
        bool(whole) or "?" in target or not fields.keys().isdisjoint(_QUERY + _PATH_HAS_QUERY)
    )
    return Entry("json", method.upper(), target, status, headers=headers, has_query=has_query)


def _first(fields: Mapping[str, str], names: tuple[str, ...]) -> str:
    return next((fields[name] for name in names if fields.get(name, "") not in ABSENT), "")


def _flatten(value: Mapping[str, object], prefix: str, depth: int) -> Iterator[tuple[str, str]]:
    """Yield the simple values of an object as text, each with its dotted name."""
    for name, logged in value.items():
        # Caddy lists the lines of a header. With several lines, the value stays unknown.
        item = logged[0] if isinstance(logged, list) and len(logged) == 1 else logged
        if isinstance(item, dict):
            if depth:
                yield from _flatten(item, f"{prefix}{name}.", depth - 1)
        elif not isinstance(item, list):
            yield prefix + name, "" if item is None else str(item)


def _headers(values: Mapping[str, str]) -> dict[str, str]:
    return {header: text for name, text in values.items() if (header := _header_name(name))}


@lru_cache(maxsize=1024)
def _plain_name(name: str) -> str:
    return re.sub("[^a-z0-9]", "", name.lower())


@lru_cache(maxsize=1024)
def _header_name(name: str) -> str | None:
    match = _HEADER.fullmatch(name.lower())
    if match is None:
        return _HEADER_FIELDS.get(_plain_name(name))
    return (match[1] or match[2] or match[3]).replace("_", "-")
