import pytest

from sidecar.core.demands import Demand
from sidecar.explain import requirement_results
from sidecar.explain.requirements import BY_ID
from tests.support.paths import ROOT


@pytest.mark.parametrize(
    ("demand", "item"),
    [(Demand.DIGESTS, "3.4"), (Demand.ACKNOWLEDGED_REPORTS, "4.2"), (Demand.REGIONS, "2.6")],
)
def test_a_requirement_is_demanded_only_with_the_check_that_it_rests_on(demand, item):
    others = set(Demand) - {demand}
    assert item in requirement_results.not_demanded(others, "", is_observed=False)
    assert item not in requirement_results.not_demanded({demand}, "", is_observed=False)


def test_each_shipped_profile_demands_the_context_that_names_it():
    contexts = {item for item in BY_ID if item.startswith("10.")}
    for folder in (ROOT / "policies" / "profiles").iterdir():
        left_out = requirement_results.not_demanded(set(Demand), folder.name, is_observed=False)
        (demanded,) = contexts - left_out.keys()
        assert f"the profile {folder.name}" in BY_ID[demanded].mechanism


@pytest.mark.parametrize("raw", [b"", b"\xff", b'{"summary": "17 held", "items": []}', b"[" * 9999])
def test_other_files_are_refused_with_the_command_that_writes_the_right_one(raw):
    with pytest.raises(ValueError, match="epochgate conformance --config FILE -o json"):
        requirement_results.parse(raw)
