"""The body of a request in a test case: JSON written as YAML, raw text, or a multipart form.

Rules:

* A mapping or a list becomes JSON. Unquoted numbers, `true`, `false` and `null` keep their types.
  In the short form `{model: NAME}`, the name is always a text.
* A text is sent as it is, so that a test case can contain duplicate keys or invalid JSON.
"""

import hashlib
import json
import re

from sidecar.policy.manifests.manifest import ManifestReader, join_path
from sidecar.policy.manifests.value_types import ValueType
from sidecar.policy.replay.fixture import Body
from sidecar.runtime.config.yaml_document import Items, Node, Scalar, Table

_LITERAL = re.compile(r"true|false|-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][-+]?[0-9]+)?")
_FIELD_NAME = re.compile(r'[^"\\\r\n]+')


def _body(_reader: ManifestReader, node: Node, _path: str) -> Body:
    if isinstance(node, Scalar):
        return Body(_encode(node.text or ""))
    model = node.items.get("model") if isinstance(node, Table) and len(node.items) == 1 else None
    if isinstance(model, Scalar) and model.text is not None:
        return Body(json.dumps({"model": model.text}).encode())
    return Body(_to_json(node).encode())


def _to_json(node: Node) -> str:
    match node:
        case Table(items=items):
            pairs = (f"{json.dumps(key)}: {_to_json(value)}" for key, value in items.items())
            return f"{{{', '.join(pairs)}}}"
        case Items(items=values):
            return f"[{', '.join(map(_to_json, values))}]"
        case Scalar(text=text, is_quoted=is_quoted):
            is_literal = text is not None and not is_quoted and _LITERAL.fullmatch(text)
            return str(text) if is_literal else json.dumps(text)


def _form(reader: ManifestReader, node: Node, path: str) -> Body:
    parts = []
    for name, (origin, value) in reader.entries(node, path).items():
        where = join_path(path, name)
        if not _FIELD_NAME.fullmatch(name):
            problem = "cannot be the name of a field; write such a form as a text in body"
            reader.add_problem(origin, where, problem)
        values = reader.items(value, where) if isinstance(value, Items) else [(value, where)]
        parts += [
            f'Content-Disposition: form-data; name="{name}"\r\n\r\n{reader.text(*one) or ""}'
            for one in values
        ]
    # A text cannot contain its own digest, so no field contains the boundary.
    boundary = hashlib.sha256(_encode("".join(parts))).hexdigest()[:32]
    text = "".join(f"--{boundary}\r\n{part}\r\n" for part in parts) + f"--{boundary}--\r\n"
    return Body(_encode(text), f"multipart/form-data; boundary={boundary}".encode())


def _encode(text: str) -> bytes:
    return text.encode(errors="surrogatepass")


_FIELD = {"type": ["string", "number", "boolean"]}

BODY = ValueType(
    {"description": "Body of the request. A mapping or a list is sent as JSON, a text as it is."},
    _body,
)
FORM = ValueType(
    {
        "type": "object",
        "additionalProperties": {"anyOf": [_FIELD, {"type": "array", "items": _FIELD}]},
        "description": "Fields of a multipart form as the body; a list repeats its field.",
    },
    _form,
)
