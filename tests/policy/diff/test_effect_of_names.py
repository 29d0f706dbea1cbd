"""The stated effect of a change also holds during halts, and for budgets of models and tools."""

import random
from functools import cache

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from sidecar.core import canonical
from sidecar.core.decision.gate import Permit, decide
from sidecar.core.objects.halt import Scope
from sidecar.core.request.source_body import ModelBody, SourceBody, SpellingBody, ToolsBody
from sidecar.core.rules import policy, routes
from sidecar.core.rules.policy_body import BudgetsBody, RuleBody
from sidecar.policy.diff import effect
from sidecar.policy.diff.differences import compare
from sidecar.policy.diff.effect import EITHER, LOOSENS, TIGHTENS
from sidecar.policy.replay.fixture import Body, Fixture
from tests.policy.diff.test_differences import ALL, CHAT, body, only, with_
from tests.support import builders

IN_BODY = ModelBody(64, sources=(SourceBody(body="model"),))
FURTHER = replace(IN_BODY, sources=(*IN_BODY.sources, SourceBody(body="more", means="further")))
CHOICES = {
    "model": (
        UNSET, "none", ModelBody(64), IN_BODY, FURTHER, replace(IN_BODY, only_listed=True),
        replace(IN_BODY, spelling=SpellingBody(ignore_case=True)),
    ),
    "tools": (UNSET, "none", ToolsBody(64)),
    "budgets": (UNSET, BudgetsBody(models=("a",)), BudgetsBody(tools=("a",))),
}  # fmt: skip
BODIES = (
    b"", b'{"model":"a"}', b'{"model":"A"}', b'{"model":"a","more":"b"}', b'[{"model":"a"}]',
    b'{"method":"tools/call","params":{"name":"b"}}', b'{"model":"a","method":1,"method":2}',
)  # fmt: skip
HALTS = ((), (Scope("model", "b"),), (Scope("tool", "b"),))
TABLE = routes.parse(builders.ROUTES)


def random_rule(rng, name):
    action = rng.choice(("permit", "permit", "deny"))
    runs = rng.choice((UNSET, "nothing", "stored-output")) if action == "permit" else UNSET
    paths = rng.choice((("/v1/a",), ("/v1/b",), ("/v1/*",)))
    return RuleBody(name, action, (), paths, (), "cut", runs=runs)


def changed(rng, old):
    if field := rng.choice((*CHOICES, "", "", "")):
        return replace(old, **{field: rng.choice(CHOICES[field])})
    rules = {rule.name: rule for rule in old.rules} | {(name := rng.choice("rst")): None}
    rules[name] = random_rule(rng, name)
    kept = rng.choice((list(rules.values()), list(old.rules)))
    return replace(old, rules=tuple(rng.choice((kept, kept, kept[1:], kept[::-1]))))


@cache
def permits(raw):
    compiled = policy.parse(raw)
    heads = [
        Fixture("POST", path, body=Body(data)).head_under(compiled, TABLE)
        for path in ("/v1/a", "/v1/b")
        for data in BODIES
    ]
    snapshots = [Fixture(halts=halts).snapshot(compiled, TABLE) for halts in HALTS]
    decisions = (decide(one, head, Fixture().now) for one in snapshots for head in heads)
    return {number for number, one in enumerate(decisions) if isinstance(one, Permit)}


@pytest.mark.campaign
def test_the_effect_of_random_changes_holds_during_halts():
    rng, old = random.Random(1), body(ALL)
    for _ in range(400):
        if policy.check(new := changed(rng, old)):
            continue
        told = effect.combine(change.effect for change in compare(old, new))
        before, after = permits(canonical.dump(old)), permits(canonical.dump(new))
        assert after <= before or told in (LOOSENS, EITHER), (old, new)
        assert before <= after or told in (TIGHTENS, EITHER), (old, new)
        old = new


@pytest.mark.parametrize(
    ("old", "new", "where", "after", "found"),
    [
        ({"model": IN_BODY}, {"model": "none"}, "model", "none", LOOSENS),
        ({"model": IN_BODY}, {"model": FURTHER}, "model: sources", "body more (further)", EITHER),
        (
            {"model": IN_BODY}, {"model": replace(IN_BODY, only_listed=True)},
            "model: only_listed", "true", TIGHTENS,
        ),
        ({"tools": "none"}, {}, "tools", "", TIGHTENS),
        ({}, {"budgets": BudgetsBody(tools=("a",))}, "budgets: tools", "a", TIGHTENS),
    ],
)  # fmt: skip
def test_each_declaration_has_its_effect(old, new, where, after, found):
    change = only(body(CHAT, **old), body(CHAT, **new))
    assert (change.where, change.after, change.effect) == (where, after, found)


def test_a_permit_that_becomes_a_denial_of_other_paths_can_hand_requests_to_a_rule_with_runs():
    later, denial = with_(ALL, runs="nothing"), with_(CHAT, action="deny", paths=("/a",))
    assert {one.effect for one in compare(body(CHAT, later), body(denial, later))} == {EITHER}


def test_a_stream_timeout_has_a_certain_effect_only_against_another_one():
    short, long = (with_(CHAT, stream_timeout_ms=ms) for ms in (1, 2))
    assert only(body(short), body(long)).effect is LOOSENS
    assert only(body(CHAT), body(long)).effect is EITHER
    later = with_(ALL, stream_timeout_ms=2)
    assert only(body(later), body(short, later)).effect is EITHER
    assert only(body(short, later), body(later, short)).effect is LOOSENS
