"""JSON that a browser reads without loss, and the parameters of a query."""

import json

import pytest
from aiohttp.test_utils import make_mocked_request

from sidecar.console.server.answers import ApiError, encode, integer_parameter


@pytest.mark.parametrize("number", [2**53, -(2**53), 2**64])
def test_an_integer_that_javascript_would_round_becomes_a_string(number):
    encoded = encode({"a": [{"b": (number,)}], "safe": 2**53 - 1, "raw": b"\xff", "yes": True})
    wanted = {"a": [{"b": [str(number)]}], "safe": 2**53 - 1, "raw": "/w==", "yes": True}
    assert json.loads(encoded) == wanted


@pytest.mark.parametrize("text", ["-1", "1.0", "1e3", "%D9%A1", "1%0A", str(2**64), "1&n=1", "%00"])
def test_anything_but_a_whole_number_in_range_is_refused(text):
    with pytest.raises(ApiError, match="The parameter n must"):
        integer_parameter(make_mocked_request("GET", f"/?n={text}"), "n")


def test_valid_and_missing_parameters_are_returned():
    request = make_mocked_request("GET", "/?n=0")
    assert (integer_parameter(request, "n"), integer_parameter(request, "m")) == (0, None)
