"""`epochgate evidence` on the state folder of a sidecar."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from sidecar.cli.evidence import evidence
from sidecar.core import envelope
from sidecar.core.follower import events
from sidecar.core.follower.state import FollowerState
from sidecar.core.objects import beat
from sidecar.core.objects.trust import Role
from sidecar.core.peers import high_water_marks
from sidecar.gate.lease.marks_file import FILE
from tests.support import builders, rotation

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
TWINS = tuple(builders.beat_bytes(TRUST, EPOCH, seq=7, interval_ms=ms) for ms in (500, 501))


def conflict(state: FollowerState) -> events.Conflict:
    """Return the conflict between two beats with number 7."""
    _, found = [state.check_equivocation(builders.open_beat(raw, TRUST), raw) for raw in TWINS]
    assert found is not None
    return found


@pytest.fixture
def state() -> FollowerState:
    """Return the state of a sidecar that has seen two beats with the same number."""
    state = FollowerState(TRUST, None)
    state.latch(conflict(state))
    return state


def ask(folder: Path, state: FollowerState, *options: str) -> Result:
    (folder / FILE).write_bytes(state.encode())
    return CliRunner().invoke(evidence, ["--state", str(folder), *options])


def test_both_sides_of_a_contradiction_are_shown(tmp_path: Path, state: FollowerState) -> None:
    done = ask(tmp_path, state)
    assert done.exit_code == 0
    assert "EG803" in done.output
    assert done.output.count("epochgate.beat.v1+json 7 ") == 2


def test_signers_are_named_only_if_the_trust_document_is_at_hand(tmp_path, state) -> None:
    digits = builders.signer(Role.BEAT, 1).key_id[:16]
    assert ask(tmp_path, state).output.count(f"{digits}; not checked here") == 2
    keys = rotation.with_holders({(Role.BEAT, 1): "East"})
    raw = builders.trust_bytes(version=2, prev_sha256=TRUST.sha256, keys=keys)
    state.successor = TRUST.open_successor(raw, builders.NOW)
    state.adopt_successor()
    assert ask(tmp_path, state).output.count(f"East ({digits}); 1 of 2 beat keys") == 2


def test_the_envelopes_verify_by_themselves(tmp_path: Path, state: FollowerState) -> None:
    """A third party needs only the trust document."""
    (found,) = json.loads(ask(tmp_path, state, "-o", "json").output)
    raws = [item["envelope"].encode() for item in found["objects"]]
    assert set(raws) == set(TWINS)
    says = [builders.open_beat(raw, TRUST) for raw in raws]
    assert len({item.seq for item in says}) == 1
    assert len({item.sha256 for item in says}) == 2


def test_the_envelopes_are_written_as_they_were_received(
    tmp_path: Path, state: FollowerState
) -> None:
    ask(tmp_path, state, "--out", str(tmp_path / "out"))
    kept = {path.read_bytes() for path in (tmp_path / "out").iterdir()}
    assert kept == set(TWINS)
    assert all(envelope.parse(raw, beat.MAX_BYTES).signatures for raw in kept)


def test_cleared_contradictions_are_shown_as_cleared(tmp_path: Path, state: FollowerState) -> None:
    name = conflict(FollowerState(TRUST, None)).evidence
    state.add_orders([builders.make_order(TRUST, clears=name)])
    (found,) = json.loads(ask(tmp_path, state, "-o", "json").output)
    assert (found["evidence"], found["cleared"]) == (name, True)


def test_without_contradictions_a_message_is_printed(tmp_path: Path) -> None:
    assert "no contradiction" in ask(tmp_path, FollowerState(TRUST, None)).output


def test_damaged_marks_are_refused_and_left_alone(tmp_path: Path, state: FollowerState) -> None:
    raw = state.encode()[:-2]
    (tmp_path / FILE).write_bytes(raw)
    done = CliRunner().invoke(evidence, ["--state", str(tmp_path)])
    assert done.exit_code == 80
    assert "keep the file" in done.output
    assert (tmp_path / FILE).read_bytes() == raw


@pytest.mark.parametrize(("options", "code"), [([], 64), (["--state", "nowhere"], 65)])
def test_missing_options_and_files_are_errors(options: list[str], code: int) -> None:
    assert CliRunner().invoke(evidence, options).exit_code == code


def test_an_unknown_state_file_format_is_an_error(tmp_path: Path) -> None:
    (tmp_path / FILE).write_bytes(high_water_marks.TYPE.encode())
    assert CliRunner().invoke(evidence, ["--state", str(tmp_path)]).exit_code == 80


def test_two_epochs_with_one_number_are_shown(tmp_path: Path) -> None:
    state = FollowerState(TRUST, None)
    twins = tuple(builders.epoch_bytes(TRUST, reason=reason) for reason in ("one", "two"))
    state.latch(replace(conflict(state), envelopes=twins))
    assert ask(tmp_path, state).output.count("in-toto+json 1 ") == 2
