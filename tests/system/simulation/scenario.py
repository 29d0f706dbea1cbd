"""The options of a run, all drawn from its seed at the start.

Each seed leaves out some kinds of faults (swarm testing). With all faults at once, sidecars would
mostly have no lease, and the runs would find less.

Source: Groce et al., Swarm Testing.
"""

from collections.abc import Iterable
from dataclasses import dataclass, fields
from random import Random
from typing import Any

from sidecar.core.lease.lease import Freshness

LIES = ("replay", "garbage", "mixed", "forge", "mute", "withhold", "cover")
THIEVES = ("beat", "halt", "epoch", "epoch+beat", "epochs")
FRESHNESS: tuple[Freshness, ...] = ("clock", "nonce", "both")
ROTATED = ("beat", "epoch", "root", "halt", "any")
ACCOUNTS = ("none", "first", "shared", "both", "service", "moving")
HOSTILE = ("junk", "large", "invented", "replay", "false", "mixed")
TTLS_MS = (1000, 2000, 3000)
LONG_MS = 65_000
UNTIDY_RATE = 0.4  # of all seeds
DISTURBING = (
    "loss_rate", "slow_rate", "cut_every_ms", "liars", "authority_stops", "theft_every_ms",
    "twin_every_ms", "tamper_every_ms", "lied_every_ms", "misset_every_ms", "creep_every_ms",
    "pause_every_ms", "stop_every_ms",
)  # fmt: skip
CUTS = ("one", "minority", "majority", "authority", "all")


@dataclass(frozen=True, slots=True)
class Scenario:
    """The options of a run. Times are in ms, `*_every_ms` of 0 is never, rates are 0 to 1."""

    seed: int
    # the fleet
    sidecars: int
    peers: int
    quorum: int
    authorities: int
    ttl_ms: int
    interval_ms: int
    poll_ms: int
    timeout_ms: int
    skew_ms: int
    drift_ppm: int
    extreme_clocks: bool
    freshness: Freshness
    reports: bool
    beat_threshold: int
    unacked_ms: int
    roster: bool
    faults_ms: int
    calm_ms: int
    # the network and the peers
    hint_rate: float
    delay_ms: float
    slow_rate: float
    loss_rate: float
    stale_rate: float
    wipe_every_ms: int
    cut: str
    cut_every_ms: int
    liars: int
    lie: str
    # machines and disks
    crash_every_ms: int
    authority_crash_every_ms: int
    authority_stops: bool
    store_ms: float
    store_failure_rate: float
    step_every_ms: int
    pause_every_ms: int
    stop_every_ms: int
    stop_synced: bool
    misset_every_ms: int
    wild_clocks: bool
    torn_rate: float
    old_state_rate: float
    # who has stolen what
    thief: str
    theft_every_ms: int
    raided: int
    raid_every_ms: int
    tamper_every_ms: int
    # what people do
    advance_every_ms: int
    immediate_rate: float
    halt_every_ms: int
    scoped_rate: float
    clear_every_ms: int
    rotate_every_ms: int
    rotated: str
    revoke_rate: float
    attack_every_ms: int
    twin_every_ms: int
    # what was added later; see `_later`
    lied_every_ms: int
    creep_every_ms: int
    drop_every_ms: int
    unnamed_every_ms: int
    standbys: int  # further processes with the key of the first authority
    equal_skips: bool  # whether only their claims keep their numbers apart, and not chance
    # accounts, versions and a hostile pod; see `pods/rollout.py` and `pods/hostile.py`
    accounts: str
    move_every_ms: int
    evict_every_ms: int
    old_sidecars: int  # so many of them behave as version 0.1.0
    old_authorities: int
    hostile: str
    hostile_every_ms: int
    hostile_neighbour: bool  # whether it belongs to the service of the other pods
    accomplice: bool
    instances_max: int  # that an authority holds; 0 for the real limit
    # order checks and short beats; see `_rounds`
    few_copies: bool  # whether operators write an order to only `w` peers
    order_loss_rate: float  # how often a peer crashes and loses an order before it takes the next
    downgrade_every_ms: int  # an authority stops or begins to write short beats
    # untidy operators and regions; see `_untidy` and `catching_up/`
    untidy: bool  # whether they publish nothing again without a cause, and C1 and C2 are checked
    regions: int
    miss_rate: float  # how often a command misses a whole region
    absence_rate: float  # how often a process is stopped for a ceremony
    newer_file_rate: float  # how often it is started with a newer `trust.file`
    empty_state_rate: float  # how often an authority is started with an empty state folder
    rescope_rate: float  # how often an epoch names other services than the one before
    fall_back_rate: float  # how often a rotation of epoch keys names an earlier epoch as its floor
    old_floors_rate: float  # how often a draft is written without the peers, and keeps its floors
    drill_every_ms: int
    compact_every_ms: int
    restart_peers_every_ms: int
    new_pod_every_ms: int

    @property
    def sidecar_numbers(self) -> range:
        """The numbers of the sidecars. Each region has at least one."""
        return range(1, max(self.sidecars, self.regions) + 1)

    @property
    def may_lose_objects(self) -> bool:
        """Whether all peers may lose an object, or its name, before an authority has stored it."""
        if self.theft_every_ms and "epoch" in self.thief:
            return True  # the thief overwrites `head`
        return bool(self.wipe_every_ms or self.raid_every_ms or self.order_loss_rate)

    def options(self) -> dict[str, Any]:
        """Return all options without the seed."""
        return {item.name: getattr(self, item.name) for item in fields(self) if item.name != "seed"}

    def lines(self) -> list[str]:
        """Return one line for each option."""
        return [f"{item.name:<24} {getattr(self, item.name)}" for item in fields(self)]


