"""List the differences between two route tables."""

import pytest

from sidecar.policy.diff.route_differences import compare_routes
from tests.support.builders import ROUTES, routes_bytes

API = {"name": "api", "paths": ["/v1/**"], "upstream": "model"}
OPS = {"name": "ops", "paths": ["/ops/**"], "upstream": "model"}


def listed(old, new):
    return [(c.where, c.what, c.before, c.after, c.effect.value) for c in compare_routes(old, new)]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        ({"name": "other"}, [("name", "changed", "model", "other", "none")]),
        ({"routes": [API, OPS]}, [("route ops", "added", "", "/ops/** to model", "either")]),
        ({"exempt": ()}, [("exempt target", "removed", "/health to model", "", "tightens")]),
        ({"exempt": ("/health", "/m")}, [("exempt target", "added", "", "/m to model", "loosens")]),
        ({"port": 1},
         [("upstream model", "changed", "127.0.0.1 port 9000", "127.0.0.1 port 1", "either")]),
        ({"attributes": {"tenant": "x-t"}},
         [("header of the tenant", "added", "", "x-t", "either")]),
        ({"attributes": {}}, [("bytes", "changed", "", "", "either")]),
    ],
)  # fmt: skip
def test_each_difference_is_listed_with_its_effect(changes, expected):
    assert listed(ROUTES, routes_bytes(**changes)) == expected


def test_another_order_of_routes_is_a_difference():
    old, new = routes_bytes(routes=[API, OPS]), routes_bytes(routes=[OPS, API])
    assert listed(old, new) == [("order", "moved", "api, ops", "ops, api", "either")]


def test_the_models_of_a_route_are_listed_beside_other_differences():
    one, two = {"name": "a"}, {"aliases": ["c"], "name": "b", "uses": ["a"]}
    old = routes_bytes(routes=[{**API, "models": [one]}])
    assert listed(old, routes_bytes(routes=[{**API, "models": [one, two]}], name="other")) == [
        ("route api: models", "changed", "", "b (aliases c) (uses a)", "either"),
        ("name", "changed", "model", "other", "none"),
    ]
    assert listed(old, routes_bytes(routes=[{**API, "only_model": one}])) == [
        ("route api: models", "removed", "a", "", "either"),
        ("route api: only_model", "added", "", "a", "either"),
    ]
