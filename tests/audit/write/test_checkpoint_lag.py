"""The age of unsigned and unacknowledged records holds the gate, and lifts the hold again."""

import asyncio
import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sidecar.audit.format import checkpoints
from sidecar.audit.write import checkpoint_lag
from sidecar.audit.write.checkpoint_lag import CheckpointLag, RecordAges
from sidecar.audit.write.journal import Journal
from sidecar.core.decision.gate import Gate, closed_reason
from sidecar.core.decision.snapshot import Snapshot
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.log import cosignature
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.log.cosignature import Cosignature, WitnessKey, WitnessPolicy
from sidecar.core.log.merkle import Tree, leaf_hash
from sidecar.core.objects.epoch import Audit
from sidecar.core.objects.trust import Role
from sidecar.core.reason import Reason
from sidecar.core.rules.profile import BASELINE
from sidecar.runtime.host.signer import FileSigner
from tests.audit import journals
from tests.audit.journals import DENIAL, HEAD, KEY, SIGNER
from tests.support import builders

WITNESS = builders.signer(Role.WITNESS)
BY = WitnessPolicy({WITNESS.public: None}, 1)


def at(ms: int) -> BootNs:
    return builders.now(ms).boot


def test_the_age_of_a_record_counts_from_the_check_before_it_was_seen() -> None:
    ages = RecordAges(0, at(0))
    ages.update(0, at(100))
    assert ages.waiting_since(0) is None
    ages.update(3, at(200))
    ages.update(5, at(300))
    assert ages.waiting_since(0) == at(100)
    assert ages.waiting_since(2) == at(100)
    assert ages.waiting_since(3) == at(200)
    assert ages.waiting_since(5) is None


def test_records_of_an_earlier_process_have_the_given_age() -> None:
    ages = RecordAges(4, at(0))
    ages.update(4, at(900))
    ages.update(5, at(1000))
    assert (ages.waiting_since(3), ages.waiting_since(4)) == (at(0), at(900))


def test_exempt_records_are_not_late_until_more_records_arrive() -> None:
    ages = RecordAges(0, at(0))
    ages.exempt(2)
    ages.update(2, at(100))
    assert ages.waiting_since(0) is None
    ages.update(3, at(200))
    assert ages.waiting_since(0) == at(100)


