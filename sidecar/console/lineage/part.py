"""The routes of the page Lineage; docs/reference/console.md describes their fields."""

import os
import sqlite3
from collections.abc import Mapping

import msgspec
from aiohttp import web

from sidecar.console.lineage import conditions, copies, coverage, family, search
from sidecar.console.lineage.family import Family, Member
from sidecar.console.lineage.index import Index, open_index
from sidecar.console.server.answers import (
    ApiError,
    integer_parameter,
    json_answer,
    text_parameter,
)
from sidecar.console.server.context import Context, Part
from sidecar.console.server.events import Topic
from sidecar.core.reason import BY_CODE
from sidecar.explain.advice import ADVICE

Json = dict[str, object]

_CURSOR = r"[0-9]{1,16}\.[0-9]{1,18}"
_NOT_FOUND = "No log that this console reads contains the decision {}."


def build(context: Context) -> Part:
    """Return the routes, the topic and the background task."""
    index = context.shared(open_index)
    routes = _Routes(context, index)
    return Part(
        routes=[
            web.get("/api/lineage/search", routes.search),
            web.get("/api/lineage/family", routes.family),
            web.get("/api/lineage/record", routes.record),
        ],
        topics=[Topic("lineage", routes.status, 0.25)],
        run=index.run,
    )


class _Routes:
    def __init__(self, context: Context, index: Index) -> None:
        self._index, self._hidden, self._now = index, context.hidden, context.now

    async def status(self) -> Mapping[str, object]:
        fields: Json = msgspec.to_builtins(self._index.status)
        return fields

    async def search(self, request: web.Request) -> web.Response:
        text = text_parameter(request, "q")
        wanted, keys = conditions.parse(text, self._now().wall), conditions.digest_keys(text)
        if "caller" in wanted and (self._hidden.paths or self._hidden.headers):
            # The matches would show whether a guess is right.
            raise ApiError(400, "This console hides annotations, so you cannot search by caller.")
        cursor = text_parameter(request, "before", _CURSOR, "the field next of an earlier answer")
        ts, _, n = cursor.partition(".")
        before = (int(ts), int(n)) if cursor else None

        def read(index: sqlite3.Connection) -> tuple[search.Matches, list[str], list[str]]:
            doubts = [*coverage.doubts(index, wanted, keys)]
            return search.search(index, wanted, before), coverage.folders(index), doubts

        matches, folders, doubts = await self._index.read(read)
        return json_answer(
            {
                "folders": folders,
                "doubts": doubts,
                "conditions": wanted,
                "total": matches.total,
                "denied": matches.denied,
                "is_counted": matches.is_counted,
                "family": _only_family(wanted, matches),
                "decisions": [self._decision(row) for row in matches.rows],
                "next": matches.next and ".".join(map(str, matches.next)),
            }
        )

    async def family(self, request: web.Request) -> web.Response:
        decision_id, under = _decision_id(request), text_parameter(request, "under")
        skip = integer_parameter(request, "skip") or 0

        def read(index: sqlite3.Connection) -> Json:
            found = family.find(index, decision_id)
            if found is None or (under and under not in found.members):
                raise ApiError(404, _NOT_FOUND.format(under or decision_id))
            shown = found.first_view()
            if under:
                parent = found.members[under]
                shown = [(one, parent) for one in parent.children[skip:][: family.MORE_CHILDREN]]
            return _summary(found) | {"nodes": [self._node(index, *pair) for pair in shown]}

        return json_answer(await self._index.read(read))

    async def record(self, request: web.Request) -> web.Response:
        decision_id = _decision_id(request)
        if not (locations := await self._index.locate(decision_id)):
            raise ApiError(404, _NOT_FOUND.format(decision_id))
        first = locations[0]
        advice = ADVICE.get(first.record.reason or "")
        return json_answer(
            {
                "record": self._hidden.record(msgspec.to_builtins(first.record)),
                "meaning": advice and advice.means,
                "copies": [
                    {
                        "folder": os.fsencode(location.folder).decode(errors="backslashreplace"),
                        "differs": location.line != first.line,
                    }
                    for location in locations
                ],
            }
        )

    def _decision(self, row: sqlite3.Row) -> Json:
        reason = BY_CODE.get(row["end_reason"] or row["reason"])
        same = ("id", "parent", "instance", "method", "route", "reason", "end_reason", "outcome")
        return {name: row[name] for name in (*same, "status", "grpc_status", "dur_us")} | {
            "at_ms": row["ts"],
            "decision": "deny" if row["denied"] else "permit",
            "path": self._hidden.path(row["path"]),
            "title": reason and reason.title,
        }

    def _node(self, index: sqlite3.Connection, member: Member, above: Member | None) -> Json:
        fields: Json = {"id": member.id, "missing": True}
        if member.n is not None:
            fields = self._decision(search.read_row(index, member.n))
        return fields | {
            "above": above and above.id,
            "children": len(member.children),
            "below": member.below,
            "denied_below": member.denied_below,
        }


def _decision_id(request: web.Request) -> str:
    form = "a decision ID, such as 7c5c667cb5e44bc4-222"
    if decision_id := text_parameter(request, "decision", copies.DECISION_ID.pattern, form):
        return decision_id
    raise ApiError(400, f"The parameter decision must be {form}.")


def _only_family(wanted: conditions.Conditions, matches: search.Matches) -> str | None:
    """Return the decision whose family answers a search better than a list, or None."""
    if wanted.keys() == {"id"}:
        return str(wanted["id"])
    if wanted.keys() != {"trace"} or matches.total != len(matches.rows):
        return None
    names = {row["id"] for row in matches.rows}
    tops = [str(row["id"]) for row in matches.rows if row["parent"] not in names]
    return tops[0] if len(tops) == 1 else None


def _summary(found: Family) -> Json:
    recorded = [member for member in found.members.values() if member.n is not None]
    return {
        "root": found.path[0].id,
        "total": len(recorded),
        "denied": sum(member.denied for member in recorded),
        "instances": len({member.instance for member in recorded}),
        "first_ms": min(member.ts for member in recorded),
        "last_ms": max(member.ts + member.dur_us / 1000 for member in recorded),
        "root_is_missing": found.path[0].n is None,
        "has_cycle": found.has_cycle,
        "is_complete": found.is_complete,
    }
