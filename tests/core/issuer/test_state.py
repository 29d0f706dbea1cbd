"""The stored state of the issuer."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.issuer import state as issued
from sidecar.core.issuer.state import RESERVED_AHEAD, IssuerState, State
from sidecar.core.objects.trust import Mark, Revoked, Role, Trust
from sidecar.core.reason import ProtocolError, Reason
from tests.support import builders, rotation
from tests.support.builders import NOW

TRUST = builders.make_trust()
KEY = builders.signer(Role.BEAT)
RAW = builders.epoch_bytes(TRUST)
EPOCH = builders.open_epoch(RAW, TRUST)


def fresh(stored: State | None = None) -> IssuerState:
    return IssuerState(TRUST, KEY.key_id, stored)


def decode(raw: bytes, issuer: str = KEY.key_id, domain: str = TRUST.domain) -> State:
    return issued.decode(raw, domain, issuer)


def full() -> IssuerState:
    made = fresh()
    made.adopt_epoch(EPOCH, RAW)
    made.add_orders([builders.make_order(TRUST)])
    return made


def test_stored_state_is_decoded_to_itself() -> None:
    made = full()
    again = fresh(decode(made.encode()))
    assert (again.epoch, again.mark, again.halts) == (made.epoch, made.mark, made.halts)
    assert (again.used, again.generation) == (RESERVED_AHEAD, 1)


@given(st.data())
def test_any_changed_byte_makes_the_state_corrupt(data: st.DataObject) -> None:
    raw = bytearray(full().encode())
    raw[data.draw(st.integers(0, len(raw) - 1))] ^= data.draw(st.integers(1, 255))
    with pytest.raises(ProtocolError) as caught:
        decode(bytes(raw))
    assert caught.value.reason is Reason.STATE_CORRUPT


@given(st.integers(0, 500))
def test_a_truncated_state_is_corrupt(length: int) -> None:
    with pytest.raises(ProtocolError) as caught:
        decode(full().encode()[:length])
    assert caught.value.reason is Reason.STATE_CORRUPT


def test_a_state_of_another_key_or_domain_is_corrupt() -> None:
    """The numbers in it belong to another authority."""
    raw = full().encode()
    for issuer, domain in (("0" * 64, TRUST.domain), (KEY.key_id, "other")):
        with pytest.raises(ProtocolError) as caught:
            decode(raw, issuer, domain)
        assert caught.value.reason is Reason.STATE_CORRUPT


def test_a_state_of_another_type_is_corrupt() -> None:
    body = canonical.dump(msgspec.structs.replace(decode(full().encode()), type="other"))
    with pytest.raises(ProtocolError):
        decode(canonical.digest(body).encode() + b"\n" + body)


def test_number_is_used_only_after_its_reservation_was_stored() -> None:
    made = fresh()
    assert made.must_store
    with pytest.raises(AssertionError, match="reserve first"):
        made.use_number("0" * 64)
    made.encode()
    made.on_store_failed()
    with pytest.raises(AssertionError, match="reserve first"):
        made.use_number("0" * 64)
    made.encode()
    made.on_stored()
    made.use_number("0" * 64)
    assert (made.used, made.prev_sha256, made.must_store) == (1, "0" * 64, False)


def test_failed_write_is_tried_again() -> None:
    made = full()
    made.encode()
    made.on_store_failed()
    assert made.must_store


def test_epochs_only_go_forward() -> None:
    made = full()
    with pytest.raises(AssertionError, match="only go forward"):
        made.adopt_epoch(EPOCH, RAW)


def test_the_number_of_an_own_beat_on_a_peer_counts_as_used() -> None:
    made = fresh()
    assert made.observe_own_beat(builders.make_beat(TRUST, EPOCH, seq=7))
    assert not made.observe_own_beat(builders.make_beat(TRUST, EPOCH, seq=5))
    assert made.used == 7
    assert made.prev_sha256 == builders.make_beat(TRUST, EPOCH, seq=7).sha256


def test_another_beat_with_the_latest_number_is_a_conflict() -> None:
    made = fresh()
    one = builders.make_beat(TRUST, EPOCH, seq=7)
    assert not made.find_beat_conflict(one)
    made.observe_own_beat(one)
    assert not made.find_beat_conflict(one)
    assert made.find_beat_conflict(builders.make_beat(TRUST, EPOCH, seq=7, ttl_ms=1))
    assert not made.find_beat_conflict(builders.make_beat(TRUST, EPOCH, seq=6))


def test_own_beats_are_recognised_after_the_key_expired() -> None:
    raw = builders.beat_bytes(TRUST, EPOCH, seq=9)
    assert issued.open_own_beat(raw, KEY.key_id, KEY.public).seq == 9
    other = builders.beat_bytes(TRUST, EPOCH, number=2)
    with pytest.raises(ProtocolError):
        issued.open_own_beat(other, KEY.key_id, KEY.public)


@given(st.binary(max_size=100))
def test_any_bytes_are_an_own_beat_or_a_protocol_error(raw: bytes) -> None:
    with pytest.raises(ProtocolError):
        issued.open_own_beat(raw, KEY.key_id, KEY.public)


# --- trust documents


SECOND = rotation.make_successor(TRUST)
THIRD = rotation.make_successor(SECOND)
RIVAL = rotation.make_successor(TRUST, expires=TRUST.body.expires + 1)


def rotated() -> State:
    """Return the state after two rotations."""
    made = full()
    made.add_trust(TRUST, SECOND)
    made.add_trust(SECOND, THIRD)
    return decode(made.encode())


def in_force(pinned: Trust, state: State | None) -> Trust:
    return issued.trust_in_force(pinned, state, NOW)


def test_the_pinned_document_is_in_force_until_a_newer_one_is_stored() -> None:
    assert in_force(TRUST, None) == TRUST
    assert in_force(TRUST, decode(full().encode())) == TRUST


def test_a_stored_document_is_newer_than_the_old_pinned_file() -> None:
    state = rotated()
    assert in_force(TRUST, state) == THIRD
    assert in_force(SECOND, state) == THIRD
    assert in_force(THIRD, state) == THIRD
    again = IssuerState(THIRD, KEY.key_id, state)
    assert again.documents == {1: TRUST.raw, 2: SECOND.raw, 3: THIRD.raw}
    assert again.epoch == EPOCH
    assert decode(again.encode()).trusts == state.trusts


def test_a_newer_pinned_file_replaces_the_stored_document() -> None:
    state = decode(full().encode())
    assert in_force(THIRD, state) == THIRD
    made = IssuerState(THIRD, KEY.key_id, state)
    assert made.dirty
    after = decode(made.encode())
    assert after.trust == builders.trust_ref(THIRD)
    assert after.trusts == (TRUST.raw.decode(), THIRD.raw.decode())
    assert in_force(TRUST, after) == THIRD


@pytest.mark.parametrize("pinned", [RIVAL, builders.make_trust(expires=NOW + 1), TRUST])
def test_a_pinned_file_that_contradicts_the_stored_document_is_an_error(pinned: Trust) -> None:
    """The file contains another version 1 or 2."""
    state = rotated()
    if pinned is TRUST:
        state = decode(IssuerState(SECOND, KEY.key_id, None).encode())
        state = msgspec.structs.replace(state, trusts=())  # as earlier releases stored it
    with pytest.raises(ProtocolError) as caught:
        in_force(pinned, state)
    assert caught.value.reason is Reason.EQUIVOCATION


def test_state_without_trust_documents_can_be_read() -> None:
    raw = full().encode().partition(b"\n")[2]
    before = msgspec.json.decode(raw)
    del before["trust"], before["trusts"]
    body = canonical.encode(before)
    state = decode(canonical.digest(body).encode() + b"\n" + body)
    assert (in_force(TRUST, state), fresh(state).epoch) == (TRUST, EPOCH)


def test_the_number_of_stored_trust_documents_is_limited(monkeypatch) -> None:
    monkeypatch.setattr(issued, "DOCUMENTS_MAX", 8)
    made, before = fresh(), TRUST
    for _ in range(issued.DOCUMENTS_MAX + 3):
        after = rotation.make_successor(before)
        made.add_trust(before, after)
        before = after
    state = decode(made.encode())
    assert len(state.trusts) == issued.DOCUMENTS_MAX
    assert in_force(TRUST, state) == before
    assert min(made.documents) == before.version - issued.DOCUMENTS_MAX + 1


# --- floors


def floored(seq: int, sha256: str, *, keys: bool = False, **changes: Any) -> Trust:
    other = {Role.EPOCH: rotation.other_keys(Role.EPOCH)} if keys else None
    mark = Mark(seq=seq, sha256=sha256)
    return rotation.make_successor(TRUST, other, floors=rotation.floors(mark, **changes))


@pytest.mark.parametrize(
    ("seq", "sha256", "keys", "held"),
    [
        (1, EPOCH.sha256, True, True),  # endorsed
        (1, EPOCH.sha256, False, True),
        (1, "0" * 64, False, False),  # root says that another one is number 1
        (7, "0" * 64, False, False),  # above ours
    ],
)
def test_an_epoch_that_differs_from_the_floor_is_dropped(
    seq: int,
    sha256: str,
    keys: bool,  # noqa: FBT001
    held: bool,  # noqa: FBT001
) -> None:
    made = full()
    made.add_trust(TRUST, floored(seq, sha256, keys=keys))
    assert (made.epoch == EPOCH) is held
    assert made.mark is not None
    assert (made.mark.seq, made.mark.sha256) == (seq, sha256)
    again = IssuerState(floored(seq, sha256, keys=keys), KEY.key_id, decode(made.encode()))
    assert (again.epoch, again.mark) == (made.epoch, made.mark)


@pytest.mark.parametrize("keys", [True, False])
def test_a_mark_above_the_floor_falls_back_only_when_the_epoch_keys_changed(
    keys: bool,  # noqa: FBT001
) -> None:
    made = fresh()
    second = builders.make_epoch(TRUST, EPOCH)
    made.adopt_epoch(second, builders.epoch_bytes(TRUST, EPOCH))
    made.add_trust(TRUST, floored(1, EPOCH.sha256, keys=keys))
    assert made.mark is not None
    assert made.mark.seq == (1 if keys else 2)
    assert made.epoch == (None if keys else second)


def test_no_epoch_below_the_floor_can_be_adopted() -> None:
    made = IssuerState(floored(2, "0" * 64), KEY.key_id, None)
    with pytest.raises(AssertionError, match="below the floor"):
        made.adopt_epoch(EPOCH, RAW)


def test_beat_numbers_start_above_the_floor_of_the_key() -> None:
    trust = floored(1, EPOCH.sha256, beat={KEY.key_id: 5000})
    assert IssuerState(trust, KEY.key_id, None).used == 5000
    made = fresh()
    made.add_trust(TRUST, trust)
    assert made.used == 5000


def test_a_stored_document_opens_whatever_the_clock_shows() -> None:
    assert issued.trust_in_force(TRUST, rotated(), WallMs(NOW + 10_000 * builders.DAY_MS)) == THIRD


# --- orders of a key that was revoked

GONE = Revoked(keyid=builders.signer(Role.HALT, 1).key_id, reason="stolen", at=NOW)
LATER = rotation.make_successor(TRUST, revoked=(GONE,))
VOIDED = builders.make_order(TRUST)
SETTLES = builders.make_order(LATER, number=2, clears=VOIDED.body.halt_id)


def test_a_void_halt_is_named_until_it_is_cleared() -> None:
    """The halt may have been intended. After its clear, new sidecars would wait for it."""
    made = fresh()
    made.add_orders([VOIDED])
    made.add_trust(TRUST, LATER)
    assert made.halts.orders == (VOIDED,)
    assert made.add_orders([SETTLES])
    assert made.halts.orders == (SETTLES,)
    assert decode(made.encode()).halts == (SETTLES.raw.decode(),)


def test_a_cleared_halt_is_no_longer_named_once_its_key_is_revoked() -> None:
    made = fresh()
    made.add_orders([VOIDED, SETTLES])
    before = decode(made.encode())
    made.add_trust(TRUST, LATER)
    assert made.halts.orders == (SETTLES,)
    again = IssuerState(LATER, KEY.key_id, before)  # the operator pinned it before the next start
    assert again.halts.orders == (SETTLES,)
    assert again.dirty
