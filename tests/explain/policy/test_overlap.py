"""Find patterns that match a common path, and patterns that cover others."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.rules.path_patterns import PathIndex, problem
from sidecar.core.rules.policy_body import RuleBody
from sidecar.explain.policy.overlap import OverlapIndex, can_overlap, covers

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


methods = st.sampled_from([(), ("GET",), ("PUT",), ("GET", "PUT")])
rules = st.builds(lambda one, two, some: rule(one, two, methods=some), patterns, patterns, methods)


@given(st.lists(rules, max_size=4), rules)
def test_the_index_finds_the_same_last_rule_as_comparing_each(listed, one) -> None:
    found = [at for at, other in enumerate(listed) if can_overlap(other, one)]
    assert OverlapIndex(enumerate(listed)).last_position(one) == max(found, default=-1)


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
