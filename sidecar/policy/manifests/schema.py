"""The JSON Schema (2020-12) of each kind of manifest, for editors and pipelines.

Rules:

* A schema refuses only files that the reader refuses, too. It covers unknown and missing keys,
  patterns, limits of numbers, and keys that exclude each other. Only the reader checks the types of
  expressions, names that are used twice, and references to other files.
* The order of `properties` is the order in which `epochgate policy fmt` writes the keys.

There is one exception to the first rule. In YAML, an unquoted `true` or `1` is not a text, so a
schema refuses it where it requires a text. The reader accepts it.
"""

from collections.abc import Mapping

from sidecar.policy.manifests import case, policy, profile, routes
from sidecar.policy.manifests.manifest import API_VERSION
from sidecar.policy.manifests.schema_parts import (
    Schema,
    mapping,
    name,
)
from sidecar.runtime.config.json_schema import DIALECT


def schema(kind: str) -> Schema:
    """Return the schema of a kind, which is a key of `KINDS`."""
    return {
        "$schema": DIALECT,
        "$id": f"urn:epochgate:schema:{kind.lower()}:v1alpha1",
        "title": kind,
        **mapping(
            {
                "apiVersion": {"const": API_VERSION},
                "kind": {"const": kind},
                "metadata": mapping({"name": name("Name of the object, for people.")}, "name"),
                "spec": KINDS[kind],
            },
            "apiVersion",
            "kind",
            "metadata",
            "spec",
        ),
    }


def file_name(kind: str) -> str:
    """Return the name of the file with the schema in `policies/schemas`."""
    return f"{kind.lower()}.v1alpha1.json"


KINDS: Mapping[str, Schema] = {
    policy.KIND: policy.SPEC.schema,
    routes.KIND: routes.SPEC.schema,
    profile.KIND: profile.SPEC.schema,
    case.KIND: case.SPEC.schema,
}
