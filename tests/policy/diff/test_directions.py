"""Each signed field has a direction, and no change that permits a request is called harmless."""

import dataclasses
import itertools
import random

import msgspec
import pytest
from msgspec import UNSET, inspect
from msgspec.structs import replace

from sidecar.authority.signing.epoch_plan import policy_ref
from sidecar.cli.epoch.review import review_lines
from sidecar.core import canonical
from sidecar.core.instant import BootNs, Now, WallMs
from sidecar.core.objects import epoch, services, trust
from sidecar.core.rules import policy, profile, routes
from sidecar.core.rules.evaluation_context import EvaluationContext
from sidecar.core.rules.policy_body import (
    ConditionBody,
    HeaderEquals,
    PolicyBody,
    RolloutBody,
    RuleBody,
    ValidationBody,
)
from sidecar.core.rules.workload import UNKNOWN_WORKLOAD
from sidecar.policy.diff import directions, signed_differences
from sidecar.policy.diff.differences import BYTES
from sidecar.policy.diff.effect import EITHER
from sidecar.policy.diff.epoch_review import review_epoch
from sidecar.policy.diff.findings import Looser
from sidecar.policy.diff.net_effect import policy_changes, route_changes
from sidecar.policy.diff.trust_review import review_trust
from tests.cli.policy.policies import FAILS, HEADS, IS_A, TRUE
from tests.policy.diff.test_epoch_review import FIRST, following

SIGNED = (
    epoch.Predicate, services.Entry, PolicyBody, routes.RouteTableBody, profile.ProfileBody,
    trust.TrustBody,
)  # fmt: skip


def inner_types(kind):
    match kind:
        case inspect.StructType():
            return [field.type for field in kind.fields]
        case inspect.UnionType():
            return list(kind.types)
        case inspect.CollectionType():
            return [kind.item_type]
        case inspect.DictType():
            return [kind.value_type]
        case inspect.Metadata():
            return [kind.type]
    return []


def test_each_field_of_each_signed_object_has_a_direction():
    kinds, found = [inspect.type_info(one) for one in SIGNED], {}
    for kind in kinds:  # it grows meanwhile
        if not isinstance(kind, inspect.StructType):
            kinds += inner_types(kind)
        elif kind.cls not in found:
            found[kind.cls] = {field.name for field in kind.fields}
            kinds += inner_types(kind)
    assert {cls: set(stated) for cls, stated in directions.DIRECTIONS.items()} == found


def test_a_field_without_a_direction_cannot_be_told(monkeypatch):
    monkeypatch.delitem(directions.DIRECTIONS[trust.Limits], "ttl_max_ms")
    old = trust.Limits(ttl_max_ms=4000, skew_max_ms=0, drift_ppm=0)
    changes = directions.changed_fields(old, replace(old, ttl_max_ms=100))
    assert list(changes) == [("ttl_max_ms", 4000, 100, EITHER)]


# -- each field by itself, in objects that are made from the types, so that they lack no field


def filled(kind, number=1, inside=()):
    """Return a value of a type. Another number gives another value, if the type has one."""
    match kind:
        case inspect.StructType() if inside.count(kind.cls) < 2:
            values = {
                one.name: filled(one.type, number, (*inside, kind.cls)) for one in kind.fields
            }
            is_inner_policy = kind.cls is PolicyBody and PolicyBody in inside
            return kind.cls(**values | ({"rollout": UNSET} if is_inner_policy else {}))
        case inspect.UnionType():
            structs = [one for one in kind.types if isinstance(one, inspect.StructType)]
            return filled((structs or kind.types)[0], number, inside)
        case inspect.CollectionType():
            return (filled(kind.item_type, number, inside),)
        case inspect.DictType():
            return {"text1": filled(kind.value_type, number, inside)}
        case inspect.LiteralType():
            return kind.values[number % len(kind.values)]
    plain = {inspect.IntType: 100_000 * number, inspect.BoolType: number == 1}
    return plain.get(type(kind), f"text{number}")


def variations(value, other, path=""):
    """Yield each path to a plain value, and a copy that has the other value there."""
    if isinstance(value, msgspec.Struct):
        for name in value.__struct_fields__:
            own, theirs = getattr(value, name), getattr(other, name)
            for inner, changed in variations(own, theirs, f"{path}.{name}"):
                yield inner, replace(value, **{name: changed})
    elif isinstance(value, tuple):
        yield from ((inner, (one,)) for inner, one in variations(value[0], other[0], path))
    elif isinstance(value, dict):
        changed = variations(value["text1"], other["text1"], path)
        yield from ((inner, {"text1": one}) for inner, one in changed)
    elif value != other:
        yield path, other
    elif value is not UNSET and not path.endswith("source"):  # an optional field with one value
        yield path, UNSET


def changes_between(cls, old, new):
    if cls is trust.TrustBody:
        return review_trust(old, new).changes
    compare = {
        PolicyBody: policy_changes,
        routes.RouteTableBody: route_changes,
        profile.ProfileBody: signed_differences._compare_profiles,
    }
    return [one for one in compare[cls](old, new) if one != BYTES]


