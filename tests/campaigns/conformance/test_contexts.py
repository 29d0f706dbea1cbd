"""Each shipped profile gives the leases that EG-PROTOCOL-001 asks for in its context (section 10).

These tests need no processes. `test_checks.py` checks the single demands of profiles on a
deployment.
"""

import pytest

from sidecar.core.instant import NS_PER_MS
from sidecar.core.reason import Reason
from tests.campaigns.conformance.contexts import Context
from tests.support import builders

# The sidecars are configured with `freshness: clock`. Where the profile demands `nonce`, a lease
# therefore needs both. Its skew is the smaller one of the profile and the trust document (100 ms).
LEASES = [  # profile, ttl, freshness, skew, poll, peers that a lease needs, longest drain; in ms
    ("sovereign", 4000, "both", 100, 250, 4, 0),
    ("multi-region", 6000, "both", 250, 400, 2, 0),
    ("financial", 2000, "both", 250, 100, 4, 0),
    ("healthcare", 3000, "both", 400, 200, 3, 5000),
    ("enterprise", 10_000, "clock", 1000, 500, 2, 30_000),
    ("multi-agent", 3000, "both", 400, 200, 3, 0),
    ("kubernetes", 5000, "both", 500, 300, 2, 20_000),
    ("distributed", 5000, "both", 100, 300, 3, 0),
]


@pytest.mark.parametrize("row", LEASES, ids=lambda row: row[0])
def test_a_profile_limits_leases(row):
    name, ttl_ms, freshness, skew_ms, poll_ms, peers, drain_ms = row
    context = Context(name)
    with_too_few_peers = context.serve(0, peers=peers - 1)
    assert (with_too_few_peers.lease, with_too_few_peers.unmet) == (None, (Reason.QUORUM_LOST,))
    lease = context.serve(5000, peers=peers).lease
    assert (lease.anchor, len(lease.peers)) == (freshness, peers)
    assert lease.wall_deadline == builders.now(5000 + ttl_ms - skew_ms).wall
    life_ms = ttl_ms - skew_ms - 1  # a millisecond that has begun counts as gone
    assert lease.deadline == builders.now(5000).boot + life_ms * NS_PER_MS * 998 // 1000
    assert context.poll_ms == poll_ms
    drains = [rule.drain_ms for rule in context.gate.policy.rules]
    assert max(drains) == context.profile.drain_max_ms == drain_ms


@pytest.mark.parametrize("name", [name for name, _, freshness, *_ in LEASES if freshness == "both"])
def test_a_beat_that_covers_no_report_gives_no_lease(name):
    snapshot = Context(name).serve(0, covered=False)
    assert (snapshot.lease, snapshot.unmet) == (None, (Reason.NONCE_MISSING,))


def test_the_sovereign_profile_demands_two_witnesses():
    gate = Context("sovereign").serve(0)
    assert (gate.witness_policy.threshold, gate.audit_lag_limits.unacked_ms) == (2, 10_000)
    with_one_witness = Context("sovereign", witnesses=1).serve(0)
    assert (with_one_witness.lease, with_one_witness.unmet) == (None, (Reason.PROFILE_UNSUPPORTED,))


def test_the_financial_profile_demands_strict_and_recent_records():
    context = Context("financial")
    assert context.profile.strict
    assert context.serve(0).audit_lag_limits.unsigned_ms == 2000


def test_the_healthcare_profile_keeps_paths_out_of_records():
    assert Context("healthcare").profile.omits_paths


def test_the_multi_agent_profile_demands_a_parent_decision():
    assert Context("multi-agent").serve(0).profile.parent_required
