"""Find patterns that match a common path, and patterns that cover others."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.rules.path_patterns import PathIndex, is_plain, problem
from sidecar.core.rules.policy_body import RuleBody
from sidecar.policy.diff import overlap
from sidecar.policy.diff.overlap import OverlapIndex, RulePairs, covers

segments = st.sampled_from(["a", "b", "*", "", "a;x"])
patterns = (
    st.tuples(st.lists(segments, min_size=1, max_size=3), st.sampled_from(["", "/**"]))
    .map(lambda made: "/" + "/".join(made[0]) + made[1])
    .filter(lambda pattern: problem(pattern) is None)
)
paths = st.lists(st.sampled_from(["a", "b", "", "a;x", "*"]), min_size=1, max_size=4).map(
    lambda parts: "/" + "/".join(parts)
)


def matches(pattern: str, path: str) -> bool:
    return bool(PathIndex([[pattern.encode()]]).candidates(path.encode()))


def rule(*paths: str, methods: tuple[str, ...] = ()) -> RuleBody:
    return RuleBody("r", "permit", methods, paths, (), "cut")


def can_overlap(one: RuleBody, two: RuleBody) -> bool:
    return RulePairs().can_overlap(one, two)


def have_common_request(one: RuleBody, two: RuleBody) -> bool:
    """Compare each pair of patterns, without an index."""
    methods = not one.methods or not two.methods or bool({*one.methods} & {*two.methods})
    return methods and any(have_common_path(a, b) for a in one.paths for b in two.paths)


def have_common_path(left: str, right: str) -> bool:
    if not (is_plain(left.encode()) and is_plain(right.encode())):
        return left == right
    for one, two in zip(left.split("/"), right.split("/"), strict=False):
        if "**" in (one, two):
            return True
        if not (one == two or (one == "*" and two) or (two == "*" and one)):
            return False
    return left.count("/") == right.count("/")


methods = st.sampled_from([(), ("GET",), ("PUT",), ("GET", "PUT")])
rules = st.builds(lambda one, two, some: rule(one, two, methods=some), patterns, patterns, methods)


@given(st.lists(rules, max_size=4), rules)
def test_the_index_finds_the_same_last_rule_as_comparing_each(listed, one) -> None:
    found = [at for at, other in enumerate(listed) if have_common_request(other, one)]
    assert OverlapIndex(enumerate(listed)).last_position(one) == max(found, default=-1)


@given(st.lists(rules, max_size=4), rules, st.integers(0, 6))
def test_an_index_without_steps_left_misses_no_overlap(listed, one, steps_left) -> None:
    exact, tired = OverlapIndex(enumerate(listed)), OverlapIndex(enumerate(listed))
    tired.steps = overlap.STEPS_MAX - steps_left
    assert tired.last_position(one) >= exact.last_position(one)


@given(patterns, patterns, paths)
def test_patterns_that_match_a_common_path_overlap(one: str, two: str, path: str) -> None:
    if matches(one, path) and matches(two, path):
        assert can_overlap(rule(one), rule(two))


@given(patterns, patterns, paths)
def test_a_pattern_that_covers_another_matches_all_of_it(one: str, two: str, path: str) -> None:
    if covers([one], [two]) and matches(two, path):
        assert matches(one, path)


@pytest.mark.parametrize(
    ("one", "two", "found"),
    [
        ("/v1/a", "/v1/a", True), ("/v1/a", "/v1/b", False), ("/v1/*", "/v1/a", True),
        ("/v1/*", "/v1/a/b", False), ("/v1/**", "/v1/a/b", True), ("/v1/**", "/v1", False),
        ("/*/a", "/b/*", True), ("/v1/*", "/v1/", False), ("/v1/*", "/v1/a;b", False),
    ],
)  # fmt: skip
def test_examples_of_overlapping_patterns(one: str, two: str, found: bool) -> None:  # noqa: FBT001
    assert can_overlap(rule(one), rule(two)) is can_overlap(rule(two), rule(one)) is found


@pytest.mark.parametrize(
    ("wide", "narrow", "found"),
    [
        (["/v1/**"], ["/v1/a", "/v1/*/b"], True), (["/v1/*"], ["/v1/**"], False),
        (["/v1/*"], ["/v1/a"], True), (["/v1/a"], ["/v1/*"], False), (["/a"], ["/a", "/b"], False),
        (["/v1/**"], ["/v1/a;b"], False), (["/v1/*"], ["/v1/"], False),
        (["/v1/**"], ["/v1"], False),
    ],
)  # fmt: skip
def test_examples_of_covering_patterns(wide: list[str], narrow: list[str], found: bool) -> None:  # noqa: FBT001
    assert covers(wide, narrow) is found


def test_rules_for_different_methods_do_not_overlap() -> None:
    post, get, anything = (rule("/a", methods=said) for said in (("POST",), ("GET",), ()))
    assert not can_overlap(post, get)
    assert can_overlap(post, anything)
