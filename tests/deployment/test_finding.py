"""A finding that is not good says what to do."""

import pytest

from sidecar.deployment.finding import Finding


@pytest.mark.parametrize("result", ["warning", "failed"])
def test_a_problem_needs_advice(result):
    assert Finding(result, "The peer is down.", "Start it.").advice
    with pytest.raises(AssertionError, match="say what to do"):
        Finding(result, "The peer is down.")
