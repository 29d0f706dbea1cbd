"""When an authority adopts an epoch with entries, and what it writes to an empty peer."""

import pytest

from sidecar.core.issuer.epoch_search import FETCHES_MAX, EpochSearch
from sidecar.core.issuer.events import Condition
from sidecar.core.issuer.next_epoch import STEP_KEYS_MAX
from sidecar.core.issuer.peer_view import PeerView, repair_commands
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects.trust import Role
from tests.support import builders
from tests.support.entries import blob_key, entry, policy_bytes, publish

TRUST = builders.make_trust()
OWN, NEW = policy_bytes("own"), policy_bytes("new")
FIRST = publish(TRUST, None, {"chat": entry(OWN), "embed": entry(policy_bytes("embed"))})


class Authority:
    """The search for epochs, against one peer that holds given objects."""

    def __init__(self, published=None):
        self.state = IssuerState(TRUST, builders.signer(Role.BEAT).key_id, None)
        self.restart()
        if published is not None:
            self.beat(published)
            self.beat(published)

    def restart(self):
        self.search = EpochSearch(TRUST, self.state)

    def beat(self, published, *, without=()):
        held = {key: raw for key, raw in published.objects.items() if key not in without}
        self.search.begin(frozenset({published.epoch.sha256}))
        self.steps = []
        while keys := self.search.step(builders.NOW):
            self.steps.append(keys)
            self.search.add({key: (held[key],) if key in held else () for key in keys})
        return dict(self.search.finish(has_quorum=True))

    def repair(self):
        empty = PeerView(None, None, ())
        commands = repair_commands("test", empty, self.state, self.search.store, ())
        return {key: value for _, key, value, *_ in commands}


def test_an_epoch_waits_until_the_changed_entry_is_on_the_peers():
    authority = Authority(FIRST)
    second = publish(TRUST, FIRST, {"chat": entry(NEW), "embed": entry(policy_bytes("embed"))})
    assert blob_key(NEW) in authority.beat(second, without={blob_key(NEW)})[Condition.EPOCH_PENDING]
    assert authority.state.epoch.seq == 1
    authority.beat(second)
    assert authority.state.epoch.seq == 2


def test_an_entry_that_does_not_compile_is_refused():
    authority = Authority(FIRST)
    second = publish(TRUST, FIRST, {"chat": entry(b"{}"), "embed": entry(OWN)})
    assert authority.beat(second)[Condition.EPOCH_DENIED]
    assert authority.state.epoch.seq == 1


def test_a_lost_policy_of_one_service_does_not_delay_the_change_of_another():
    authority, lost = Authority(FIRST), {blob_key(OWN)}
    authority.restart()
    authority.beat(FIRST, without=lost)
    second = publish(TRUST, FIRST, {"chat": entry(OWN), "embed": entry(NEW)})
    authority.beat(second, without=lost)
    assert authority.state.epoch.seq == 2


@pytest.mark.parametrize(
    ("entries", "removes", "is_adopted"),
    [
        ({}, (), False),
        ({}, ("entry:chat",), False),
        ({"chat": entry(OWN)}, (), False),
        ({"chat": entry(OWN)}, ("entry:embed",), True),
        ({}, ("entry:*",), True),
    ],
)
def test_an_entry_may_go_only_if_the_epoch_lists_it(entries, removes, is_adopted):
    authority = Authority(FIRST)
    conditions = authority.beat(publish(TRUST, FIRST, entries, removes=removes))
    assert authority.state.epoch.seq == (2 if is_adopted else 1)
    assert ("epoch rollback --to 1" in conditions[Condition.EPOCH_DENIED]) is not is_adopted


def test_a_lost_index_is_refused_even_if_the_old_one_cannot_be_read():
    authority = Authority(FIRST)
    authority.restart()
    index = f"eg:{{test}}:blob:{FIRST.epoch.predicate.services.sha256}"
    assert authority.beat(publish(TRUST, FIRST, {}), without={index})[Condition.EPOCH_DENIED]


def test_500_services_are_fetched_in_small_steps_and_written_to_an_empty_peer():
    many = {f"service-{number}": entry(policy_bytes(f"p{number}")) for number in range(500)}
    published, authority = publish(TRUST, None, many), Authority()
    beats = 0
    while not authority.repair():
        authority.beat(published)
        assert len(authority.steps) <= FETCHES_MAX
        assert max(map(len, authority.steps)) <= STEP_KEYS_MAX
        beats += 1
    assert beats <= 4
    head = {"eg:{test}:head": published.epoch.sha256}
    assert authority.repair() == {**published.objects, **head}
    authority.beat(published)
    assert authority.steps == []
