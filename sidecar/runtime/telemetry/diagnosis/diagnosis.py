"""Logs silent authorities and wrong clocks, and keeps peers from being blamed for them."""

from collections.abc import Mapping, Sequence

from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.lease.authority_watch import (
    Authority,
    AuthorityState,
    AuthorityWatch,
    BeatsRead,
)
from sidecar.core.reason import Reason
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.diagnosis import problems
from sidecar.runtime.telemetry.logs import Log

REPEAT_MS = 60_000  # a problem is logged again while it lasts
_WRONG_DATE = frozenset({Reason.BEAT_STALE.code, Reason.BEAT_FROM_FUTURE.code})


class Diagnosis:
    """Follows the beats of each round.

    Args:
        watch: Compares the beats; the metrics read it too.
        log: Gets a line when a problem begins or ends, and once a minute between.
    """

    def __init__(self, watch: AuthorityWatch, log: Log) -> None:
        self.watch = watch
        self._log = log
        self._logged_at: dict[tuple[str, str], BootNs] = {}  # by event and authority

    def on_beats(self, read: BeatsRead, now: Now) -> None:
        """Add the beats of a round, and log what has changed."""
        watch = self.watch
        watch.update(read, now)
        for authority in watch.authorities:
            has_problem = authority.state is AuthorityState.SILENT or authority.is_clock_wrong
            if not has_problem and not self._logged_at:
                continue
            if authority.state in (AuthorityState.UP, AuthorityState.SILENT):
                problem = problems.describe_silence(authority, watch)
                self._report(logs.AUTHORITY_STATE, authority, problem, now)
            if authority.ahead_ms is not None:
                self._report(logs.CLOCK, authority, problems.describe_clock(authority, watch), now)

    def _report(self, event: str, authority: Authority, problem: str | None, now: Now) -> None:
        key = (event, authority.name)
        logged_at = self._logged_at.get(key)
        fields: dict[str, object] = {"authority": authority.name}
        if event == logs.CLOCK:
            fields |= {"offset_ms": authority.ahead_ms, "limit_ms": self.watch.offset_limit_ms}
        else:
            fields["state"] = authority.state.value
        if problem is None:
            if self._logged_at.pop(key, None) is not None:
                self._log.info(event, **fields)
        elif logged_at is None or now.boot - logged_at >= REPEAT_MS * NS_PER_MS:
            self._logged_at[key] = now.boot
            self._log.warning(event, **fields, problem=problem)

    def is_peer_blameless(self, peer: str, findings: Sequence[str]) -> bool:
        """Return whether an authority or a clock explains all that was wrong with a reply."""
        watch = self.watch
        if watch.latest is None or peer not in watch.latest.by_peer or watch.is_peer_behind(peer):
            return False
        explained = {*_WRONG_DATE, "empty"}
        if (
            sum(one.state is AuthorityState.UP for one in watch.authorities)
            < watch.latest.threshold
        ):
            explained.add(Reason.NONCE_MISSING.code)
        return explained.issuperset(findings)

    def state(self) -> Mapping[str, object]:
        """Return the fields `authorities` and `clock` of /v1/state."""
        watch, closest = self.watch, self.watch.closest
        return {
            "authorities": {one.name: describe_authority(one) for one in watch.authorities},
            "clock": {
                "offset_ms": None if closest is None else closest.ahead_ms,
                "limit_ms": watch.offset_limit_ms,
                "wrong": problems.is_own_clock_wrong(watch),
            },
        }

    @property
    def problems(self) -> list[str]:
        """All silent authorities and wrong clocks, each with what to do."""
        return problems.list_problems(self.watch)


def describe_authority(authority: Authority) -> dict[str, object]:
    """Return the state of an authority for JSON; `last_beat` is by its own clock."""
    beat = authority.beat
    return {
        "state": authority.state.value,
        "beat_seq": None if beat is None else beat.seq,
        "last_beat": None if beat is None else beat.body.issued_at,
        "clock_offset_ms": authority.ahead_ms,
    }
