"""Sink of kind http: gzip-compressed JSON arrays in the format of OPA decision logs.

Systems that accept the decision logs of Open Policy Agent accept these events:

    labels        id and instance (name of the instance), app (the service), version, origin (log)
    decision_id   boot ID and index; each record has one. For a decision, the client got this ID.
    path          epochgate/decision, epochgate/outcome, epochgate/transition, ...
    input         decision: method, path, route, upstream; outcome: ID of its decision
    result        decision: {"allow": ..., "reason": ..., "rule": ...}, and clause and annotations
                  if the record has them
    bundles       decision: digests of its policy and epoch
    timestamp     RFC 3339
    trace_id      decision: trace ID, if the request had one
    epochgate     the record, byte for byte, as needed for proofs and verification

Source: Open Policy Agent; "Decision Logs".
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from typing import Any

import msgspec

from sidecar import __version__
from sidecar.audit.sinks.exporter import BadDataError, Thread
from sidecar.audit.sinks.feed import Entry
from sidecar.audit.sinks.http_post import HttpPost
from sidecar.core.log import record
from sidecar.runtime.config import sections

CONTENT_TYPE = "application/json"
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_encode = msgspec.json.Encoder().encode


class OpaPost:
    """Sends records as OPA decision log events.

    Args:
        settings: Settings of the sink.
        service: Name of the upstream service.
        thread: Runs blocking work.
    """

    def __init__(self, settings: sections.Sink, service: str, thread: Thread) -> None:
        # A required sink of this kind promises each record, so it waits for a rejected one.
        check_answer = None if settings.required else _check_answer
        self._post = HttpPost(settings, CONTENT_TYPE, thread, check_answer)
        self._service = service

    async def send(self, log: str, entries: Sequence[Entry]) -> int:
        """Send records; see `Exporter.send`."""
        await self._post.send(lambda: encode(self._service, log, entries))
        return 0

    async def close(self) -> None:
        """Close the connections."""
        await self._post.close()


def _check_answer(status: int, body: bytes) -> None:
    if status in (HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY):
        raise BadDataError(f"answered {status}", body.decode(errors="replace").strip())


def encode(service: str, log: str, entries: Sequence[Entry]) -> bytes:
    """Return a JSON array with one event per record."""
    return _encode([_event(service, log, entry) for entry in entries])


def _event(service: str, log: str, entry: Entry) -> dict[str, object]:
    fields: dict[str, Any] = msgspec.json.decode(entry.line)
    instance, kind = str(fields.get("inst")), str(fields.get("type"))
    return {
        "labels": {
            "id": instance,
            "instance": instance,
            "app": service,
            "version": __version__,
            "origin": log,
        },
        "decision_id": record.decision_id(str(fields.get("boot")), entry.seq),
        "path": f"epochgate/{kind}",
        **_event_body(kind, fields),
        "timestamp": _rfc3339(entry.ts),
        "epochgate": msgspec.Raw(entry.line),
    }


def _event_body(kind: str, fields: Mapping[str, Any]) -> dict[str, object]:
    if kind == "outcome":
        return {
            "input": {"decision_id": fields.get("decision_id")},
            "result": {"outcome": fields.get("outcome")},
        }
    if kind != "decision":
        return {}
    body: dict[str, object] = {
        "input": {key: fields.get(key) for key in ("method", "path", "route", "upstream")},
        "result": {
            "allow": fields.get("decision") == "permit",
            "reason": fields.get("reason"),
            "rule": fields.get("rule"),
            **{key: fields[key] for key in ("annotations", "clause") if key in fields},
        },
        "bundles": {
            name: {"revision": revision}
            for name, revision in (
                ("policy", fields.get("policy_sha")),
                ("epoch", (fields.get("epoch") or {}).get("sha")),
            )
            if revision
        },
    }
    if fields.get("trace_id"):
        body["trace_id"] = fields["trace_id"]
    return body


def _rfc3339(wall_ms: int) -> str:
    when = _EPOCH + timedelta(milliseconds=wall_ms)
    return when.isoformat(timespec="microseconds").replace("+00:00", "Z")
