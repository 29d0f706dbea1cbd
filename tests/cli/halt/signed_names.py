"""Policies and route tables that say where models and tools are named."""

import json

from sidecar.core import canonical
from tests.support import builders

READS_MODEL = {"model": {"max_bytes": 4096, "sources": [{"body": "model"}]}, "tools": "none"}
READS_TOOLS = {"model": "none", "tools": {"max_bytes": 4096}}
LISTED = {
    "models": [
        {"name": "big", "aliases": ["gpt-4"]}, {"name": "down", "uses": ["big"]},
        {"name": "team/big"}, {"name": "small"},
    ]
}  # fmt: skip
ONLY = {"only_model": {"name": "big", "aliases": ["gpt-4"]}}


def files(policy=None, route=None, **table):
    """Return a policy, and a route table with one route, with these further fields."""
    rules = canonical.encode(json.loads(builders.POLICY) | (policy or {}))
    api = {"name": "api", "paths": ["/v1/**"], "upstream": "model", **(route or {})}
    return rules, builders.routes_bytes(**{"routes": [api], **table})
