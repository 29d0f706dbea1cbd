"""JSON answers, errors, and the parameters of a query.

A handler raises `ApiError`, and the server answers `{"error": "a sentence"}` with its status.
"""

import base64
import json
import re
from collections.abc import Mapping

from aiohttp import web

from sidecar.core import canonical

SAFE_INTEGER_MAX = canonical.INTEGER_LIMIT - 1  # JavaScript rounds larger numbers
TEXT_MAX = 1024  # characters of a parameter

_MAY_BE_UNSAFE = re.compile(r"[:,\[]-?\d{16}")


class ApiError(Exception):
    """A request cannot be answered. The message is a sentence for the visitor."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def encode(value: Mapping[str, object]) -> bytes:
    """Return JSON in one line. Bytes become base64, and integers from 2^53 on become strings."""
    text = _dump(value)
    return (_dump(_with_safe_integers(value)) if _MAY_BE_UNSAFE.search(text) else text).encode()


def json_answer(value: Mapping[str, object], status: int = 200) -> web.Response:
    """Return a response with a JSON object; see `encode`."""
    return web.Response(body=encode(value), status=status, content_type="application/json")


def text_parameter(request: web.Request, name: str, pattern: str = "", form: str = "") -> str:
    """Return a parameter of the query, or "" if it is missing.

    Args:
        request: The request.
        name: Name of the parameter.
        pattern: A regular expression that the whole value must match, unless it is empty.
        form: The pattern in words, such as `64 hex digits`.

    Raises:
        ApiError: The value is invalid.
    """
    values = request.query.getall(name, [""])
    if len(values) > 1:
        raise ApiError(400, f"The parameter {name} must be given only once.")
    text = values[0]
    if len(text) > TEXT_MAX:
        raise ApiError(400, f"The parameter {name} must have at most {TEXT_MAX} characters.")
    if re.search("[\0\ud800-\udfff]", text):
        raise ApiError(400, f"The parameter {name} must be UTF-8 text without null characters.")
    if text and pattern and not re.fullmatch(pattern, text):
        raise ApiError(400, f"The parameter {name} must be {form}.")
    return text


def integer_parameter(
    request: web.Request, name: str, low: int = 0, high: int = SAFE_INTEGER_MAX
) -> int | None:
    """Return a whole number of the query, or None if it is missing.

    Raises:
        ApiError: The value is no number from `low` to `high`.
    """
    form = f"a whole number from {low} to {high}"
    text = text_parameter(request, name, "-?[0-9]{1,20}", form)
    if text and not low <= int(text) <= high:
        raise ApiError(400, f"The parameter {name} must be {form}.")
    return int(text) if text else None


def _dump(value: object) -> str:
    return json.dumps(value, separators=(",", ":"), default=_as_json, allow_nan=False)


def _as_json(value: object) -> object:
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"{type(value).__name__} has no form in JSON")


def _with_safe_integers(value: object) -> object:
    if isinstance(value, Mapping):
        return {key: _with_safe_integers(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_with_safe_integers(item) for item in value]
    return str(value) if isinstance(value, int) and abs(value) > SAFE_INTEGER_MAX else value
