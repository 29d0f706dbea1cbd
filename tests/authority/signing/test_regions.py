"""Count whether the peers that failed may be a region."""

import pytest

from sidecar.authority.signing import regions
from sidecar.core.objects.trust import Quorum


@pytest.mark.parametrize(
    ("n", "needed", "total", "failed", "is_region"),
    [
        (3, 2, 3, 3, False), (3, 2, 6, 1, False), (3, 2, 6, 2, True), (3, 2, 9, 2, True),
        (5, 3, 10, 2, False), (5, 3, 10, 3, True), (5, 4, 10, 2, True), (1, 1, 2, 1, True),
    ],
)  # fmt: skip
def test_failures_are_a_region_once_one_could_lack_its_quorum(n, needed, total, failed, is_region):
    results = {f"p{at}": "timeout" if at < failed else "ok" for at in range(total)}
    found = regions.find_unreached(results, Quorum(n=n, r=needed, w=needed), needed)
    assert found == (list(results)[:failed] if is_region else [])
