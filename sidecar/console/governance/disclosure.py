"""Turn signed objects, blobs and differences into JSON, without what the setting `hide` covers.

An object is sent as its `fields` and as its `bytes`. If a field is hidden, the bytes are left out,
and `withheld` says why.
"""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import replace
from typing import Any

import msgspec

from sidecar.console.governance import sentences
from sidecar.console.server.answers import ApiError
from sidecar.console.server.hidden import HIDDEN, Hidden
from sidecar.core import canonical
from sidecar.core.log.record import StateChangeRecord
from sidecar.core.objects import services
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError
from sidecar.core.rules import policy_body, profile, routes
from sidecar.policy.diff.differences import Change

Item = dict[str, object]

# The last words of the differences whose values contain neither a path nor a header.
_PLAIN_FIELDS = frozenset(
    {
        "action",
        "any_content_type",
        "in_flight",
        "max_age_ms",
        "max_audit_lag_ms",
        "max_bytes",
        "methods",
        "min_quorum",
        "mode",
        "models",
        "name",
        "only_listed",
        "only_model",
        "order",
        "parent",
        "regions",
        "rollout",
        "runs",
        "separator",
        "spelling",
        "stream_timeout_ms",
        "tenants",
        "tools",
    }
)


def signed_item(hidden: Hidden, sha256: str, body: msgspec.Struct, raw: bytes) -> Item:
    """Return an epoch, a beat, a halt or a clear."""
    fields = msgspec.to_builtins(body)
    shown = {**fields, "reason": hidden.reason(fields["reason"])} if "reason" in fields else fields
    why = hidden.why_withheld("reasons") if fields.get("reason") else None
    return _item(sha256, shown, raw, why)


def trust_item(hidden: Hidden, trust: Trust) -> Item:
    """Return a trust document."""
    fields = msgspec.to_builtins(trust.body)
    fields["revoked"] = [
        {**key, "reason": hidden.reason(key["reason"])} for key in fields["revoked"]
    ]
    why = None if hidden.trust_bytes(trust) else hidden.why_withheld("reasons")
    return _item(trust.sha256, fields, trust.raw, why)


def file_item(hidden: Hidden, raw: bytes) -> Item:
    """Return a policy, a route table, a profile, or the service index or one of its parts.

    Raises:
        ApiError: The bytes are none of these, so it is not known what they would disclose.
    """
    fields = _parse_file(raw)
    shown = deepcopy(fields)
    if fields["_type"] == policy_body.TYPE:
        _hide_in_policy(hidden, shown)
    elif fields["_type"] == routes.TYPE:
        _hide_in_routes(hidden, shown)
    why = None if shown == fields else hidden.why_withheld("paths", "headers")
    return _item(canonical.digest(raw), shown, raw, why)


def shown_change(hidden: Hidden, part: str, change: Change) -> Change:
    """Return a difference in a part (epoch, policy, routes or profile) without hidden text."""
    is_plain = part in ("epoch", "profile") or change.where.rpartition(": ")[2] in _PLAIN_FIELDS
    hides = (hidden.paths or hidden.headers) and not is_plain
    before, after = (HIDDEN if hides and text else text for text in (change.before, change.after))
    return replace(change, before=before, after=after)


def change_item(hidden: Hidden, part: str, change: Change) -> Item:
    """Return such a difference as JSON."""
    shown = shown_change(hidden, part, change)
    return {
        "part": part,
        "where": shown.where,
        "what": shown.what,
        "before": shown.before or None,
        "after": shown.after or None,
        "effect": shown.effect.value,
    }


def log_item(hidden: Hidden, entry: StateChangeRecord) -> Item:
    """Return a record of a governance log."""
    detail = entry.detail
    digests = detail["sha256"]  # a conflict has several
    return {
        "index": entry.seq,
        "at_ms": entry.ts,
        "kind": entry.type,
        "number": detail.get("number"),
        "sha256": " ".join(map(str, digests)) if isinstance(digests, list) else str(digests),
        "text": sentences.log_record(entry),
        "reason": hidden.reason(detail.get("reason")),
    }


def _item(sha256: str, fields: Mapping[str, object], raw: bytes, why: str | None) -> Item:
    return {"sha256": sha256, "fields": fields, "bytes": None if why else raw, "withheld": why}


def _parse_file(raw: bytes) -> dict[str, Any]:
    shapes: dict[str, type[msgspec.Struct]] = {
        policy_body.TYPE: policy_body.PolicyBody,
        routes.TYPE: routes.RouteTableBody,
        profile.TYPE: profile.ProfileBody,
        services.INDEX_TYPE: services.IndexBody,
        services.PART_TYPE: services.PartBody,
    }
    try:
        fields = canonical.parse(raw, services.PART_MAX_BYTES)
        if isinstance(fields, dict) and (shape := shapes.get(str(fields.get("_type")))):
            canonical.load(raw, shape, services.PART_MAX_BYTES)
            return fields
    except ProtocolError:
        pass
    raise ApiError(404, "This file is no policy, route table, profile or service index.")


def _hide_in_policy(hidden: Hidden, policy: dict[str, Any]) -> None:
    clauses = [*policy.get("validations", ()), *policy.get("variables", ())]
    clauses += policy.get("annotations", ())
    for rule in policy["rules"]:
        _hide_in_rule(hidden, rule)
        clauses += [*rule.get("conditions", ()), *rule.get("validations", ())]
    model = policy.get("model")
    for source in model.get("sources", ()) if isinstance(model, dict) else ():
        for key in source.keys() & {"header", "path"}:
            source[key] = hidden.path(source[key]) if key == "path" else hidden.header(source[key])
    audit = policy.get("audit", {})
    for key in audit.keys() & {"subject", "tenant"}:
        audit[key] = hidden.header(audit[key])
    if "headers" in audit:
        audit["headers"] = [hidden.header(name) for name in audit["headers"]]
    # Any expression, and the message beside it, can name a path or a header.
    for clause in clauses if hidden.paths or hidden.headers else ():
        for key in clause.keys() - {"name", "key"}:
            clause[key] = HIDDEN if key == "message" else {"code": [], "text": HIDDEN}
    if "rollout" in policy:
        _hide_in_policy(hidden, policy["rollout"]["otherwise"])


def _hide_in_rule(hidden: Hidden, rule: dict[str, Any]) -> None:
    rule["paths"] = [hidden.path(path) for path in rule["paths"]]
    for header in rule["headers"]:
        header.update(name=hidden.header(header["name"]), value=hidden.header(header["value"]))
    if "callers" in rule:
        rule["callers"] = [hidden.header(name) for name in rule["callers"]]


def _hide_in_routes(hidden: Hidden, table: dict[str, Any]) -> None:
    for route in table["routes"]:
        route["paths"] = [hidden.path(path) for path in route["paths"]]
    for exempt in table["exempt"]:
        exempt["target"] = hidden.path(exempt["target"])
    attributes = table.get("attributes", {})
    for key, name in attributes.items():
        attributes[key] = hidden.header(name) if isinstance(name, str) else name