@pytest.mark.parametrize("cls", SIGNED[2:])
def test_a_change_of_any_one_field_is_shown_with_its_values(cls, monkeypatch):
    """test_signed_differences.py does the same for epochs."""
    monkeypatch.setattr(canonical, "load", lambda body, *_: body)  # the texts fit no pattern
    old, other = (filled(inspect.type_info(cls), number) for number in (1, 2))
    stated = (".type", ".version", ".prev_sha256", ".issued_at")
    changed = {path: new for path, new in variations(old, other) if path not in stated}
    silent = [
        path
        for path, new in changed.items()
        if not any(one.before != one.after for one in changes_between(cls, old, new))
    ]
    assert (silent, len(changed) > 15) == ([], True)


# -- random changes, compared with what sidecars decide

PODS = [
    dataclasses.replace(UNKNOWN_WORKLOAD, key_id=canonical.digest(b"%d" % n)) for n in range(12)
]
NOW = Now(BootNs(0), WallMs(0))
CLAUSES = (TRUE, IS_A, FAILS)


def some_rule(chance, name):
    action = chance.choice(("permit", "permit", "deny"))
    checks = chance.sample(CLAUSES, chance.choice((0, 0, 1)) * (action == "permit"))
    return RuleBody(
        name=name,
        action=action,
        methods=chance.choice(((), (), ("GET",), ("POST",))),
        paths=chance.choice((("/a",), ("/b",), ("/*",), ("/**",), ("/a", "/b"))),
        headers=chance.choice(((), (), (HeaderEquals(name="h", value="1"),))),
        in_flight="cut",
        conditions=tuple(
            ConditionBody(expression=one, name="c")
            for one in chance.sample(CLAUSES, chance.choice((0, 0, 1)))
        ),
        validations=tuple(ValidationBody(expression=one, name="v") for one in checks),
    )


def changed_rules(chance, body):
    rules = list(body.rules)
    for _ in range(chance.choice((0, 1, 1, 2, 3))):
        name = f"rule-{chance.choice('pqrst')}"
        at = next((index for index, one in enumerate(rules) if one.name == name), None)
        fresh, step = some_rule(chance, name), chance.choice(("remove", "move", "edit", "edit"))
        if at is None:
            rules.insert(chance.randint(0, len(rules)), fresh)
        elif step == "remove":
            del rules[at]
        elif step == "move":
            rules.insert(chance.randrange(len(rules)), rules.pop(at))
        else:
            field = chance.choice(("methods", "paths", "headers", "conditions", "all"))
            edit = fresh if field == "all" else replace(rules[at], **{field: getattr(fresh, field)})
            rules[at] = edit
    return replace(body, rules=tuple(rules))


def changed_policy(chance, body):
    rollout = body.rollout
    if chance.random() < 0.2:
        rollout = UNSET
    elif chance.random() < 0.5:
        other = rollout.otherwise if rollout else body
        percent = chance.choice((0, 30, 30, 70, 100))
        rollout = RolloutBody(otherwise=changed_rules(chance, other), percent=percent)
    name = chance.choice((body.name, body.name, body.name, "one", "two"))
    return replace(changed_rules(chance, body), rollout=rollout, name=name)


def verdicts(raw, pod):
    compiled = policy.parse(raw, pod)
    contexts = (EvaluationContext(head, routes.NO_ROUTES, None, None, pod, NOW) for head in HEADS)
    return [compiled.evaluate(context) for context in contexts]


def epoch_with(raw, *, as_entry):
    """Return the fields that give a policy to all services or to one, and the files."""
    if not as_entry:
        return {"policy": policy_ref(raw)}, [raw]
    reference, blobs = services.encode({"chat": services.Entry(policy=policy_ref(raw))})
    return {"services": reference}, [raw, *blobs]


@pytest.mark.parametrize("seed", range(4))
def test_a_request_that_is_newly_permitted_for_any_pod_is_never_called_harmless(seed):
    chance, gains = random.Random(seed), 0
    new = PolicyBody(type=policy.TYPE, name="one", rules=())
    for number in range(250):
        old, new = new, changed_policy(chance, new)
        raws = [canonical.dump(one) for one in (old, new)]
        gained = [
            (was.rule, now.rule)
            for pod in (PODS if old.rollout or new.rollout else PODS[:1])
            for was, now in zip(*(verdicts(raw, pod) for raw in raws), strict=True)
            if was.reason is not None and now.reason is None
        ]
        (before, files), (after, more) = (epoch_with(raw, as_entry=number % 2) for raw in raws)
        blobs = {canonical.digest(raw): raw for raw in itertools.chain(files, more)}
        first = replace(FIRST, **before)
        review = review_epoch(following(first, **after), first, blobs.get)
        warned = " ".join(
            one.sentence for one in review.findings if one.mark in ("looser", "unclear")
        )
        view = "\n".join(review_lines(review))
        assert not gained or review.looser is not Looser.NO, (old, new, view)
        # The rule that permits the request now, or the one that denied it, has such a line.
        for rules in gained:
            assert any(rule and rule.name in warned for rule in rules), (rules, old, new, view)
        gains += bool(gained)
    assert gains > 50
