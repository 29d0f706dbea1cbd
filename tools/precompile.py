"""`make policies`: compile the expressions of the shipped policies into the package."""

import json

from sidecar.policy.cel import precompiled
from sidecar.policy.manifests.loader import load_policy
from tests.support.paths import ROOT

POLICIES = [
    path
    for path in sorted((ROOT / "policies").rglob("*.yaml"))
    if "\nkind: GatePolicy\n" in path.read_text() and path.parent.name != "invalid"
]


def render():
    """Return the content of the file, with one expression on each line."""
    lines = set()

    def collect(value):
        if value.keys() == {"code", "text"}:
            lines.add(json.dumps({"text": value["text"], "code": value["code"]}))
        return value

    for path in POLICIES:
        json.loads(load_policy(path), object_hook=collect)
    return "[\n" + ",\n".join(sorted(lines)) + "\n]\n"


if __name__ == "__main__":
    precompiled.FILE.write_text(render())
