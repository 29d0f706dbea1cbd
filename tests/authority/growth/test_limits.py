"""When commands refuse to add to what has grown."""

import pytest

from sidecar.authority.growth import limits
from sidecar.authority.growth.limits import Limit, Usage
from sidecar.bounded_read import MIB
from sidecar.core.objects.trust import Quorum

QUORUM = Quorum(n=3, r=2, w=2)


def orders(*counts):
    return {f"p{at}": [Usage(Limit.ORDERS, f"p{at}", n, 100)] for at, n in enumerate(counts)}


@pytest.mark.parametrize("counts", [(), (89, 89, 89), (10**9, 0, 0)])
def test_nothing_is_refused_while_a_write_quorum_may_have_room(counts):
    assert limits.refusal_reason(orders(*counts), QUORUM) is None


def test_a_refusal_names_the_fullest_peer_and_the_remedy():
    assert limits.refusal_reason(orders(90, 95, 0), QUORUM) == (
        "peer p1 holds 95 of at most 100 halts, clears and drills (95 %), and the rest is kept for "
        "halts; remove ended halts and drills with `epochgate clear --compact`"
    )


def test_only_the_limits_count_that_a_command_adds_to():
    assert limits.refusal_reason(orders(99, 99, 99), QUORUM, [Limit.PEER_MEMORY]) is None


@pytest.mark.parametrize(("maxclients", "mib"), [(5000, 83), (10_000, 64)])
def test_keys_get_the_memory_that_connections_leave(maxclients, mib):
    assert limits.key_bytes(256 * MIB, maxclients) // MIB == mib
