"""The topic `controls`; docs/reference/console.md describes its fields."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from traceback import format_exception

from sidecar.console.controls import epochs, sidecars, trust_documents
from sidecar.console.controls.epochs import NOT_KNOWN, Modes
from sidecar.console.controls.sidecars import Approved, Setups
from sidecar.console.controls.statements import SPAN_MS, Statement, cannot_tell
from sidecar.console.governance.archive import open_archive
from sidecar.console.health.part import open_monitor
from sidecar.console.lineage.index import open_index
from sidecar.console.server.answers import ApiError
from sidecar.console.server.context import Context, Part
from sidecar.console.server.events import Topic
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.report import ReportBody
from sidecar.core.objects.trust import Mark
from sidecar.core.rules.enforcement import UNKNOWN
from sidecar.runtime.telemetry import logs

PERIOD_S = 1.0
EPOCHS_MAX = 100  # that are compared
STATEMENTS_MAX = 30  # of each kind
WAIT_S = 1.0  # for the comparison of the epochs, which must not delay the news of observe mode
KEEP_MS, KEEP_DOUBTFUL_MS = 3_600_000, 60_000  # a missing file may return to the peers

_LOOSER = "an epoch has loosened a control"


@dataclass(frozen=True, slots=True)
class _History:
    """What the recent epochs show. Without `approved`, they could not be read."""

    statements: Sequence[Statement]
    approved: Approved | None = None


def build(context: Context) -> Part:
    """Return the topic. It uses what the parts of Health, Governance and Lineage read."""
    controls = _Controls(context)
    return Part(topics=[Topic("controls", controls.state, PERIOD_S)], run=controls.run)


class _Controls:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._archive, self._monitor = context.shared(open_archive), context.shared(open_monitor)
        self._index, self._setups = context.shared(open_index), Setups()
        self._modes: dict[str, Modes] = {}
        self._is_due, self._is_compared = asyncio.Event(), asyncio.Event()
        self._compared = "", 0, _History(())  # the digest of the newest epoch, a time, the result
        self._of_trust: tuple[str, int, Sequence[Statement]] = "", 0, ()  # likewise

    async def run(self) -> None:
        """Compare the epochs whenever the topic needs that."""
        while True:
            await self._is_due.wait()
            if newest := self._context.peers.view.epoch:
                now_ms = self._context.now().wall
                try:
                    history = await self._compare(newest.seq, now_ms)
                except Exception as error:  # noqa: BLE001 (this must not end the console)
                    self._log_failure(error)
                    history = _History([cannot_tell(_LOOSER, "comparing the epochs has failed")])
                self._compared = newest.sha256, now_ms, history
            self._is_due.clear()
            self._is_compared.set()

    def _log_failure(self, error: Exception) -> None:
        trace = "".join(format_exception(error))
        self._context.log.error(logs.INTERNAL_ERROR, topic="controls", traceback=trace)

    async def state(self) -> Mapping[str, object]:
        observation = await self._monitor.observe()
        seen = observation.sightings if observation else ()
        serving = [one.instance.body for one in seen if one.kind == "serving"]
        running = [one.instance.body for one in seen if one.kind in ("serving", "closed")]
        modes, history = await self._current_modes(serving), await self._history()
        settings = await self._settings(running)
        found = [*epochs.observe_mode(modes), *await self._trust_statements()]
        if observation is None:
            why = "no peer has returned their status reports"
            found.append(cannot_tell("sidecars have other model files or weaker settings", why))
        elif history.approved is not None:
            found += await asyncio.to_thread(
                list, self._setups.model_files(serving, history.approved)
            )
        found += [*settings, *history.statements]
        return {
            "enforcement": modes.whole,
            "default": modes.default,
            "services": modes.services,
            "weaker": _first([one for one in found if one.answer == "weaker"]),
            "permits": _first([one for one in found if one.answer == "permits"]),
            "doubts": _first([one for one in found if one.answer == "cannot tell"]),
        }

    async def _trust_statements(self) -> Sequence[Statement]:
        now_ms, (sha256, at_ms, found) = self._context.now().wall, self._of_trust
        newest = self._context.peers.view.trust.sha256
        if sha256 != newest or not 0 <= now_ms - at_ms < KEEP_DOUBTFUL_MS:
            with suppress(TimeoutError):  # a silent peer must not delay the news of observe mode
                async with asyncio.timeout(WAIT_S):
                    await self._archive.find_earlier_trust(now_ms)
            found = [*trust_documents.loosenings(self._archive.documents, now_ms)]
            self._of_trust = newest, now_ms, found
        return found

    async def _current_modes(self, serving: Sequence[ReportBody]) -> Modes:
        newest = self._context.peers.view.epoch
        if newest is None:
            return NOT_KNOWN
        mark = Mark(seq=newest.seq, sha256=newest.sha256)
        behind = {(one.service, one.epoch) for one in serving if one.epoch and one.epoch != mark}
        marks = {mark, *(other for _, other in behind)}
        words = {one: await self._modes_of(one, newest) for one in marks}
        self._modes = {one.sha256: words[one] for one in marks if words[one].whole != UNKNOWN}
        return epochs.with_sidecars(words[mark], [(name, words[one]) for name, one in behind])

    async def _modes_of(self, mark: Mark, newest: Epoch) -> Modes:
        if mark.sha256 in self._modes:
            return self._modes[mark.sha256]
        if mark.seq >= max(1, newest.seq - EPOCHS_MAX):
            with suppress(ApiError):
                epoch = (await self._archive.epochs(mark.seq, 1))[0].epoch
                if epoch.sha256 == mark.sha256:
                    files = await self._archive.files([epoch])
                    return await asyncio.to_thread(epochs.modes_of, epoch.predicate, files.get)
        return NOT_KNOWN

    async def _history(self) -> _History:
        newest, now_ms = self._context.peers.view.epoch, self._context.now().wall
        if newest is None:
            return _History(())  # `observe_mode` says that no epoch was read
        sha256, at_ms, history = self._compared
        is_sure = all(one.answer != "cannot tell" for one in history.statements)
        if not 0 <= now_ms - at_ms < (KEEP_MS if is_sure else KEEP_DOUBTFUL_MS):
            self._is_due.set()
        if sha256 != newest.sha256:
            self._is_compared.clear()
            self._is_due.set()
            with suppress(TimeoutError):
                async with asyncio.timeout(WAIT_S):
                    await self._is_compared.wait()
            sha256, _, history = self._compared
        if sha256 == newest.sha256:
            return history
        return _History([cannot_tell(_LOOSER, "the console is still comparing the epochs")])

    async def _compare(self, seq: int, now_ms: int) -> _History:
        try:
            chain = [one.epoch for one in await self._archive.epochs(seq, EPOCHS_MAX)]
        except ApiError:
            return _History([cannot_tell(_LOOSER, "the console cannot read the epochs")])
        # The newest epoch from before the span is what the first one in it is compared with.
        ages = (now_ms - one.predicate.issued_at for one in chain)
        end = next((index + 1 for index, age_ms in enumerate(ages) if age_ms > SPAN_MS), None)
        predicates, find = [one.predicate for one in chain], (await self._archive.files(chain)).get
        hidden = self._context.hidden
        found = await asyncio.to_thread(epochs.loosenings, predicates[:end], find, hidden)
        if end is None and (last := chain[-1].seq) > 1:
            why = f"no peer has epoch {last - 1}"
            if len(chain) == EPOCHS_MAX:
                why = f"the console compares only the last {EPOCHS_MAX} epochs"
            found.append(cannot_tell(f"epoch {last} or an earlier one has loosened a control", why))
        return _History(found, await asyncio.to_thread(Approved, predicates, find))

    async def _settings(self, running: Sequence[ReportBody]) -> list[Statement]:
        why = "this console reads no audit logs"
        if self._index.status.state != "off":
            why = "the console has not finished reading the audit logs"
            with suppress(ApiError):
                if self._index.status.state == "ready":
                    await self._index.read(self._setups.update)
                    now_ms = self._context.now().wall
                    return await asyncio.to_thread(list, self._setups.settings(running, now_ms))
        return [cannot_tell(sidecars.RECORDS_LESS, why)]


def _first(found: Sequence[Statement]) -> list[dict[str, object]]:
    shown = [*dict.fromkeys(found)]
    if (more := len(shown) - STATEMENTS_MAX) > 0:
        text = f"There are {more:,} more. The audit report lists the changes."
        shown[STATEMENTS_MAX:] = [Statement(shown[0].answer, text)]
    return [one.as_json() for one in shown]
