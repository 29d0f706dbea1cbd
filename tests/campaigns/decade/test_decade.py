"""A shorter run than that of `make decade`, in which each kind of key is rotated once."""

import pytest

from sidecar.core.objects import compaction
from tests.campaigns.decade.run import run

pytestmark = pytest.mark.slow


def test_the_gates_serve_after_each_routine_and_orders_do_not_pile_up(monkeypatch):
    monkeypatch.setattr(compaction, "DUE_AT", 16)
    result = run(days=600, drills_a_day=2)
    assert (result.drills, len(result.halts_ms)) == (1200, 86)
    assert result.peaks["orders on a peer"][0] <= 2 * 16 + 8
    assert result.peaks["halts in the compaction"][0] > 64
