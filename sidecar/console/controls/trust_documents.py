"""Finds what recent trust documents have loosened, and no later one has restored."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from sidecar.console.controls.statements import SPAN_MS, Statement, cannot_tell
from sidecar.core.objects.trust import Trust
from sidecar.policy.diff.trust_review import TrustReview, review_trust, still_loosened

# A rotation adds keys and drops the floors of revoked ones, and a renewal chooses a lifetime.
_USUAL = (" joins", "floors", "expires")


def loosenings(chain: Sequence[Trust], now_ms: int) -> Iterator[Statement]:
    """Yield statements about successive documents, of which the oldest comes first."""
    bodies = [one.body for one in chain]
    if bodies[0].version > 1 and now_ms - bodies[0].issued_at <= SPAN_MS:
        why = f"no peer has version {bodies[0].version - 1}"
        yield cannot_tell(f"trust document {bodies[0].version} is looser", why)
    for old, new in pairwise(bodies):
        if now_ms - new.issued_at > SPAN_MS:
            continue
        review, name = review_trust(old, new), f"Trust document {new.version}"
        usual = tuple(one for one in review.changes if one.name.endswith(_USUAL))
        others = tuple(one for one in review.changes if one not in usual)
        for clause in still_loosened(TrustReview(others), old, bodies[-1]):
            yield Statement("weaker", f"{name} {clause}.")
        for clause in still_loosened(TrustReview(usual), old, bodies[-1]):
            yield Statement("permits", f"{name} {clause}.")
        remaining = review_trust(old, bodies[-1]).doubts if review.doubts else ()
        yield from (
            cannot_tell(f"{name.lower()} is looser", why)
            for why in review.doubts
            if why in remaining
        )