# One region, whose operators stop nothing and publish everything again at the end.
TIDY: dict[str, Any] = {
    "untidy": False, "regions": 1, "miss_rate": 0.0, "absence_rate": 0.0, "newer_file_rate": 0.0,
    "empty_state_rate": 0.0, "rescope_rate": 0.0, "fall_back_rate": 0.0, "old_floors_rate": 0.0,
    "drill_every_ms": 0, "compact_every_ms": 0, "restart_peers_every_ms": 0, "new_pod_every_ms": 0,
}  # fmt: skip

# Such a fleet of one version without accounts.
PLAIN: dict[str, Any] = {
    "accounts": "none", "move_every_ms": 0, "evict_every_ms": 0, "old_sidecars": 0,
    "old_authorities": 0, "hostile": "mixed", "hostile_every_ms": 0, "hostile_neighbour": False,
    "accomplice": False, "instances_max": 0, "few_copies": False, "order_loss_rate": 0.0,
    "downgrade_every_ms": 0, **TIDY,
}  # fmt: skip

# A small world in which nothing goes wrong: what planted bugs and shrunken failures start from.
CALM: dict[str, Any] = {
    "sidecars": 1, "peers": 3, "quorum": 2, "authorities": 1, "ttl_ms": 1000, "interval_ms": 125,
    "poll_ms": 100, "timeout_ms": 100, "skew_ms": 0, "drift_ppm": 0, "extreme_clocks": False,
    "faults_ms": 6000, "calm_ms": 1000, "delay_ms": 2.0, "slow_rate": 0.0, "loss_rate": 0.0,
    "stale_rate": 0.0, "wipe_every_ms": 0, "cut": "one", "cut_every_ms": 0, "liars": 0,
    "lie": "replay", "crash_every_ms": 0, "authority_crash_every_ms": 0, "authority_stops": False,
    "store_ms": 1.0, "store_failure_rate": 0.0, "step_every_ms": 0, "advance_every_ms": 0,
    "immediate_rate": 0.0, "halt_every_ms": 0, "clear_every_ms": 0, "attack_every_ms": 0,
    "twin_every_ms": 0, "pause_every_ms": 0, "stop_every_ms": 0, "stop_synced": False,
    "misset_every_ms": 0, "torn_rate": 0.0, "old_state_rate": 0.0,
    "thief": "beat", "theft_every_ms": 0, "raided": 1, "raid_every_ms": 0, "tamper_every_ms": 0,
    "freshness": "clock", "reports": True, "beat_threshold": 1, "unacked_ms": 0, "roster": False,
    "hint_rate": 0.0, "wild_clocks": False, "scoped_rate": 0.0, "rotate_every_ms": 0,
    "rotated": "any", "revoke_rate": 0.0, "lied_every_ms": 0, "creep_every_ms": 0,
    "drop_every_ms": 0, "unnamed_every_ms": 0, "standbys": 0, "equal_skips": False, **PLAIN,
}  # fmt: skip