@settings(max_examples=40, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 3), st.integers(1, 50)), min_size=20, max_size=60))
def test_the_age_of_a_record_is_never_underestimated(steps: list[tuple[int, int]]) -> None:
    """This also holds after marks were merged because there were too many."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(checkpoint_lag, "MARKS_MAX", 8)
        ages, now, born = RecordAges(0, at(0)), 0, list[BootNs]()
        for more, pause in steps:
            # Between two looks: right after the first of them, for all that anybody knows.
            born += [at(now)] * more
            now += pause
            ages.update(len(born), at(now))
            assert len(ages._marks) <= 9
        for covered in range(len(born) + 1):
            oldest = ages.waiting_since(covered)
            assert (oldest is None) == (covered == len(born))
            assert oldest is None or oldest <= born[covered]


class Rig:
    """A journal, a gate under an epoch with limits, and the check between them."""

    def __init__(self, folder: Path, checkpoint_ms: int, unacked_ms: int) -> None:
        self.ms = 0
        self.noted = False
        self.journal = journals.open_journal(folder)
        self.head: Checkpoint | None = None
        self.gate = Gate(self.changed)
        self.recorder = journals.make_recorder(self.journal, self.gate)
        demands = Audit(
            max_checkpoint_age_ms=checkpoint_ms, max_unacked_ms=unacked_ms, overflow="contain"
        )
        snapshot = journals.make_snapshot()
        epoch = builders.make_epoch(builders.make_trust(), audit=demands)
        self.gate.publish(replace(snapshot, epoch=epoch, witnesses=BY))
        self.lag = CheckpointLag(
            self.journal, KEY, checkpoint=lambda: self.head, snapshot=lambda: self.gate.snapshot,
            place_hold=self.gate.place_hold, lift_hold=self.gate.lift_hold, clock=self.now,
            has_witnesses=False,
        )  # fmt: skip
        self.noted = True

    def now(self) -> Now:
        return builders.now(self.ms)

    def changed(self, snapshot: Snapshot) -> None:
        """As in a sidecar: each change of state is a record."""
        if self.noted:
            held = [hold.reason.code for hold in snapshot.holds]
            self.recorder.record_state_change("transition", {"holds": list(held)}, self.now())

    def write(self, count: int = 1) -> None:
        for _ in range(count):
            assert self.recorder.record_decision(DENIAL, HEAD, None, self.now()) is not None

    def sign(self, size: int | None = None) -> Checkpoint:
        tree = Tree()
        for line in list(self.journal.unsequenced)[: self.journal.seq if size is None else size]:
            tree.append(leaf_hash(line))
        self.head = Checkpoint(KEY.name, tree.size, tree.root())
        return self.head

    def cosign(self, *keys: FileSigner, size: int | None = None) -> None:
        made = self.sign(size)
        lines = ""
        for key in keys:
            signature = key.sign(cosignature.signed_message(made.text(), 1))
            lines += Cosignature(WitnessKey("w", key.public), 1, signature).line
        raw = checkpoints.sign_checkpoint(made, SIGNER) + lines
        checkpoints.write_cosigned(self.journal.folder, raw.encode())

    def look(self, ms: int, *, read: bool = True) -> list[Reason]:
        """What is held then."""
        self.ms = ms
        if read:
            self.lag._read_cosigned(BY, self.now().wall)
        self.lag.check(self.now())
        return [hold.reason for hold in self.gate.snapshot.holds]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    return tmp_path / "audit"


@pytest.fixture
def rigs(folder: Path) -> Iterator[dict[str, Rig]]:
    made: dict[str, Rig] = {}
    yield made
    for rig in made.values():
        rig.journal.close()


def rig_of(rigs: dict[str, Rig], folder: Path, signed_ms: int, acked_ms: int) -> Rig:
    rigs["it"] = rig = Rig(folder, signed_ms, acked_ms)
    return rig


@pytest.mark.parametrize(
    ("limits", "reason"),
    [((1000, 0), Reason.CHECKPOINT_STALE), ((0, 1000), Reason.CHECKPOINT_UNACKED)],
)
def test_a_record_that_waits_too_long_holds_the_gate_until_it_is_covered(
    rigs: dict[str, Rig], folder: Path, limits: tuple[int, int], reason: Reason
) -> None:
    rig = rig_of(rigs, folder, *limits)
    assert rig.look(100) == []
    rig.write()
    assert rig.look(200) == []
    assert rig.look(1100) == []
    assert rig.look(1101) == [reason], "a thousand milliseconds after the look before it came"
    assert closed_reason(rig.gate.snapshot, rig.now()) is reason
    rig.cosign(WITNESS, size=1)
    assert rig.look(1200) == []
    assert closed_reason(rig.gate.snapshot, rig.now()) is None


def test_the_records_of_a_hold_neither_prolong_nor_repeat_it(
    rigs: dict[str, Rig], folder: Path
) -> None:
    rig = rig_of(rigs, folder, 1000, 1000)
    rig.write()
    assert len(rig.look(5000)) == 2
    rig.cosign(WITNESS, size=1)
    assert rig.journal.seq > 1, "that it is held is a record"
    assert rig.look(5100) == []
    for ms in range(6000, 600_000, 500):
        assert rig.look(ms) == [], "nobody asks for anything, and nothing is late"


def test_an_idle_log_has_no_lag(rigs: dict[str, Rig], folder: Path) -> None:
    rig = rig_of(rigs, folder, 1, 1)
    rig.write()
    rig.cosign(WITNESS)
    for ms in (1, 1000, 10**9):
        assert rig.look(ms) == []


def test_without_limits_the_gate_is_never_held(rigs: dict[str, Rig], folder: Path) -> None:
    rig = rig_of(rigs, folder, 0, 0)
    rig.write()
    assert rig.look(10**9) == []


def test_a_profile_sets_limits_like_an_epoch_and_may_require_more_witnesses(
    rigs: dict[str, Rig], folder: Path
) -> None:
    rig = rig_of(rigs, folder, 0, 0)
    profile = replace(BASELINE, checkpoint_age_ms=2000, unacked_ms=1000, witnesses=2)
    rig.gate.publish(replace(rig.gate.snapshot, profile=profile))
    rig.write()
    assert rig.look(1500, read=False) == [Reason.CHECKPOINT_UNACKED]
    assert rig.look(2500, read=False) == [Reason.CHECKPOINT_STALE, Reason.CHECKPOINT_UNACKED]
    rig.cosign(WITNESS)
    cosigners = rig.gate.snapshot.witness_policy
    assert (BY.threshold, cosigners.threshold) == (1, 2)
    rig.lag._read_cosigned(cosigners, rig.now().wall)
    assert rig.look(2600, read=False) == [Reason.CHECKPOINT_UNACKED]


def test_the_hold_ends_when_the_limit_is_removed(rigs: dict[str, Rig], folder: Path) -> None:
    rig = rig_of(rigs, folder, 0, 1000)
    rig.write()
    assert rig.look(5000) == [Reason.CHECKPOINT_UNACKED]
    rig.gate.publish(replace(journals.make_snapshot(), witnesses=BY))
    assert rig.look(5001) == []


@pytest.mark.parametrize("spoilt", ["witness", "nobody", "log", "rubbish", "other log"])
def test_only_signatures_of_the_log_and_its_witnesses_together_acknowledge(
    rigs: dict[str, Rig], folder: Path, spoilt: str
) -> None:
    rig = rig_of(rigs, folder, 0, 1000)
    rig.write()
    other = FileSigner(bytes(32))
    rig.cosign(*{"witness": [other], "nobody": []}.get(spoilt, [WITNESS]))
    path = folder / checkpoints.COSIGNED
    raw = path.read_text()
    if spoilt == "log":
        forged = checkpoints.sign_checkpoint(rig.sign(), other)
        path.write_text(forged + raw.splitlines()[-1] + "\n")
    if spoilt == "rubbish":
        path.write_bytes(b"\xff")
    if spoilt == "other log":
        path.write_text(raw.replace("pod-1", "pod-2"))
    assert rig.look(5000) == [Reason.CHECKPOINT_UNACKED]
    rig.cosign(WITNESS)
    assert rig.look(5100) == []


def test_one_witness_does_not_count_as_two(rigs: dict[str, Rig], folder: Path) -> None:
    rig = rig_of(rigs, folder, 0, 1000)
    second = builders.signer(Role.WITNESS, 2)
    both = WitnessPolicy({WITNESS.public: None, second.public: None}, 2)
    rig.write()
    rig.cosign(WITNESS, WITNESS)
    rig.lag._read_cosigned(both, rig.now().wall)
    assert rig.lag.acked == 0
    rig.cosign(WITNESS, second)
    rig.lag._read_cosigned(both, rig.now().wall)
    assert rig.lag.acked == 1


@pytest.mark.parametrize(("age_ms", "held"), [(900, False), (1100, True), (None, True)])
def test_records_of_an_earlier_process_count_from_its_last_acknowledgement(
    rigs: dict[str, Rig],
    folder: Path,
    age_ms: int | None,
    held: bool,  # noqa: FBT001
) -> None:
    journals.make_journal(folder, records=5, signed=5)
    if age_ms is not None:
        (folder / checkpoints.COSIGNED).write_bytes(b"")
        when_ns = (builders.now().wall - age_ms) * NS_PER_MS
        os.utime(folder / checkpoints.COSIGNED, ns=(when_ns, when_ns))
    rig = rig_of(rigs, folder, 0, 1000)
    assert rig.look(0) == ([Reason.CHECKPOINT_UNACKED] if held else [])


async def test_it_checks_periodically_and_at_once_when_the_epoch_changes(
    rigs: dict[str, Rig], folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(checkpoint_lag, "PERIOD_S", 30)
    rig = rig_of(rigs, folder, 0, 1000)
    rig.write()
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        task = tasks.create_task(rig.lag.run())
        while rig.lag._cosigned._count == 0:
            await asyncio.sleep(0.001)
        rig.ms = 5000
        strict = Audit(max_checkpoint_age_ms=0, max_unacked_ms=1, overflow="contain")
        epoch = builders.make_epoch(builders.make_trust(), audit=strict)
        rig.gate.publish(replace(rig.gate.snapshot, epoch=epoch, holds=()))
        rig.lag.on_snapshot(rig.gate.snapshot)
        while not rig.gate.snapshot.holds:
            await asyncio.sleep(0.001)
        task.cancel()


async def test_the_lag_grows_while_the_disk_hangs(
    rigs: dict[str, Rig], folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Reading the cosigned checkpoint never returns, but the gate is held nevertheless."""
    monkeypatch.setattr(checkpoint_lag, "PERIOD_S", 0.01)
    rig = rig_of(rigs, folder, 0, 1000)
    rig.write()
    hanging = asyncio.get_running_loop().create_future()
    monkeypatch.setattr(
        asyncio.get_running_loop(), "run_in_executor", lambda *_: hanging, raising=False
    )
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        task = tasks.create_task(rig.lag.run())
        rig.ms = 5000
        while not rig.gate.snapshot.holds:
            await asyncio.sleep(0.001)
        task.cancel()
    hanging.cancel()


