"""A sidecar enforces the entry of its service over the default of the same epoch."""

import pytest

from sidecar.core import canonical
from sidecar.core.follower import events as ev
from sidecar.core.objects import epoch, services
from sidecar.core.peers import content_store
from sidecar.core.reason import Reason
from tests.core.follower.rig import IMMEDIATE, TRUST, Rig, beat, of_type
from tests.support import builders
from tests.support.entries import blob_key, entry, policy_bytes, publish

OWN, OTHER = policy_bytes("own"), policy_bytes("other")
TABLE = builders.routes_bytes(
    9001, ("/ready",), routes=[{"name": "own", "paths": ["/v1/**"], "upstream": "model"}]
)
PLAIN = publish(TRUST, None, {})
FIRST = publish(TRUST, None, {"model": entry(OWN, TABLE), "embed": entry(OTHER)})


def serve(rig, published, number):
    rig.objects = dict(published.objects)
    return rig.run_round(number * 250, beat(published.epoch, number, number * 250))


def serving(published=FIRST, **settings):
    rig = Rig(**settings)
    serve(rig, published, 1)
    assert rig.lease is not None
    return rig


def fetched(commands):
    reads = of_type(commands, ev.ReadPeer)
    return {read.strings[0] for read in reads if len(read.strings) == 1 and not read.hashes}


@pytest.mark.parametrize(
    ("service", "policy", "routes"),
    [
        ("model", OWN, TABLE),
        ("embed", OTHER, builders.ROUTES),
        ("without-entry", builders.POLICY, builders.ROUTES),
    ],
    ids=["own policy and routes", "own policy", "default"],
)
def test_a_service_gets_its_entry_over_the_default(service, policy, routes):
    gate = serving(service=service).gate
    assert (gate.policy.raw, gate.routes.raw) == (policy, routes)
    assert gate.epoch.predicate.policy.sha256 == canonical.digest(policy)
    assert gate.epoch.sha256 == FIRST.epoch.sha256


def test_the_runtime_of_an_entry_is_required_of_its_service_alone():
    runtime = epoch.Runtime((), ("1" * 64,), (), {})
    published = publish(TRUST, None, {"model": entry(runtime=runtime)})
    serving(published, service="embed")
    rig = Rig()
    serve(rig, published, 1)
    assert rig.lease is None


@pytest.mark.parametrize("withheld", ["index", "part", "policy"])
def test_without_its_entry_a_sidecar_does_not_fall_back_to_the_default(withheld):
    entries = {"model": entry(OWN)}
    published, (_, (part, index)) = publish(TRUST, None, entries), services.encode(entries)
    del published.objects[blob_key({"index": index, "part": part, "policy": OWN}[withheld])]
    rig = Rig()
    serve(rig, published, 1)
    assert (rig.lease, rig.gate.unmet) == (None, (Reason.POLICY_MISSING,))


def test_a_change_of_another_service_costs_two_small_fetches_and_compiles_nothing():
    assert services.part_letter("model") != services.part_letter("embed")
    rig = serving()
    before = rig.gate
    second = publish(TRUST, FIRST, {"model": entry(OWN, TABLE), "embed": entry(OWN)})
    keys = fetched(serve(rig, second, 2))
    assert rig.lease.epoch_seq == 2
    assert len(keys) == 2  # the epoch and the index
    assert rig.gate.policy is before.policy
    assert rig.gate.routes is before.routes


def test_an_unchanged_epoch_is_not_fetched_again_and_keeps_the_entry():
    rig = serving()
    assert fetched(serve(rig, FIRST, 2)) == set()
    assert (rig.lease.beat.seq, rig.gate.policy.raw) == (2, OWN)


@pytest.mark.parametrize(("service", "ends"), [("embed", True), ("model", False), ("third", False)])
def test_an_immediate_epoch_ends_only_the_leases_of_the_service_that_it_changes(service, ends):
    rig = serving(service=service)
    entries = {"model": entry(OWN, TABLE), "embed": entry(OWN)}
    second = publish(TRUST, FIRST, entries, activation=IMMEDIATE)
    rig.objects = dict(second.objects)
    rig.run_round(500, beat(second.epoch, 2, 500), peers=1)
    assert (rig.lease is None) is ends


def test_an_immediate_epoch_with_an_invalid_index_ends_the_lease():
    rig = serving()
    index = epoch.ServicesRef(canonical.digest(OWN), 1)
    raw = builders.epoch_bytes(TRUST, FIRST.epoch, services=index, activation=IMMEDIATE)
    second = builders.open_epoch(raw, TRUST)
    rig.objects[f"eg:{{test}}:epoch:{second.sha256}"] = raw
    rig.run_round(500, beat(second, 2, 500), peers=1)
    assert rig.gate.no_lease_reason is Reason.EPOCH_SUPERSEDED


def test_after_a_restart_the_exempt_targets_are_those_of_the_entry():
    assert serving().restarted().gate.routes.raw == TABLE


@pytest.mark.parametrize(
    ("before", "entries", "removes", "is_accepted"),
    [
        (PLAIN, {"model": entry(OWN, TABLE)}, ("route:model/api",), True),
        (PLAIN, {"model": entry(OWN, TABLE)}, ("route:embed/api",), False),
        (PLAIN, {"embed": entry(OWN, TABLE)}, ("route:embed/api",), True),
        (FIRST, {"embed": entry(OTHER)}, ("entry:model",), True),
        (FIRST, {"embed": entry(OTHER)}, (), False),
        (FIRST, {}, ("entry:*",), True),
        (publish(TRUST, None, {"model": entry(OWN)}), {}, (), False),
    ],
)
def test_routes_and_entries_may_go_only_if_the_epoch_lists_them(
    before, entries, removes, is_accepted
):
    rig = serving(before)
    serve(rig, publish(TRUST, before, entries, removes=removes), 2)
    assert rig.lease.epoch_seq == (2 if is_accepted else 1)
    assert rig.gate.unmet == (() if is_accepted else (Reason.EPOCH_CHAIN_BREAK,))


def test_a_sidecar_that_missed_too_many_epochs_serves_and_says_so(monkeypatch):
    monkeypatch.setattr(content_store, "LINKS_MAX", 2)
    rig, newest = serving().restarted(), FIRST
    for _ in range(3):
        newest = publish(TRUST, newest, {})
    traces = of_type(serve(rig, newest, 2), ev.LifecycleTrace)
    assert rig.lease.epoch_seq == 4
    assert [
        step.evidence["epochs_not_compared"]
        for trace in traces
        for step in trace.steps
        if "epochs_not_compared" in step.evidence
    ] == [2]
