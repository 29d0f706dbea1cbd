"""Commands over policies do about ten times the work for ten times the rules.

The tests count calls of functions, which do not depend on the load of the machine.
"""

import cProfile
import gc
import itertools

import pytest
from msgspec.structs import replace

from sidecar import terminal
from sidecar.cli.main import main
from sidecar.core.rules.path_patterns import PathIndex
from sidecar.core.rules.policy_body import TYPE, PolicyBody, RuleBody
from sidecar.policy.diff import differences, overlap
from sidecar.policy.diff.effect import Effect
from sidecar.policy.formatter.formatter import format_manifest
from sidecar.policy.manifests.schema import schema
from sidecar.runtime.config.as_written import yaml_limits
from tests.cli.written import ROUTES
from tests.support.paths import ROOT
from tests.system.limits import policies

pytestmark = pytest.mark.campaign

RULES, GROWTH_MAX = 20, 12


def calls(work, *arguments):
    profile = cProfile.Profile()
    gc.disable()  # a collection would run the finalizers of earlier tests
    try:
        profile.runcall(work, *arguments)
    finally:
        gc.enable()
    return sum(entry.callcount for entry in profile.getstats())


def body(rules):
    return PolicyBody(type=TYPE, name="p", rules=tuple(rules))


def numbered(count):
    return [RuleBody(f"r{n}", "permit", (), (f"/{n}/**",), (), "cut") for n in range(count)]


def as_one(rules):
    return [replace(rules[0], paths=tuple(rule.paths[0] for rule in rules))]


@pytest.mark.parametrize(
    "change",
    [
        lambda old: (old, [replace(old[0], methods=("GET",)), *old[1:]]),
        lambda old: (old, [replace(rule, methods=("GET",)) for rule in old]),
        lambda old: (old, [replace(rule, name=f"{rule.name}x") for rule in old]),
        lambda old: (old, [*old[1:], old[0]]),
        lambda old: (as_one(old), as_one(old[1:])),
    ],
    ids=["one changed", "all changed", "all renamed", "one moved", "one of many paths removed"],
)
def test_comparing_policies_grows_like_their_rules(change):
    small, large = (
        calls(differences.compare, *map(body, change(numbered(count))))
        for count in (RULES, 10 * RULES)
    )
    assert large < GROWTH_MAX * small


def test_too_many_swapped_rules_are_one_change_with_either_effect(monkeypatch):
    old, new = body(numbered(5)), body(reversed(numbered(5)))
    monkeypatch.setattr(differences, "SWAPPED_PAIRS_MAX", 10)
    assert [change.effect for change in differences.compare(old, new)] == [Effect.NONE]
    monkeypatch.setattr(differences, "SWAPPED_PAIRS_MAX", 9)
    assert [change.effect for change in differences.compare(old, new)] == [Effect.EITHER]


def rule(name, action, *paths):
    return RuleBody(name, action, (), paths, (), "cut")


def crossing(count):
    """Return policies in which each new deny rule has to be compared with each permit rule."""
    permits = [rule(f"p{n}", "permit", f"/{n}/*/a") for n in range(count)]
    return permits, [*(rule(f"d{n}", "deny", f"/*/{n}/b") for n in range(count)), *permits]


def test_crossing_wildcards_are_compared_exactly_within_the_limit():
    assert {one.effect for one in differences.compare(*map(body, crossing(50)))} == {Effect.NONE}


def test_crossing_wildcards_beyond_the_limit_count_as_overlapping(monkeypatch):
    monkeypatch.setattr(overlap, "STEPS_MAX", 1000)
    small, large = (
        calls(differences.compare, *map(body, crossing(count))) for count in (RULES, 10 * RULES)
    )
    assert large < GROWTH_MAX * small
    assert differences.compare(*map(body, crossing(50)))[-1].effect is Effect.TIGHTENS


def test_moving_a_rule_with_many_paths_past_many_rules_grows_like_both():
    def moved(count):
        wide, others = rule("d", "deny", *(f"/d/{n}" for n in range(4 * count))), numbered(count)
        return body([wide, *others]), body([*others, wide])

    small, large = (calls(differences.compare, *moved(count)) for count in (RULES, 10 * RULES))
    assert large < GROWTH_MAX * small


def test_swapped_rules_with_too_many_paths_are_one_change_with_either_effect(monkeypatch):
    rules = crossing(5)[1]
    old, new = body(rules), body(reversed(rules))
    assert [change.effect for change in differences.compare(old, new)] == [Effect.NONE]
    monkeypatch.setattr(overlap, "STEPS_MAX", 50)
    assert [change.effect for change in differences.compare(old, new)] == [Effect.EITHER]


def test_paths_that_each_match_many_wildcards_are_not_all_compared():
    def paths(count):
        mixed = itertools.islice(itertools.product("a*", repeat=9), count)
        wide = [f"/{'/'.join(segments)}/*" for segments in mixed]
        return wide, [f"{'/a' * 9}/{n}" for n in range(count)]

    assert overlap.covers(*paths(RULES))
    assert not overlap.covers(*paths(500))


def test_an_index_of_paths_that_all_wildcards_match_grows_like_its_patterns():
    def index(count):
        return PathIndex([[b"/**"]] * count + [[b"/%04d" % n] for n in range(count)])

    assert index(10 * RULES).steps < GROWTH_MAX * index(RULES).steps
    for number in (0, RULES - 1):
        assert index(RULES).candidates(b"/%04d" % number) == (*range(RULES), RULES + number)


def test_measuring_coverage_grows_like_the_rules_and_their_cases(tmp_path):
    def measure():
        with pytest.raises(SystemExit) as ended:
            main(["policy", "test", str(tmp_path / "cases.yaml"), "--coverage", "-o", "json"])
        assert ended.value.code == terminal.OK

    counted = []
    for rules in (6, 6, 60):  # the first run imports modules
        (tmp_path / "policy.yaml").write_text(policies.policy(rules))
        (tmp_path / "cases.yaml").write_text(policies.cases(rules))
        (tmp_path / "routes.yaml").write_text(ROUTES)
        counted.append(calls(measure))
    assert counted[2] < 10 * counted[1]


def test_the_diff_of_a_policy_with_a_change_in_each_rule_grows_like_its_rules(tmp_path):
    def measure():
        with pytest.raises(SystemExit) as ended:
            main(["policy", "fmt", "--diff", str(tmp_path / "policy.yaml")])
        assert ended.value.code == terminal.DIFFERENT

    counted = []
    for rules in (2, 50, 500):  # the first run imports modules
        note = " # " + "long enough for the parser in C " * 10
        (tmp_path / "policy.yaml").write_text(policies.policy(rules, note=note))
        counted.append(calls(measure))
    assert counted[2] < GROWTH_MAX * counted[1]


def test_both_parsers_lead_to_the_same_formatted_text(monkeypatch):
    """Large files are read by the parser in C."""
    text = (ROOT / "policies" / "openai.yaml").read_text()
    text = text.replace("\n    - ", "\n    - # ä - €\n      ")
    in_python = format_manifest(text, schema("GatePolicy"))
    monkeypatch.setattr(yaml_limits, "loaders", lambda _: (yaml_limits.FAST_LOADER,))
    assert format_manifest(text, schema("GatePolicy")) == in_python
