"""The protocol under simulated faults, and proof that the invariants notice bugs.

All seeds here are fixed. `make simulate` and `.ci/full` draw fresh ones.
A seed that ever failed goes into `PINNED`, with the fix.
"""

import os
import subprocess
import sys
from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from sidecar.core import envelope
from sidecar.core.follower.beat_clock import BeatClock
from sidecar.core.follower.events import ReadPeer
from sidecar.core.instant import NS_PER_MS, BootNs
from sidecar.core.lease import lease
from sidecar.core.reason import Reason
from tests.support.paths import ROOT
from tests.system.simulation import __main__ as command
from tests.system.simulation.actors import PERMIT
from tests.system.simulation.catching_up.planted import FALL_BACK, PLANTED_IN_CATCHING_UP, REGIONS
from tests.system.simulation.links import Links
from tests.system.simulation.network import Network
from tests.system.simulation.planted import HOSTILE, PLANTED, Planted
from tests.system.simulation.pods import acl
from tests.system.simulation.pods.planted import OWN_KEYS, PLANTED_IN_PODS
from tests.system.simulation.rounds.planted import LONG, PLANTED_IN_ROUNDS, STEADY
from tests.system.simulation.rounds.short_beats import SHORT
from tests.system.simulation.run import Outcome, run
from tests.system.simulation.scenario import CALM, FRESHNESS, LONG_MS, PLAIN, THIEVES

pytestmark = pytest.mark.campaign

CAUGHT_WITHIN = 200  # seeds
# The first failed once, each for another reason: a boot deadline up to a millisecond late (4, 18),
# blobs that no peer kept (423). The others are there to cover much.
PINNED = (4, 18, 423, 2026121890, 2894782317, *range(1000, 1016))
BUGS = (*PLANTED, *PLANTED_IN_PODS, *PLANTED_IN_ROUNDS, *PLANTED_IN_CATCHING_UP)


@cache
def once(seed: int, **fixed: Any) -> Outcome:
    """Return the outcome of a run without a bug, cached because several tests need it."""
    return run(seed, **fixed)


@pytest.mark.parametrize("seed", PINNED)
def test_every_invariant_holds_on_a_pinned_seed(seed: int) -> None:
    outcome = once(seed, **PLAIN)
    assert outcome.violation is None, command.report(outcome)


def test_a_cleared_fork_does_not_keep_an_old_lease_alive() -> None:
    """While peers served a cleared conflict, an immediate epoch once ended no lease."""
    outcome = run(1003, **PLAIN, twin_every_ms=1500, crash_every_ms=2000)
    assert outcome.violation is None, command.report(outcome)


@pytest.mark.parametrize("seed", [753500076, 753501065])
def test_a_repair_of_all_peers_does_not_hide_the_newest_epoch(seed: int) -> None:
    """An authority once overwrote `head` on each peer just after operators had moved it."""
    outcome = run(seed)
    assert outcome.violation is None, command.report(outcome)


def test_a_hostile_pod_is_not_blamed_for_clocks_that_were_ahead() -> None:
    outcome = run(3752710539)
    assert outcome.violation is None, command.report(outcome)


@pytest.mark.parametrize("planted", BUGS, ids=lambda planted: planted.name)
def test_a_planted_bug_is_caught(planted: Planted, monkeypatch: pytest.MonkeyPatch) -> None:
    """A bug may break several invariants, and the seed decides which of them comes first."""
    planted.plant(monkeypatch)
    others = set()
    for seed in range(planted.seed, planted.seed + CAUGHT_WITHIN):
        invariant = run(seed, **{**CALM, **planted.options}).invariant
        if invariant == planted.breaks:
            return
        others.add(invariant)
    pytest.fail(f"not caught within {CAUGHT_WITHIN} seeds, which gave only {others}")


