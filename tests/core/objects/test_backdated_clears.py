"""Resume keys that were replaced but not revoked cannot end a later halt."""

import itertools

import pytest

from sidecar.core.objects import halt
from sidecar.core.objects.halt import NO_HALTS, Compaction
from sidecar.core.objects.trust import Role
from tests.support import builders, rotation
from tests.support.builders import NOW

FIRST = builders.make_trust()
NEW_KEYS = rotation.other_keys(Role.RESUME)
REPLACED_AT = NOW - 10
SECOND = rotation.make_successor(FIRST, {Role.RESUME: NEW_KEYS}, issued_at=REPLACED_AT)


def halt_at(issued_at):
    return builders.make_order(SECOND, issued_at=issued_at)


HALT_ID = halt_at(NOW).body.halt_id
BY_OLD_KEYS = {"number": 2, "issued_at": REPLACED_AT - 1}
CLEAR = builders.make_order(SECOND, clears=HALT_ID, **BY_OLD_KEYS)
COMPACTION = builders.make_order(
    SECOND,
    action="clear",
    keys=builders.signers(Role.RESUME, 2),
    compaction=Compaction(trust_version=1, base=9, halts=(HALT_ID,), quarantines=()),
    **BY_OLD_KEYS,
)


def in_each_order(*orders):
    """Yield the sets of processes that get the orders together, or one by one."""
    yield NO_HALTS.union(orders)
    for arrivals in itertools.permutations(orders):
        found = NO_HALTS
        for order in arrivals:
            found = found.union([order])
        yield found


@pytest.mark.parametrize("clear", [CLEAR, COMPACTION], ids=["clear", "compaction"])
def test_former_keys_end_only_halts_from_their_own_time(clear):
    later = halt_at(REPLACED_AT + 1)
    assert {one.orders for one in in_each_order(later, clear)} == {(later,)}
    assert {one.active for one in in_each_order(halt_at(REPLACED_AT - 2), clear)} == {()}


def test_one_former_key_does_not_complete_the_threshold_for_a_later_halt():
    keys = [NEW_KEYS[0], builders.signer(Role.RESUME, 1)]
    mixed = builders.make_order(SECOND, clears=HALT_ID, keys=keys, **BY_OLD_KEYS)
    assert NO_HALTS.union([halt_at(NOW), mixed]).stops_everything


def test_a_clear_by_the_new_keys_lets_all_processes_agree_again():
    """A running authority has stored the old clear of a halt whose signer's clock was ahead."""
    again = builders.make_order(SECOND, number=3, clears=HALT_ID, keys=NEW_KEYS[:2])
    stored = NO_HALTS.union([halt_at(NOW), halt.parse_unverified(CLEAR.raw), again])
    assert NO_HALTS.union([halt_at(NOW), CLEAR, again]) == stored
    assert stored.active == ()
