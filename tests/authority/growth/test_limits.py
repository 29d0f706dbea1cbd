"""When commands refuse to add to what has grown."""

import pytest

from sidecar.authority.growth import limits
from sidecar.authority.growth.limits import Limit, Usage
from sidecar.core.objects.trust import Quorum
from sidecar.runtime.host.bounded_read import MIB
from tests.support.paths import ROOT

QUORUM = Quorum(n=3, r=2, w=2)


def memory(*counts):
    return {
        f"p{at}": [Usage(Limit.PEER_MEMORY, f"p{at}", n * MIB, 100 * MIB)]
        for at, n in enumerate(counts)
    }


@pytest.mark.parametrize("counts", [(), (89, 89, 89), (10**9, 0, 0)])
def test_nothing_is_refused_while_a_write_quorum_may_have_room(counts):
    assert limits.refusal_reason(memory(*counts), QUORUM, Limit) is None


def test_a_refusal_names_the_fullest_peer_and_the_remedy():
    assert limits.refusal_reason(memory(90, 95, 0), QUORUM, Limit) == (
        "peer p1 uses 95 of the 100 MiB that it has for keys which do not expire (95 %), and the "
        "rest is kept for halts; raise `maxmemory` on the peers, and the memory limit of their "
        "processes"
    )


def test_only_the_limits_count_that_a_command_adds_to():
    assert limits.refusal_reason(memory(99, 99, 99), QUORUM, [Limit.STATE_BYTES]) is None


@pytest.mark.parametrize(("maxclients", "mib"), [(5000, 83), (10_000, 64)])
def test_keys_get_the_memory_that_connections_leave(maxclients, mib):
    assert limits.key_bytes(256 * MIB, maxclients) // MIB == mib


def test_the_alert_fires_at_the_share_at_which_check_warns():
    rules = (ROOT / "deploy/prometheus/alerts.yaml").read_text()
    assert f"(epochgate_authority_limit_used_ratio) >= {limits.WARNING_SHARE}" in rules
