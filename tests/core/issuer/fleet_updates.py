"""Give reports to a fleet without a reader."""

from collections.abc import Iterable, Sequence

from sidecar.core.instant import Now
from sidecar.core.issuer.fleet import Fleet, Offer


def update(fleet: Fleet, answers: Iterable[Sequence[bytes]], now: Now) -> None:
    """Add the reports in the hashes of all peers, one reply for each."""
    offers = [list(map(Offer, raws)) for raws in answers]
    fleet.take(offers, now, len(offers))
