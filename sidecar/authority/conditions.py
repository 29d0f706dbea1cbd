"""Log the conditions of an authority: the level of each, what to do, and how often it is repeated.

An outage is often looked into long after it began, so a problem is logged again while it lasts.
"""

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Literal

from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.issuer.events import Condition, Tell
from sidecar.runtime.host.clock import Clock

Level = Literal["info", "warning", "error"]

PERIOD_S = 1.0
ERROR_REPEAT_MS = 10_000
WARNING_REPEAT_MS = 60_000

_NEWS = frozenset(
    {
        Condition.EPOCH_ADOPTED,
        Condition.TRUST_ADOPTED,
        Condition.KEY_ADOPTED,
        Condition.HALTS_CHANGED,
    }
)
# The authority signs no beats, or sidecars may be unable to use them.
_ERRORS = frozenset(
    {
        Condition.EPOCH_CONFLICT,
        Condition.TRUST_CONFLICT,
        Condition.TOO_FEW_PEERS,
        Condition.STREAM_FULL,
        Condition.STORE_FAILED,
        Condition.SIGN_FAILED,
        Condition.KEY_RETIRED,
        Condition.KEY_EXPIRED,
        Condition.GOVERNANCE_UNWRITTEN,
        Condition.GOVERNANCE_LOST,
        Condition.STANDBY,
        Condition.STREAM_FORKED,
        Condition.UNCOMMITTED,
        Condition.CLOCK_OFF,
    }
)
# A new fleet has no epoch yet, and a single slow beat does no harm.
_ERRORS_IF_LASTING = frozenset({Condition.NO_EPOCH, Condition.OVERDUE})

_PEERS = "`epochgate check --only peers` and the log lines with the event `peer` name each problem"
_SHARED = (
    "give each authority its own keys, or stop one of them; see: epochgate explain shared-beat-key"
)
_ADVICE = {
    Condition.NO_EPOCH: "sign an epoch with `epochgate epoch issue`",
    Condition.EPOCH_DENIED: "if the fleet was set up again with new keys, stop the authorities of "
    "the old setup and empty the peers, or choose another domain",
    Condition.EPOCH_CONFLICT: "find out who signed both epochs; beats go on when a later epoch "
    "follows the intended one; see: epochgate explain EG803",
    Condition.TRUST_CONFLICT: "find out who signed both documents, put the intended one into "
    "spec.trust.file and on all peers, and restart the authority",
    Condition.HALTED: "`epochgate halts` lists the halts, and `epochgate clear` ends one",
    Condition.TOO_FEW_PEERS: _PEERS,
    Condition.UNCOMMITTED: _PEERS,
    Condition.REPORTS_UNREAD: _PEERS,
    Condition.FLEET_FULL: "`fleet.left_out` in /v1/state names them. If you don't run so many pods "
    "of that service, one of them invents instances: replace its pods and its password. Otherwise "
    "split the fleet into several domains",
    Condition.PEER_JUNK: "somebody with the password of a sidecar writes them; `CLIENT LIST` on "
    "the peer shows who is connected. Give each service its own account with `epochgate peers "
    "accounts`",
    Condition.HEADS_LARGE: "checkpoints of pods that have gone stay there until the peer is full. "
    "Give each service its own account with `epochgate peers accounts`; then checkpoints expire",
    Condition.ACCOUNT_OLD: "new instances may be found late, and the peer can fill up. Write the "
    "current users.acl with `epochgate peers accounts`, and load it on each peer",
    Condition.STANDBY: _SHARED,
    Condition.KEY_SHARED: _SHARED,
    Condition.STREAM_AHEAD: "nothing has to be done after a restore or a takeover; otherwise find "
    "out who else has the beat key",
    Condition.STREAM_FORKED: "stop the other process with this beat key, or revoke the key if you "
    "run none; see: epochgate explain fleet-quarantined",
    Condition.STREAM_FULL: "somebody else has signed with the beat key; revoke it with `epochgate "
    "trust revoke`, and put a new one into the file spec.keys.beat",
    Condition.NUMBERS_LOW: "publish the next trust document, for example with `epochgate trust "
    "renew`; it raises the limit",
    Condition.CLOCK_OFF: "synchronise the clock of this machine with NTP; `epochgate check --only "
    "clocks` compares all clocks",
    Condition.STORE_FAILED: "check the free space and the permissions of spec.state.dir",
    Condition.SIGN_FAILED: "check the key in spec.keys.beat, and restart the authority",
    Condition.OVERDUE: "check the CPU of the authority, the disk of spec.state.dir, and the "
    "latency of the peers",
    Condition.KEY_RETIRED: "put a key that the trust document lists into the file spec.keys.beat",
    Condition.KEY_EXPIRED: "extend the key with `epochgate trust renew --keys 30d`, or rotate it",
    Condition.GOVERNANCE_RETIRED: "put a key that the trust document lists into the file "
    "spec.keys.log",
    Condition.INSTANCES_UNWRITTEN: "beats go on, but nobody can prove that the audit logs of this "
    "time are complete; check the free space and the permissions of spec.state.dir. Old files in "
    "its folder `instances` can be removed after `epochgate governance export`",
    Condition.INSTANCES_SURPLUS: "`epochgate governance instances` names them; look for pods that "
    "restart with new keys, and change the password of their account if you know none",
}


def level(event: Tell) -> Level:
    """Return `error` if beats stop or may be of no use, and `warning` for other problems."""
    if event.over or event.condition in _NEWS:
        return "info"
    return "error" if event.condition in _ERRORS else "warning"


def log_fields(event: Tell) -> dict[str, object]:
    """Return the fields of the log line, with `advice` if the detail does not say what to do."""
    fields: dict[str, object] = {
        "fact": event.condition.value,
        "detail": event.detail,
        "over": event.over,
    }
    if not event.over and event.condition in _ADVICE:
        fields["advice"] = _ADVICE[event.condition]
    return fields


@dataclass(slots=True)
class _Problem:
    event: Tell
    began: BootNs
    logged: BootNs


class ConditionLog:
    """Logs each change of a condition, and repeats the problems that last.

    Args:
        write: Writes a line with a level and fields.
        clock: Both clocks.
    """

    def __init__(self, write: Callable[[Level, dict[str, object]], None], clock: Clock) -> None:
        self._write, self._clock = write, clock
        self._problems: dict[Condition, _Problem] = {}

    def on_event(self, event: object) -> None:
        """Log an event of the issuer if it is about a condition."""
        if not isinstance(event, Tell):
            return
        self._write(level(event), log_fields(event))
        now, before = self._clock().boot, self._problems.pop(event.condition, None)
        if level(event) != "info":
            began = now if before is None else before.began
            self._problems[event.condition] = _Problem(event, began, now)

    async def run(self) -> None:
        """Repeat problems until cancelled."""
        while True:
            await asyncio.sleep(PERIOD_S)
            self.repeat()

    def repeat(self) -> None:
        """Log the problems again that are due, with the seconds since they began."""
        now = self._clock().boot
        for problem, problem_level in self._due(now):
            problem.logged = now
            seconds = (now - problem.began) // NS_PER_MS // 1000
            self._write(problem_level, {**log_fields(problem.event), "for_seconds": seconds})

    def _due(self, now: BootNs) -> Iterator[tuple[_Problem, Level]]:
        for condition, problem in self._problems.items():
            is_error = condition in _ERRORS | _ERRORS_IF_LASTING
            repeat_ms = ERROR_REPEAT_MS if is_error else WARNING_REPEAT_MS
            if now - problem.logged >= repeat_ms * NS_PER_MS:
                yield problem, "error" if is_error else "warning"
