import pytest
from msgspec.structs import replace

from sidecar.core import demands
from sidecar.core.demands import Demand
from tests.support import builders

PLAIN = builders.epoch_predicate(builders.make_trust())


def test_an_epoch_demands_nothing_by_default():
    assert demands.of_epoch(PLAIN) == ()


@pytest.mark.parametrize(
    ("part", "change", "demand"),
    [
        ("runtime", {"code_sha256": ("0" * 64,)}, Demand.DIGESTS),
        ("runtime", {"model_digests": {"chat": "0" * 64}}, Demand.DIGESTS),
        ("telemetry", {"max_unacked_ms": 1}, Demand.ACKNOWLEDGED_REPORTS),
        ("scope", {"regions": ("eu",)}, Demand.REGIONS),
    ],
)
def test_each_optional_check_is_named(part, change, demand):
    predicate = replace(PLAIN, **{part: replace(getattr(PLAIN, part), **change)})
    assert demands.of_epoch(predicate) == (demand,)
