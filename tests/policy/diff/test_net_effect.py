"""The effect of a change on the whole policy or route table."""

import itertools
import random

import pytest

from sidecar.core import canonical
from sidecar.core.rules import policy
from sidecar.policy.diff import net_effect
from sidecar.policy.diff.net_effect import policy_changes, route_changes
from tests.support.builders import routes_bytes


def rule(name, action, *paths, **more):
    plain = {"methods": [], "headers": [], "in_flight": "cut"}
    return {"name": name, "action": action, "paths": list(paths), **plain, **more}


def bundle(rules):
    return canonical.encode({"_type": policy.TYPE, "name": "chat", "rules": list(rules)})


def worst(changes):
    effects = {one.effect.value for one in changes}
    return next((one for one in ("loosens", "either") if one in effects), "no")


ALL, ADMIN = rule("all", "permit", "/**"), rule("admin", "deny", "/admin/**")
A, B = rule("a", "permit", "/a"), rule("b", "permit", "/b")
DRAINING = {**A, "name": "c", "in_flight": {"drain_ms": 5000}}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ([ALL], [A, B], "no"),
        ([A], [{**A, "name": "renamed"}], "no"),
        ([A, B], [rule("both", "permit", "/a", "/b")], "no"),
        ([ADMIN, ALL], [A], "no"),
        ([ADMIN, ALL], [rule("more", "deny", "/admin/**", "/b"), ALL], "no"),
        ([A], [ADMIN, A, rule("hidden", "permit", "/admin/x")], "no"),
        ([A], [B], "loosens"),
        ([A], [{**A, "paths": ["/b"]}], "loosens"),
        ([A], [DRAINING], "loosens"),
        ([ADMIN, ALL], [ALL], "loosens"),
        ([ADMIN, ALL], [rule("x", "permit", "/admin/x"), ADMIN, ALL], "loosens"),
        ([ADMIN, ALL], [ALL, {**ADMIN, "name": "late"}], "loosens"),
        ([{**A, "methods": ["GET"]}], [{**A, "name": "any"}], "loosens"),
    ],
)
def test_a_policy_is_looser_only_if_a_request_gains(old, new, expected):
    assert worst(policy_changes(bundle(old), bundle(new))) == expected


def test_a_policy_under_which_any_request_gains_is_never_called_harmless():
    chance = random.Random(1)
    patterns = ["/**", "/a/**", "/a/x", "/a/y", "/*/x", "/b/x"]
    requests = list(itertools.product(("GET", "POST"), ("/a/x", "/a/y", "/a/z", "/b/x", "/c/z")))

    def some_rules():
        return [
            rule(name, chance.choice(("permit", "deny")),
                 *chance.sample(patterns, chance.randint(1, 2)),
                 methods=chance.choice(([], [], ["GET"], ["POST"])))
            for name in chance.sample("pqrs", chance.randint(1, 3))
        ]  # fmt: skip

    def matches(pattern, path):
        pairs = zip(pattern.split("/"), path.split("/"), strict=False)
        return all(one in ("*", "**", other) for one, other in pairs)

    def permits(rules, method, path):
        return next(
            (
                one["action"] == "permit"
                for one in rules
                if method in (one["methods"] or [method])
                and any(matches(pattern, path) for pattern in one["paths"])
            ),
            False,
        )

    for _ in range(600):
        old, new = some_rules(), some_rules()
        if any(permits(new, *one) and not permits(old, *one) for one in requests):
            assert worst(policy_changes(bundle(old), bundle(new))) != "no", (old, new)


def test_beyond_the_limit_of_work_a_step_that_loosens_still_counts(monkeypatch):
    monkeypatch.setattr(net_effect, "PAIRS_MAX", 0)
    assert worst(policy_changes(bundle([ALL]), bundle([A]))) == "loosens"


def test_a_new_rule_is_shown_with_the_time_for_which_it_drains():
    (added,) = policy_changes(bundle([]), bundle([DRAINING]))
    assert added.after == "permit /a, in flight: drain 5000 ms"


API = {"name": "api", "paths": ["/v1/**"], "upstream": "model"}
OPS = {**API, "name": "ops", "paths": ["/ops/**"]}
REST = {**API, "name": "rest", "paths": ["/**"]}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ([API, OPS], [API], "no"),
        ([API, REST], [API], "no"),
        ([API], [{**API, "paths": ["/v1/chat"]}], "no"),
        ([API], [API, OPS], "loosens"),
        ([API, REST], [REST], "either"),  # a halt of the route would no longer stop its requests
        ([REST], [API, REST], "either"),
    ],
)
def test_routes_are_judged_by_the_paths_that_they_open_or_hand_over(old, new, expected):
    assert worst(route_changes(routes_bytes(routes=old), routes_bytes(routes=new))) == expected


def test_no_line_contradicts_a_rule_that_permits_everything():
    old = bundle([rule("chat", "permit", "/v1/chat"), rule("admin", "deny", "/admin")])
    changes = policy_changes(old, bundle([rule("all", "permit", "/**")]))
    effects = {one.where: one.effect.value for one in changes}
    assert effects == {"rule chat": "none", "rule admin": "loosens", "rule all": "loosens"}
