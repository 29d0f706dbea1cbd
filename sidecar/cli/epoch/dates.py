"""Check the dates of the next epoch, and say what ends the service earlier than the epoch does.

An epoch is not shortened to the end of the trust document. That document can be renewed without a
new epoch, and all later epochs would inherit the shorter lifetime.
"""

from collections.abc import Iterator, Sequence

from sidecar.cli.fleet_status.clock_check import LAST_DATE_MS, TOLERANCE_MS, ClockReading
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.wording import format_time
from sidecar.runtime.sync.peer_failures import CeremonyError

NOTICEABLE_MS = 5_000  # a smaller difference of clocks may be the delay of a reply
SAME_END = 100  # two ends count as one if they differ by less than this part of the lifetime


def clock_problem(reading: ClockReading, trust: Trust, newest: Epoch | None) -> str | None:
    """Return why no epoch should be signed with the clock of this machine, or None."""
    if reading.is_wrong:
        return reading.text
    said = f"the clock of this machine says {format_time(reading.local)}"
    slack_ms = max(trust.body.limits.skew_max_ms, NOTICEABLE_MS)
    if newest is not None and reading.local + slack_ms < newest.predicate.issued_at:
        return (
            f"{said}, so the new epoch would be older than epoch {newest.seq}, which was issued at "
            f"{format_time(newest.predicate.issued_at)}"
        )
    if reading.local + TOLERANCE_MS < trust.body.issued_at:
        return f"{said}, but the trust document was issued at {format_time(trust.body.issued_at)}"
    if not reading.source and trust.is_expired(reading.local):
        return f"{said}, but the trust document ended at {format_time(trust.body.expires)}"
    return None


def check_end(reading: ClockReading, life_ms: int) -> None:
    """Check that an epoch with this lifetime would end in the future.

    Raises:
        CeremonyError: the epoch would already be over, or its end is no date.
    """
    end = reading.local + life_ms
    if end > LAST_DATE_MS:
        raise CeremonyError("--not-after: the epoch must end before the year 10000")
    if end <= max(reading.local, reading.fleet):
        cause = f" ({reading.text})" if -reading.ahead_ms > NOTICEABLE_MS else ""
        raise CeremonyError(
            f"the new epoch would end at {format_time(end)}, which is already over{cause}; use a "
            "longer --not-after"
        )


def date_warnings(
    reading: ClockReading, trust: Trust, life_ms: int, key_ids: Sequence[str]
) -> Iterator[str]:
    """Yield why the fleet would use the next epoch for less than its lifetime.

    Args:
        reading: The clocks.
        trust: The trust document in force.
        life_ms: The lifetime of the epoch.
        key_ids: The epoch keys that will sign.
    """
    if reading.ahead_ms > trust.body.limits.skew_max_ms + NOTICEABLE_MS:
        yield f"{reading.text}, so the epoch takes effect only in {reading.ahead_ms // 1000} s"
    end, expires = reading.local + life_ms - life_ms // SAME_END, trust.body.expires
    if trust.is_expired(reading.fleet):
        yield (
            f"the trust document expired at {format_time(expires)}; sidecars deny all requests "
            "until you renew it as well, see: epochgate trust renew --help"
        )
    elif expires < end:
        yield (
            f"the trust document expires at {format_time(expires)}, earlier than this epoch; renew "
            "it before then, see: epochgate trust renew --help"
        )
    ends = sorted((trust.body.keys[key].not_after or LAST_DATE_MS for key in key_ids), reverse=True)
    need = trust.role_keys(Role.EPOCH).threshold
    if len(ends) >= need and ends[need - 1] < min(end, expires):
        yield (
            f"the keys that sign this epoch are valid only until {format_time(ends[need - 1])}; "
            "before then, run epochgate epoch renew with newer keys"
        )
