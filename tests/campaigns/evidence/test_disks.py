"""A disk that is full for a while, under a real sidecar with clients."""

import pytest

from tests.campaigns.evidence import disks
from tests.campaigns.evidence.report import Part

pytestmark = [pytest.mark.slow, pytest.mark.redis, pytest.mark.short_lease]


@pytest.mark.parametrize("scene", ["full 1", "full 2", "full restarted"])
def test_a_sidecar_serves_again_by_itself_once_its_full_disk_has_room(scene: str) -> None:
    part = Part()
    lines = disks.run(part, lambda _: None, [scene])
    if part.skipped:
        pytest.skip(part.skipped[0])
    assert [line.count for line in lines] == [1]
    assert not part.wrong