def test_a_failed_journal_does_not_end_the_check(folder: Path) -> None:
    """The failed journal holds the gate already; an error in the check would end the process."""
    journal = Journal(folder, journals.SEGMENT_BYTES)
    gate = Gate()
    watching = CheckpointLag(
        journal, KEY, checkpoint=lambda: None, snapshot=lambda: gate.snapshot,
        place_hold=gate.place_hold,
        lift_hold=gate.lift_hold, clock=builders.now, has_witnesses=True,
    )  # fmt: skip
    watching.check(builders.now(10**9))
    assert gate.snapshot.holds == ()
    journal.close()


async def test_a_covered_log_is_not_checked_and_its_next_record_counts_from_its_arrival(
    rigs: dict[str, Rig], folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(checkpoint_lag, "PERIOD_S", 0.001)
    rig = rig_of(rigs, folder, 1000, 0)
    rig.write()
    rig.sign()
    rig.journal.unsequenced.clear()
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        task = tasks.create_task(rig.lag.run())
        await asyncio.sleep(0)
        assert rig.lag._is_resting
        rig.ms = 60_000
        rig.write()
        rig.ms = 60_900
        while rig.lag._signed._updated < at(60_900):
            await asyncio.sleep(0.001)
        assert rig.gate.snapshot.holds == ()
        rig.ms = 61_001
        while not rig.gate.snapshot.holds:
            await asyncio.sleep(0.001)
        task.cancel()