@pytest.mark.parametrize("text", ["no such text", "return"])
def test_a_bug_is_refused_if_its_text_is_not_there_exactly_once(
    text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    bug = Planted("outdated", "The function has changed.", [(lease.grant, text, "")], "I5")
    with pytest.raises(LookupError, match=r"outdated: grant has its text \d times, not once"):
        bug.plant(monkeypatch)


@pytest.mark.parametrize("planted", BUGS, ids=lambda planted: planted.name)
def test_without_the_bug_its_scenario_breaks_nothing(planted: Planted) -> None:
    """Otherwise the invariant would notice the scenario and not the bug."""
    assert once(planted.seed, **{**CALM, **planted.options}).violation is None


def test_a_verifier_that_accepts_everything_gives_no_lease(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The self-test of the verifier prevents all leases, which is safe and violates L1.

    Not at every seed: forged beats that are taken for a contradiction are seen first, by S5.
    """
    monkeypatch.setattr(envelope, "verify", lambda public, message, signature: True)
    outcome = run(1, **{**CALM, **HOSTILE})
    assert outcome.decisions[PERMIT] == 0
    assert outcome.invariant == "L1"


def test_without_faults_nearly_all_requests_are_permitted() -> None:
    """All invariants would hold for a gate that never opens."""
    decisions = once(1, **CALM).decisions
    assert decisions[PERMIT] > 0.9 * decisions.total()


@pytest.mark.parametrize("freshness", FRESHNESS)
@pytest.mark.parametrize("beat_threshold", [1, 2])
def test_without_faults_there_is_no_false_denial(freshness: str, beat_threshold: int) -> None:
    options = {"sidecars": 3, "peers": 5, "quorum": 3, "authorities": 2, "advance_every_ms": 1000,
               "skew_ms": 60, "drift_ppm": 2000, "extreme_clocks": True, "freshness": freshness,
               "beat_threshold": beat_threshold, "unacked_ms": 2000, "roster": True,
               "wild_clocks": freshness == "nonce"}  # fmt: skip
    seed = beat_threshold
    outcome = run(seed, **{**CALM, **options})
    assert outcome.promised > 300
    assert outcome.broken == 0


@pytest.mark.parametrize("freshness", ["clock", "nonce"])
def test_a_calm_fleet_is_never_denied_while_its_reports_age(
    freshness: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The reads are counted, because all invariants would also hold with the expensive ones."""
    reads: list[ReadPeer] = []
    read = Network.read

    def counting(network: Network, node: str, want: ReadPeer, *callbacks: Any) -> None:
        reads.extend([want] * node.startswith("sidecar"))
        read(network, node, want, *callbacks)

    monkeypatch.setattr(Network, "read", counting)
    options = {**LONG, "freshness": freshness, "unacked_ms": 8000, "faults_ms": LONG_MS}
    outcome = run(1, **{**CALM, **options})
    assert outcome.violation is None, command.report(outcome)
    assert (outcome.promised > 300, outcome.broken) == (True, 0)
    rounds = [one for one in reads if one.writes]
    assert sum(len(one.writes) > 1 for one in rounds) < len(rounds) / 10, "writes of reports"
    assert sum(bool(one.hashes) for one in reads) < len(rounds) / 10, "reads of all orders"
    assert sum(any(SHORT in key for key in one.strings) for one in rounds) > len(rounds) * 0.9


@pytest.mark.parametrize(
    "fault", [{"downgrade_every_ms": 3000}, {"liars": 3, "lie": "short-beats"}], ids=str
)
def test_whole_beats_keep_the_gate_open_without_good_short_ones(fault: dict[str, Any]) -> None:
    options = {**STEADY, **fault, "freshness": "nonce", "faults_ms": 30_000}
    told: list[str] = []
    outcome = run(1, told.append, **{**CALM, **options})
    assert outcome.violation is None, command.report(outcome)
    assert any("only whole beats" in line or "liars: ['" in line for line in told)
    assert outcome.decisions.keys() <= {PERMIT, Reason.STARTING.code, Reason.NOT_SYNCED.code}


@pytest.mark.parametrize("freshness", ["clock", "nonce"])
@pytest.mark.parametrize("standbys", [1, 2])
def test_processes_with_one_key_take_over_without_a_denial(standbys: int, freshness: str) -> None:
    told: list[str] = []
    options = {"standbys": standbys, "equal_skips": True, "freshness": freshness,
               "authority_crash_every_ms": 2500, "pause_every_ms": 3000, "ttl_ms": 1200,
               "advance_every_ms": 1500, "calm_ms": 2000}  # fmt: skip
    promised = 0
    for seed in range(20):
        outcome = run(seed, told.append, **{**CALM, **options})
        assert outcome.violation is None, command.report(outcome)
        assert outcome.decisions[Reason.EQUIVOCATION.code] == outcome.broken == 0
        promised += outcome.promised
        if promised > 50 and sum("standby:" in line and "(over)" in line for line in told) > 1:
            return
    pytest.fail("too few takeovers, or too few requests that had to be served")


def test_write_access_to_one_peer_causes_no_denial() -> None:
    """With a quorum of honest peers, there must be no false denial."""
    for seed in range(3):
        outcome = run(seed, **{**CALM, "raid_every_ms": 100, "advance_every_ms": 1000})
        assert outcome.violation is None, command.report(outcome)
        assert outcome.promised > 50  # about 100 requests arrive, at random times
        assert outcome.broken == 0


def test_a_false_denial_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    """A lease that ends early violates no invariant but causes false denials."""
    grant = lease.grant

    def short(*inputs: Any) -> Any:
        made = grant(*inputs)
        if isinstance(made, Reason):
            return made
        return replace(made, deadline=BootNs(made.deadline - 850 * NS_PER_MS))

    monkeypatch.setattr(lease, "grant", short)
    outcome = run(1, **CALM)
    assert outcome.broken > 0


@pytest.mark.parametrize("crash_every_ms", [0, 1500])
def test_gates_open_again_after_a_time_server_was_wrong(crash_every_ms: int) -> None:
    """This holds even if the beat keys were replaced meanwhile."""
    for seed in range(3):
        options = {"lied_every_ms": 2000, "rotate_every_ms": 1500, "rotated": "beat",
                   "crash_every_ms": crash_every_ms, "calm_ms": 5000}  # fmt: skip
        outcome = run(seed, **{**CALM, **options})
        assert outcome.violation is None, command.report(outcome)


RESTARTED = "which finds all beats too old"
WRONG_TIME = {"lied_every_ms": 1500, "authority_stops": True, "calm_ms": 3000}


def test_the_seed_with_clocks_corrected_during_an_outage_of_the_authority_passes() -> None:
    outcome = run(1531725033)
    assert outcome.violation is None, command.report(outcome)


@pytest.mark.parametrize(
    "seed",
    [1862524478, 1862524480, 1862525491],
    ids=["full hash", "clock set back", "junk in hash"],
)
def test_the_seeds_in_which_the_row_of_a_pod_is_rightly_late_pass(seed) -> None:
    outcome = run(seed)
    assert outcome.violation is None, command.report(outcome)


def test_an_invented_epoch_in_a_beat_does_not_hide_an_immediate_one_below_it() -> None:
    outcome = run(753500848)
    assert outcome.violation is None, command.report(outcome)


def test_a_sidecar_may_obey_a_halt_whose_clear_was_signed_by_revoked_keys() -> None:
    outcome = run(753501589)
    assert outcome.violation is None, command.report(outcome)


def test_a_sidecar_without_reports_recovers_from_wrong_clocks_by_a_restart() -> None:
    for seed in range(CAUGHT_WITHIN):
        outcome = run(seed, (told := []).append, **{**CALM, **WRONG_TIME, "reports": False})
        assert outcome.violation is None, command.report(outcome)
        if any(RESTARTED in line for line in told):
            return
    pytest.fail("no sidecar had to be restarted")


@pytest.mark.parametrize(
    ("text", "options"),
    [("reported is not None and", {"reports": True}),
     ("beat.body.issued_at + 2 * terms.skew_ms < least", {"reports": False})],
    ids=["by its reports", "by an earlier date"],
)  # fmt: skip
def test_a_sidecar_that_could_notice_the_corrected_clock_gets_no_restart(
    text: str, options: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    change = (BeatClock.discard_wrong_clock, text, f"False and {text}")
    Planted("wrong_time_kept", "A corrected clock is not noticed.", [change], "L1").plant(
        monkeypatch
    )
    runs = (run(seed, **{**CALM, **WRONG_TIME, **options}) for seed in range(CAUGHT_WITHIN))
    assert any(outcome.invariant == "L1" for outcome in runs)


def test_small_steps_back_of_a_clock_extend_no_lease() -> None:
    for seed in range(3):
        options = {"creep_every_ms": 1500, "cut": "minority", "cut_every_ms": 700, "skew_ms": 60}
        outcome = run(seed, **{**CALM, **options, "calm_ms": 5000})
        assert outcome.violation is None, command.report(outcome)


UNNAMED = {"unnamed_every_ms": 1000, "drop_every_ms": 500}


def test_two_good_peers_are_enough_while_dns_fails_for_the_third() -> None:
    for seed in range(3):
        outcome = run(seed, **{**CALM, **UNNAMED})
        assert outcome.violation is None, command.report(outcome)
        assert outcome.promised > 50  # about 100 requests arrive, at random times
        assert outcome.broken == 0


def test_dns_lookups_that_share_a_limit_are_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The lookups of one name use up the limit, so connections to good peers are not restored."""
    monkeypatch.setattr(Links, "places", 4)
    assert any(run(seed, **{**CALM, **UNNAMED}).broken for seed in range(3))


@pytest.mark.parametrize("thief", THIEVES)
def test_a_thief_with_one_set_of_keys_breaks_no_invariant(thief: str) -> None:
    for seed in range(2):
        options = {"thief": thief, "theft_every_ms": 200, "advance_every_ms": 700, "sidecars": 1,
                   "clear_every_ms": 300, "calm_ms": 5000}  # fmt: skip
        outcome = run(seed, **{**CALM, **options})
        assert outcome.violation is None, command.report(outcome)


@pytest.mark.parametrize("raided", [2, 3])
def test_write_access_to_most_peers_opens_no_gate(raided: int) -> None:
    for seed in range(3):
        options = {"raided": raided, "raid_every_ms": 100, "attack_every_ms": 200,
                   "advance_every_ms": 700, "halt_every_ms": 2000, "clear_every_ms": 700,
                   "calm_ms": 5000}  # fmt: skip
        outcome = run(seed, **{**CALM, **options})
        assert outcome.violation is None, command.report(outcome)


@pytest.mark.parametrize(
    ("accounts", "old_sidecars", "old_authorities", "is_seen"),
    [("shared", 1, 0, True), ("shared", 0, 1, True), ("first", 0, 0, True), ("both", 0, 0, True),
     ("service", 0, 0, True), ("service", 1, 0, False), ("service", 0, 1, False)],
)  # fmt: skip
def test_versions_and_accounts_decide_whether_a_sidecar_is_seen(
    accounts: str, old_sidecars: int, old_authorities: int, *, is_seen: bool
) -> None:
    """A sidecar that no authority sees gets no lease by nonce, but serves by the clock."""
    options = {**CALM, "accounts": accounts, "old_sidecars": old_sidecars, "faults_ms": 500,
               "old_authorities": old_authorities, "calm_ms": 500}  # fmt: skip
    for freshness in ("nonce",) if is_seen else ("nonce", "clock"):
        outcome = run(1, **{**options, "freshness": freshness})
        assert outcome.violation is None, command.report(outcome)
        assert bool(outcome.decisions[PERMIT]) == (is_seen or freshness == "clock")


def test_accounts_change_without_a_denial() -> None:
    told: list[str] = []
    options = {**OWN_KEYS, "accounts": "moving", "move_every_ms": 300, "faults_ms": 5000}
    outcome = run(1, told.append, **{**CALM, **options})
    assert outcome.violation is None, command.report(outcome)
    assert any("loads the accounts service" in line for line in told)
    assert outcome.promised > 30
    assert outcome.broken == 0


@pytest.mark.parametrize("hostile_neighbour", [False, True])
def test_a_hostile_pod_and_a_lying_peer_cause_no_denial(*, hostile_neighbour: bool) -> None:
    options = {**OWN_KEYS, "hostile_every_ms": 150, "accomplice": True, "instances_max": 8,
               "hostile_neighbour": hostile_neighbour, "faults_ms": 4000,
               "calm_ms": 100}  # fmt: skip
    outcome = run(1, **{**CALM, **options})
    assert outcome.violation is None, command.report(outcome)
    assert outcome.promised > 30


def test_a_pod_is_covered_again_when_the_copies_of_its_reports_stop() -> None:
    """The pod's own name once had to wait for eight beats after it had lost against a copy."""
    options = {**OWN_KEYS, "sidecars": 2, "hostile": "replay", "hostile_every_ms": 40,
               "hostile_neighbour": True, "accomplice": True, "delay_ms": 10.0,
               "faults_ms": 9000, "calm_ms": 100}  # fmt: skip
    outcome = run(4, **{**CALM, **options})
    assert outcome.violation is None, command.report(outcome)


def test_an_account_that_permits_too_much_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acl.Account, "permits", lambda *_: True)
    options = {**OWN_KEYS, "hostile": "junk", "hostile_every_ms": 100}
    assert run(1, **{**CALM, **options}).invariant == "P1"


def test_every_kind_of_machine_fault_happens() -> None:
    """An option without an effect would hide errors."""
    told: list[str] = []
    options = {"pause_every_ms": 500, "stop_every_ms": 700, "misset_every_ms": 900,
               "torn_rate": 1.0, "crash_every_ms": 300, "authority_crash_every_ms": 500,
               "old_state_rate": 1.0, "store_ms": 60.0, "advance_every_ms": 500,
               "calm_ms": 5000}  # fmt: skip
    missing = {"is paused for", "stands still", "wrong wall clock", "torn after", "cannot start",
               "from an older file"}  # fmt: skip
    for seed in range(60):
        outcome = run(seed, told.append, **{**CALM, **options, "faults_ms": 3000})
        assert outcome.violation is None, command.report(outcome)
        missing -= {words for words in missing if any(words in line for line in told)}
        if not missing:
            return
    pytest.fail(f"never happened: {missing}")


def test_untidy_operators_do_all_that_they_may() -> None:
    """An option without an effect would hide errors."""
    told: list[str] = []
    options = {**FALL_BACK, **REGIONS, "absence_rate": 0.2, "empty_state_rate": 0.5,
               "rescope_rate": 1.0, "old_floors_rate": 0.5, "drill_every_ms": 2000,
               "halt_every_ms": 2000, "clear_every_ms": 1000, "restart_peers_every_ms": 3000,
               "new_pod_every_ms": 3000, "compact_every_ms": 2000}  # fmt: skip
    missing = {"stop sidecar", "stop authority", "file 1", "file 3", "empty state folder",
               "restart peer", "by a new pod", "misses region 1", "misses region 2", "peers repair",
               "for all services", "for embed", "renewed", "floor: None", "halt of drill",
               "clear of", "compaction"}  # fmt: skip
    for seed in range(30):
        outcome = run(seed, told.append, **{**CALM, **options})
        assert outcome.violation is None, command.report(outcome)
        missing -= {words for words in missing if any(words in line for line in told)}
        if not missing:
            return
    pytest.fail(f"never happened: {missing}")


def test_one_seed_gives_the_same_trace_with_any_hash_seed() -> None:
    other = "1" if os.environ.get("PYTHONHASHSEED") == "0" else "0"
    assert digest_in_a_process(other) == once(1001, untidy=True, regions=2).digest


def test_different_seeds_give_different_traces() -> None:
    assert once(1, **CALM).digest != run(2, **CALM).digest


def digest_in_a_process(hash_seed: str) -> str:
    code = (
        "from tests.system.simulation.run import run\n"
        "print(run(1001, untidy=True, regions=2).digest)"
    )
    done = subprocess.run(
        [sys.executable, "-c", code],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=True,
        timeout=60,
    )
    return done.stdout.strip()