def parse(words: Iterable[str]) -> dict[str, Any]:
    """Parse options such as `name=value`, and `calm` for all of `CALM`.

    Raises:
        ValueError: for an option that there is not, or a value of another type.
    """
    options: dict[str, Any] = {}
    for word in words:
        name, _, value = word.partition("=")
        if word == "calm":
            options |= CALM
        elif name not in CALM:
            raise ValueError(f"there is no option {name!r}")
        else:
            options[name] = _value(name, value)
    return options


def _value(name: str, text: str) -> Any:
    kind = type(CALM[name])
    if kind is bool:
        if text not in ("True", "False"):
            raise ValueError(f"{name} is True or False, not {text!r}")
        return text == "True"
    return kind(text)


def draw(seed: int, rng: Random, **fixed: Any) -> Scenario:
    """Draw a scenario from a seed.

    Args:
        seed: For the record.
        rng: Fresh from the seed; it goes on to drive the run.
        fixed: Options that are not to be drawn, for a test that is about them.
    """
    ttl_ms = rng.choice(TTLS_MS)
    peers = rng.choice((3, 3, 5))

    def sometimes(value: Any, rate: float = 0.5) -> Any:
        """Return the rate of a fault, or 0 to leave the fault out."""
        return value if rng.random() < rate else type(value)()

    authorities = rng.choice((1, 1, 2))
    freshness = rng.choice(FRESHNESS)
    reports = freshness != "clock" or rng.random() < 0.5
    options = {
        "seed": seed,
        "sidecars": rng.choice((1, 2, 2, 3)),
        "peers": peers,
        "quorum": peers // 2 + 1,
        "authorities": authorities,
        "freshness": freshness,
        "reports": reports,
        "beat_threshold": rng.choice((1, authorities)),
        "unacked_ms": sometimes(2 * ttl_ms if reports else 0, 0.3),
        "roster": reports and rng.random() < 0.3,
        "ttl_ms": ttl_ms,
        "interval_ms": ttl_ms // 8,
        "poll_ms": ttl_ms // rng.choice((8, 12, 16)),
        "timeout_ms": ttl_ms // rng.choice((8, 12)),
        "skew_ms": rng.choice((0, ttl_ms // 16, ttl_ms // 8)),
        "drift_ppm": rng.choice((0, 2000, 20_000)),
        "extreme_clocks": rng.random() < 0.5,
        "faults_ms": rng.choice((10, 14, 18)) * ttl_ms // 2,
        "calm_ms": 5 * ttl_ms,
        "hint_rate": sometimes(rng.choice((0.5, 1.0)), 0.3),
        "delay_ms": rng.choice((0.5, 2.0, ttl_ms / 100)),
        "slow_rate": sometimes(rng.choice((0.02, 0.1, 0.3))),
        "loss_rate": sometimes(rng.choice((0.01, 0.05, 0.2))),
        "stale_rate": sometimes(rng.choice((0.05, 0.3))),
        "wipe_every_ms": sometimes(ttl_ms * 3, 0.3),
        "cut": rng.choice(CUTS),
        "cut_every_ms": sometimes(ttl_ms * 2),
        "liars": sometimes(rng.randint(1, peers)),
        "lie": rng.choice(LIES),
        "crash_every_ms": sometimes(ttl_ms * 2),
        "authority_crash_every_ms": sometimes(ttl_ms * 2, 0.3),
        "authority_stops": rng.random() < 0.3,
        "store_ms": rng.choice((0.3, 3.0, ttl_ms / 20)),
        "store_failure_rate": sometimes(0.1, 0.2),
        "step_every_ms": sometimes(ttl_ms, 0.3),
        "advance_every_ms": sometimes(ttl_ms * rng.choice((1, 2, 4)), 0.8),
        "immediate_rate": rng.choice((0.0, 0.5, 1.0)),
        "halt_every_ms": sometimes(ttl_ms * 4, 0.4),
        "scoped_rate": sometimes(0.5),
        "clear_every_ms": sometimes(ttl_ms * 2, 0.7),
        "rotate_every_ms": sometimes(ttl_ms * rng.choice((1, 3)), 0.3),
        "rotated": rng.choice(ROTATED),
        "revoke_rate": rng.choice((0.0, 0.5, 1.0)),
        "attack_every_ms": sometimes(ttl_ms, 0.4),
        "twin_every_ms": sometimes(ttl_ms * 8, 0.15),
        "pause_every_ms": sometimes(ttl_ms * rng.choice((1, 3)), 0.4),
        "stop_every_ms": sometimes(ttl_ms * 4, 0.25),
        "stop_synced": rng.random() < 0.5,
        "misset_every_ms": sometimes(ttl_ms * 4, 0.2),
        "wild_clocks": freshness == "nonce" and rng.random() < 0.5,
        "torn_rate": sometimes(0.5),
        "old_state_rate": sometimes(0.5, 0.3),
        "thief": rng.choice(THIEVES),
        "theft_every_ms": sometimes(ttl_ms, 0.3),
        "raided": rng.choice((1, peers // 2 + 1, peers)),
        "raid_every_ms": sometimes(ttl_ms // 2, 0.25),
        "tamper_every_ms": sometimes(ttl_ms // 2, 0.25),
        **_later(seed, ttl_ms, freshness),
        **_pods(seed, ttl_ms),
    }
    options |= _rounds(seed, options)
    options |= _untidy(seed, options, fixed)
    unknown = fixed.keys() - options.keys()
    assert not unknown, f"no such option: {sorted(unknown)}"
    return Scenario(**(options | fixed))


def _later(seed: int, ttl_ms: int, freshness: Freshness) -> dict[str, Any]:
    """Draw later options separately, so that older seeds give the same scenario as before."""
    rng = Random(f"later {seed}")
    clocks = freshness != "nonce"
    return {
        "lied_every_ms": 3 * ttl_ms if rng.random() < 0.15 and clocks else 0,
        "creep_every_ms": 2 * ttl_ms if rng.random() < 0.2 and clocks else 0,
        "drop_every_ms": ttl_ms // 2 if rng.random() < 0.3 else 0,
        "unnamed_every_ms": 2 * ttl_ms if rng.random() < 0.3 else 0,
        "standbys": rng.choice((0, 0, 0, 0, 1, 2)),
        "equal_skips": False,
    }


def _pods(seed: int, ttl_ms: int) -> dict[str, Any]:
    """Draw accounts, versions and the hostile pod, also separately."""
    rng = Random(f"pods {seed}")
    accounts = rng.choice((*ACCOUNTS, "service", "service", "moving"))
    return {
        "accounts": accounts,
        "move_every_ms": ttl_ms // 3 if accounts == "moving" else 0,
        "evict_every_ms": 3 * ttl_ms if rng.random() < 0.2 else 0,
        "old_sidecars": rng.choice((0, 0, 0, 1, 2)),
        "old_authorities": rng.choice((0, 0, 0, 0, 1)),
        "hostile": rng.choice((*HOSTILE, "mixed")),
        "hostile_every_ms": ttl_ms // rng.choice((2, 8)) if rng.random() < 0.5 else 0,
        "hostile_neighbour": rng.random() < 0.6,
        "accomplice": rng.random() < 0.5,
        "instances_max": rng.choice((0, 8)),
    }


def _rounds(seed: int, drawn: dict[str, Any]) -> dict[str, Any]:
    """Draw what concerns order checks, short beats and the age of reports, also separately."""
    rng, ttl_ms = Random(f"rounds {seed}"), drawn["ttl_ms"]
    options = {
        "few_copies": rng.random() < 0.5,
        "order_loss_rate": rng.choice((0.0, 0.0, 0.3)),
        "downgrade_every_ms": 2 * ttl_ms if rng.random() < 0.25 else 0,
    }
    if rng.random() < 0.3:  # several checks from one beat to the next
        options["poll_ms"] = ttl_ms // 24
    if rng.random() < 0.2:
        options["lie"] = "short-beats"
    if rng.random() < 0.1 and ttl_ms == max(TTLS_MS):  # reports become due by their age
        options["faults_ms"] = LONG_MS
    return options


def _untidy(seed: int, drawn: dict[str, Any], fixed: dict[str, Any]) -> dict[str, Any]:
    """Draw untidy operators and regions, also separately. Such operators sign more often."""
    rng, ttl_ms = Random(f"operators {seed}"), drawn["ttl_ms"]
    if not fixed.get("untidy", rng.random() < UNTIDY_RATE):
        return TIDY
    options = {
        "untidy": True,
        "regions": fixed.get("regions", rng.choice((1, 1, 2))),
        "miss_rate": rng.choice((0.2, 0.5)),
        "absence_rate": rng.choice((0.05, 0.08, 0.12)),
        "newer_file_rate": rng.choice((0.0, 0.5, 1.0, 1.0)),
        "empty_state_rate": rng.choice((0.0, 0.0, 0.5)),
        "rescope_rate": rng.choice((0.0, 1.0, 1.0)),
        "fall_back_rate": rng.choice((0.0, 0.5, 1.0, 1.0)),
        "old_floors_rate": rng.choice((0.0, 0.0, 0.5)),
        "drill_every_ms": rng.choice((0, 2 * ttl_ms)),
        "restart_peers_every_ms": rng.choice((0, 4 * ttl_ms, 4 * ttl_ms)),
        "new_pod_every_ms": rng.choice((0, 0, 4 * ttl_ms)),
        "advance_every_ms": ttl_ms // rng.choice((1, 2)),
        "rotate_every_ms": ttl_ms * rng.choice((0, 2, 2, 3)),
        "rotated": rng.choice((*ROTATED, "epoch", "epoch", "epoch", "epoch", "any")),
        "faults_ms": min(drawn["faults_ms"], 9 * ttl_ms),
    }
    if rng.random() < 0.4:
        options |= {
            "compact_every_ms": 2 * ttl_ms,
            "halt_every_ms": 2 * ttl_ms,
            "clear_every_ms": ttl_ms,
        }
        options |= {"old_sidecars": 0, "old_authorities": 0}  # which cannot read a compaction
    else:
        options["compact_every_ms"] = 0
    if options["regions"] > 1:  # each has one authority and one sidecar, to keep the run cheap
        options |= {"authorities": 2, "beat_threshold": 1, "sidecars": 2, "standbys": 0}
    if rng.random() < 0.5:  # without other faults, sidecars take part in nearly every step
        options |= {name: CALM[name] for name in DISTURBING} | {"absence_rate": 0.12}
        # Some gaps need several rare steps in a row, so these seeds repeat one ceremony.
        options |= rng.choice((
            {"rescope_rate": 1.0, "advance_every_ms": ttl_ms // 2, "rotate_every_ms": 0},
            {"rotated": "epoch", "rotate_every_ms": 3 * ttl_ms // 2, "fall_back_rate": 1.0,
             "newer_file_rate": 1.0, "advance_every_ms": ttl_ms // 2},
        ))  # fmt: skip
    if rng.random() < 0.8:  # after these faults, operators publish all again, which hides gaps
        options |= {"wipe_every_ms": 0, "raid_every_ms": 0, "order_loss_rate": 0.0}
    return options
