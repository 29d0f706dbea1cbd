"""The list of what expires, and the times at which a process warns.

`epochgate status`, `epochgate check`, `/v1/state`, logs, metrics and alerts all read these entries.
No decision of the gate depends on them.

Rules:

* Warnings are due 30 days, 7 days and 1 day before the end, and from then on every hour.
* No warning is due before three quarters of the lifetime have passed. Otherwise a certificate that
  is replaced every day would always be reported.
* A key is not required if nothing is known to use it and enough other keys of its role last longer.
  Such a key leaves the list when it expires, so that a finished rotation leaves no alert behind.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import Enum
from typing import Literal

from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role, Trust

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
NOTICES_MS = (30 * DAY_MS, 7 * DAY_MS, DAY_MS)
_LAST_DATE_MS = 253_402_300_799_000  # the end of the year 9999

_ALL_DENIED = "Sidecars deny all requests."
_KEY_EFFECTS = {
    Role.ROOT: "The key cannot sign the next trust document.",
    Role.EPOCH: "The key cannot sign epochs, and new sidecars may refuse an epoch that it signed.",
    Role.BEAT: "The authority with this key stops. Without beats, sidecars deny all requests.",
    Role.HALT: "The key cannot sign a halt.",
    Role.RESUME: "The key cannot end a halt.",
    Role.LOG: "The key cannot sign the governance log.",
    Role.WITNESS: "Cosignatures of this witness no longer count.",
}
_PUBLISH = "then sign and publish the draft"


class Kind(Enum):
    """What expires; the value is the label in metrics."""

    EPOCH = "epoch"
    TRUST = "trust"
    KEY = "key"
    SERVER_CERTIFICATE = "server_certificate"
    CLIENT_CERTIFICATE = "client_certificate"
    CA_CERTIFICATE = "ca_certificate"


@dataclass(frozen=True, slots=True)
class Expiry:
    """One thing that expires. Times are in milliseconds since 1970.

    Attributes:
        kind: What it is.
        name: Its name in a sentence, such as `epoch 7`. It contains no address and no path.
        not_before: The start of its lifetime.
        not_after: The first time at which it is no longer valid.
        effect: What happens after it has expired.
        advice: What to do.
        required: False for a key that other keys can replace.
    """

    kind: Kind
    name: str
    not_before: int
    not_after: int
    effect: str
    advice: str
    required: bool = True

    @property
    def warn_at(self) -> int:
        """The time of the first warning."""
        quarter = max(0, self.not_after - self.not_before) // 4
        return self.not_after - min(NOTICES_MS[0], quarter)

    def status(self, now: int) -> Literal["ok", "expiring", "expired"]:
        """Return `expiring` from the first warning on, and `expired` from the end on."""
        if now >= self.not_after:
            return "expired"
        return "expiring" if now >= self.warn_at else "ok"

    def latest_warning(self, now: int) -> int | None:
        """Return the time at which the latest warning was due, or None before the first one."""
        if now < self.warn_at:
            return None
        left = self.not_after - now
        if left <= NOTICES_MS[-1]:
            notice = -(-left // HOUR_MS) * HOUR_MS
        else:
            notice = min(notice for notice in NOTICES_MS if notice >= left)
        return max(self.warn_at, self.not_after - notice)

    def summary(self, now: int) -> str:
        """Return a text such as `epoch 7 expires in 30 days`."""
        verb = "expires" if now < self.not_after else "expired"
        return f"{self.name} {verb} {format_left(self.not_after - now)}"


def of_epoch(epoch: Epoch) -> Expiry:
    """Return the entry of an epoch."""
    return Expiry(
        Kind.EPOCH,
        f"epoch {epoch.seq}",
        epoch.predicate.not_before,
        epoch.predicate.not_after,
        _ALL_DENIED,
        "Run `epochgate epoch renew`.",
    )


def of_domain(
    trust: Trust, epoch: Epoch | None, now: int, beat_keys: Collection[str] = ()
) -> list[Expiry]:
    """Return the entries of a trust document, its keys and an epoch, the earliest first.

    Args:
        trust: The trust document in force.
        epoch: The current epoch, or None if none is known.
        now: Wall clock.
        beat_keys: IDs of keys that authorities are known to sign with.
    """
    document = Expiry(
        Kind.TRUST,
        f"trust document {trust.version}",
        trust.body.issued_at,
        trust.body.expires,
        _ALL_DENIED,
        f"Run `epochgate trust renew`, {_PUBLISH}.",
    )
    in_use = {*beat_keys, *_needed_signers(trust, epoch)}
    keys = (entry for role in Role for entry in _of_role(trust, role, in_use))
    entries = [document, *(key for key in keys if key.required or now < key.not_after)]
    return earliest_first(entries if epoch is None else [of_epoch(epoch), *entries])


def _needed_signers(trust: Trust, epoch: Epoch | None) -> list[str]:
    """Return the keys that a new sidecar needs to verify the epoch. The signed floor needs none."""
    floor = trust.body.floors.epoch
    if epoch is None or epoch.sealed is None or (floor and floor.sha256 == epoch.sha256):
        return []
    return [key for key, _ in epoch.sealed.signatures]


def _of_role(trust: Trust, role: Role, in_use: Collection[str]) -> Iterator[Expiry]:
    ends = {key: trust.body.keys[key].not_after for key in trust.keys[role]}
    for key, end in ends.items():
        if end is None:
            continue
        longer = sum(other is None or other > end for other in ends.values())
        has_successors = longer >= trust.role_keys(role).threshold
        if not has_successors:
            advice = (
                "Extend the keys with `epochgate trust renew --keys 365d`, or add new ones with "
                f"`epochgate trust rotate`; {_PUBLISH}."
            )
        elif role is Role.EPOCH and key in in_use:
            advice = "Run `epochgate epoch renew` with epoch keys that last longer."
        else:
            advice = f"Where this key is still in use, change to another {role.value} key."
        # A key has no start date of its own, so its lifetime counts from the trust document.
        yield Expiry(
            Kind.KEY,
            f"{role.value} key {key[:16]}",
            trust.body.issued_at,
            end,
            _KEY_EFFECTS[role],
            advice,
            required=key in in_use or not has_successors,
        )


def earliest_first(entries: Iterable[Expiry]) -> list[Expiry]:
    """Return the entries in the order in which they expire."""
    return sorted(entries, key=lambda entry: entry.not_after)


class Warnings:
    """Remembers which warnings a process has given, so that it gives each one once."""

    def __init__(self) -> None:
        self._given: dict[tuple[str, int], int] = {}

    def take_due(self, entries: Iterable[Expiry], now: int) -> list[Expiry]:
        """Return the entries to warn of now. Several missed warnings count as one."""
        due, given = [], {}
        for entry in entries:
            latest = entry.latest_warning(now)
            if latest is not None:
                given[entry.name, entry.not_after] = latest
                if self._given.get((entry.name, entry.not_after)) != latest:
                    due.append(entry)
        self._given = given
        return due


def format_left(left_ms: int) -> str:
    """Return a text such as `in 30 days` or `5 minutes ago`, rounded to the nearest unit."""
    units = (("day", DAY_MS), ("hour", HOUR_MS), ("minute", 60_000), ("second", 1000))
    name, size = next((unit for unit in units if abs(left_ms) >= 2 * unit[1]), units[-1])
    count = round(abs(left_ms) / size)
    text = f"{count} {name}{'' if count == 1 else 's'}"
    return f"in {text}" if left_ms > 0 else f"{text} ago"


def format_date(wall_ms: int) -> str:
    """Return a time as in RFC 3339. A signed time after the year 9999 is shown as its end."""
    since = timedelta(milliseconds=min(wall_ms, _LAST_DATE_MS))
    return (datetime(1970, 1, 1, tzinfo=UTC) + since).isoformat(timespec="seconds")
