"""Check the headers and the authentication of a sink that uses HTTP.

No message repeats a value or an invalid name, because users paste secrets into both.

Source: RFC 9110 section 5; RFC 7617.
"""

import re
from collections.abc import Mapping
from typing import Any

from sidecar.runtime.config.sections import SinkHeader

_NAME = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]{1,128}")
# The sidecar sets these, or they would change how the request and its response are transferred.
_RESERVED = frozenset(
    {
        "accept-encoding",
        "connection",
        "content-encoding",
        "content-length",
        "content-type",
        "expect",
        "host",
        "keep-alive",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "user-agent",
    }
)
_SECRET_NAME = re.compile(r"authorization|cookie|password|secret|token|api-?key|[-_]key$")


def header(values: Mapping[str, Any]) -> SinkHeader:
    """Return a header, given the values of its keys. No file is opened."""
    name = values["name"]
    if not _NAME.fullmatch(name):
        raise ValueError("name must be the name of an HTTP header, without spaces and colons")
    if name.lower() in _RESERVED:
        raise ValueError(f"the header {name} is reserved for the sidecar; remove it")
    if ("value" in values) == ("valueFile" in values):
        raise ValueError(f"the header {name} needs either value or valueFile")
    if "value" in values and _SECRET_NAME.search(name.lower()):
        raise ValueError(
            f"the header {name} seems to contain a secret, and this file is printed and copied; "
            "use valueFile"
        )
    value = values["value"].strip() if "value" in values else None
    return SinkHeader(name, value, values.get("valueFile"))


def check_together(values: Mapping[str, Any]) -> None:
    """Raise ValueError if the keys of a sink contradict each other about a header."""
    if ("username" in values) != ("passwordFile" in values):
        raise ValueError("Basic authentication needs both username and passwordFile")
    if ":" in values.get("username", ""):
        raise ValueError("username must not contain a colon; put the password into passwordFile")
    if "passwordFile" in values and "tokenFile" in values:
        raise ValueError("passwordFile and tokenFile both set the header Authorization; remove one")
    names = [one.name.lower() for one in values.get("headers", ())]
    for key in ("passwordFile", "tokenFile"):
        if key in values and "authorization" in names:
            raise ValueError(f"{key} and headers both set the header Authorization; remove one")
    for name in names:
        if names.count(name) > 1:
            raise ValueError(f"headers lists {name} twice; join the values with a comma")
