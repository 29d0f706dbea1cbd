"""A short run of the scenario with few sidecars. `make chaos` has the long one."""

import pytest

from tests.campaigns.chaos.stolen_pod import scenario
from tests.campaigns.chaos.stolen_pod.thief import ATTACKS

pytestmark = [pytest.mark.redis, pytest.mark.slow, pytest.mark.short_lease]


def test_a_stolen_pod_harms_no_other(tmp_path):
    # With these two attacks, each command takes ten seconds or more to read the fleet.
    attacks = tuple(name for name in ATTACKS if name not in ("invent_names", "forge_reports"))
    options = scenario.Options(seed=1, sidecars=3, seconds=4, attacks=attacks)
    result = scenario.play(tmp_path, options, lambda _: None)
    assert result.wrong == [], f"folder: {tmp_path}"
    figures = result.figures
    assert figures["MiB written"] > 3 * 200
    assert min(figures["instances invented"], figures["commands refused"], figures["permits"]) > 20
