"""The topic `governance` and the routes below /api/governance; see docs/reference/console.md."""

import asyncio
from collections.abc import Mapping, Sequence

from aiohttp import web

from sidecar.console.governance import disclosure, sentences
from sidecar.console.governance.archive import open_archive
from sidecar.console.governance.comparison import compare
from sidecar.console.governance.forgeries import ForgeryFinder
from sidecar.console.governance.governance_logs import GovernanceLogs
from sidecar.console.server.answers import ApiError, integer_parameter, json_answer, text_parameter
from sidecar.console.server.context import Context, Part
from sidecar.console.server.events import Topic
from sidecar.core import canonical, expiry
from sidecar.policy.diff.effect import combine
from sidecar.policy.diff.findings import Finding

EPOCHS_MAX = 200  # in one answer
PAGE_SIZE = 10  # lines on one page of the history
EXPIRY_MIN = 4  # entries that are listed although no warning is due
CHECK_PERIOD_S = 1.0


def build(context: Context) -> Part:
    """Return the server's side of the page Governance."""
    governance = _Governance(context)
    return Part(
        routes=[
            web.get("/api/governance/objects", governance.objects),
            web.get("/api/governance/epochs", governance.epochs),
            web.get("/api/governance/enforcement", governance.enforcement),
            web.get("/api/governance/file", governance.file),
            web.get("/api/governance/difference", governance.difference),
            web.get("/api/governance/log", governance.log),
        ],
        topics=[Topic("governance", governance.state)],
        run=governance.run,
    )


class _Governance:
    def __init__(self, context: Context) -> None:
        self._context, self._hidden = context, context.hidden
        self._archive = context.shared(open_archive)
        self._finders = [ForgeryFinder(peer) for peer in context.peers.connect()]
        self._logs = GovernanceLogs(context.config.authority_tls)

    async def run(self) -> None:
        while True:
            now = self._context.now().wall
            await self._archive.find_earlier_trust(now)
            documents = self._archive.documents
            await asyncio.gather(*(finder.check(documents, now) for finder in self._finders))
            await asyncio.sleep(CHECK_PERIOD_S)

    async def state(self) -> Mapping[str, object]:
        """Return what changes often. The larger objects are fetched when `revision` changes."""
        context, view, now = self._context, self._context.peers.view, self._context.now().wall
        beat = max(view.beats.values(), key=lambda seen: seen.beat.body.issued_at, default=None)
        forgeries = [one for finder in self._finders for one in finder.found]
        names = [one.sha256 for one in (*self._archive.documents, view.epoch, view.orders) if one]
        notes = [one.unverified_checkpoint or b"" for one in context.authorities.statuses]
        return {
            "revision": canonical.digest("".join(names).encode()),
            "log_revision": canonical.digest(b"".join(notes)),
            "beat": beat
            and disclosure.signed_item(self._hidden, beat.beat.sha256, beat.beat.body, beat.raw),
            "expiry": [
                {
                    "name": one.name,
                    "not_after_ms": one.not_after,
                    "status": one.status(now),
                    **sentences.expiry(one, now),
                }
                for index, one in enumerate(
                    expiry.of_domain(view.trust, view.epoch, now, view.beats)
                )
                if index < EXPIRY_MIN or one.status(now) != "ok"
            ],
            "problems": [*sentences.problems(forgeries, view.conflicts)],
        }

    async def objects(self, _: web.Request) -> web.Response:
        view, hidden = self._context.peers.view, self._hidden
        epoch = view.epoch
        return json_answer(
            {
                "trust": [disclosure.trust_item(hidden, one) for one in self._archive.documents],
                "epoch": epoch
                and disclosure.signed_item(hidden, epoch.sha256, epoch.predicate, view.epoch_raw),
                "orders": [
                    disclosure.signed_item(hidden, one.sha256, one.body, one.raw)
                    for one in view.orders.orders
                ],
            }
        )

    async def epochs(self, request: web.Request) -> web.Response:
        newest = self._context.peers.view.epoch
        last = integer_parameter(request, "last", 1) or (newest.seq if newest else 1)
        count = integer_parameter(request, "count", 1, EPOCHS_MAX) or 20
        async with self._context.work.turn():
            found = await self._archive.epochs(last, count)
        return json_answer(
            {
                "epochs": [
                    disclosure.signed_item(
                        self._hidden, one.epoch.sha256, one.epoch.predicate, one.raw
                    )
                    for one in found
                ]
            }
        )

    async def enforcement(self, request: web.Request) -> web.Response:
        """Return digest -> text for the epochs that the history can list on one of its pages."""
        newest = self._context.peers.view.epoch
        page = integer_parameter(request, "page", 1) or 1
        if newest is None:
            return json_answer({})
        async with self._context.work.turn():
            found = await self._archive.epochs(newest.seq, page * PAGE_SIZE)
            words = await self._archive.enforcement([one.epoch for one in found])
        return json_answer({sha256: f"policy reported as {word}" for sha256, word in words.items()})

    async def file(self, request: web.Request) -> web.Response:
        sha256 = text_parameter(request, "sha256", "[0-9a-f]{64}", "64 hex digits")
        if not sha256:
            raise ApiError(400, "The parameter sha256 is required.")
        raw = await self._archive.blob(sha256)
        return json_answer(await asyncio.to_thread(disclosure.file_item, self._hidden, raw))

    async def difference(self, request: web.Request) -> web.Response:
        first, second = (integer_parameter(request, name, 1) for name in ("from", "to"))
        if first is None or second is None:
            raise ApiError(400, "The parameters from and to are required.")
        service = text_parameter(request, "service", "[a-z0-9][a-z0-9._-]{0,62}", "a service name")
        async with self._context.work.turn():
            old, new = [(await self._archive.epochs(one, 1))[0].epoch for one in (first, second)]
            find = (await self._archive.files((old, new))).get
            review = await asyncio.to_thread(compare, old.predicate, new.predicate, find, service)
        sections: dict[tuple[str, ...], list[Finding]] = {}
        for one in review.findings:
            sections.setdefault((service,) if service else one.services, []).append(one)
        return json_answer(
            {
                "from": first,
                "to": second,
                "effect": _effect(review.findings),
                "looser": review.looser.value,
                "summary": sentences.difference(first, second, review),
                "sections": [
                    {
                        "services": names,
                        "title": sentences.section_title(names),
                        "effect": _effect(group),
                        "changes": [
                            disclosure.change_item(self._hidden, one.part, one.change)
                            for one in group
                        ],
                    }
                    for names, group in sections.items()
                ],
            }
        )

    async def log(self, _: web.Request) -> web.Response:
        context, documents = self._context, self._archive.documents
        heads = [seen.beat.body.gov_log for seen in context.peers.view.beats.values()]
        async with context.work.turn():
            logs = await asyncio.gather(
                *(self._logs.read(one, documents, heads) for one in context.authorities.statuses)
            )
        # Each authority records the same objects. The first log that has one is named.
        records: dict[object, disclosure.Item] = {}
        for log in logs:
            for entry in log.records:
                if "sha256" in entry.detail:
                    item = {**disclosure.log_item(self._hidden, entry), "authority": log.url}
                    records.setdefault(item["sha256"], item)
        problems = [
            {"failed": log.result == "failed", "why": sentences.log_problem(log)}
            for log in logs
            if log.problem
        ]
        return json_answer({"records": [*records.values()], "problems": problems})


def _effect(findings: Sequence[Finding]) -> str:
    return combine(one.change.effect for one in findings).value
