"""Write a signed policy, route table or profile as YAML, for people to read.

The text has the signed fields under their signed names, so it is no input for `policy build`.
"""

import msgspec
import yaml

from sidecar.core import canonical
from sidecar.core.objects.epoch import BLOB_MAX_BYTES
from sidecar.core.reason import ProtocolError, Reason
from sidecar.core.rules import enforcement, policy, profile, routes

_KINDS: dict[object, tuple[str, type[canonical.Strict]]] = {
    policy.TYPE: ("policy", policy.PolicyBody),
    routes.TYPE: ("route table", routes.RouteTableBody),
    profile.TYPE: ("profile", profile.ProfileBody),
}
_ANY = {"methods": "any"}  # what an empty list means, unless it means nothing


def to_text(raw: bytes) -> str:
    """Return the text, which begins with a comment that says what the file is.

    Raises:
        ProtocolError: the bytes are none of the three.
    """
    value = canonical.parse(raw, BLOB_MAX_BYTES)
    found = _KINDS.get(str(value.get("_type"))) if isinstance(value, dict) else None
    if found is None:
        raise ProtocolError(Reason.TYPE_CONFUSION, "is no policy, route table or profile")
    kind, shape = found
    fields = _shorten(msgspec.to_builtins(canonical.convert(value, shape)))
    if kind == "policy":
        kind += f"; the first rule that matches decides; by its mode: {enforcement.of_policy(raw)}"
    text = yaml.safe_dump(
        fields, sort_keys=False, default_flow_style=None, allow_unicode=True, width=1000
    )
    return f"# {kind}\n{text}"


def _shorten(value: object) -> object:
    """Return a value with the text of each expression in place of its code."""
    if isinstance(value, list | tuple):
        return [_shorten(item) for item in value]
    if not isinstance(value, dict):
        return value
    if value.keys() == {"code", "text"} and isinstance(value["code"], list):
        return " ".join(value["text"].split("\n")).strip()
    return {
        key: _ANY[key] if key in _ANY and not item else _shorten(item)
        for key, item in value.items()
        if key != "_type"
    }
