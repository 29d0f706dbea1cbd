"""Halts and clears: each rule of the module, and attacks on it."""

import itertools
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.objects import halt, trust
from sidecar.core.objects.halt import NO_HALTS, Order, OrderSet
from sidecar.core.objects.trust import Role, Trust
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host.signer import FileSigner, sign
from tests.support import builders, rotation
from tests.support.builders import NOW

TRUST = builders.make_trust()
HALT = builders.make_order(TRUST)
CLEAR = builders.make_order(TRUST, clears=HALT.body.halt_id, number=2)
OTHER = builders.make_order(TRUST, number=3)


@pytest.mark.parametrize(
    "keys",
    [
        builders.signers(Role.HALT, 1),
        builders.signers(Role.EPOCH, 2),
        builders.signers(Role.ROOT, 2),
    ],
)
def test_any_role_that_may_halt_can_sign_a_halt(keys: list[FileSigner]) -> None:
    assert builders.make_order(TRUST, keys=keys).body.action == "halt"


@pytest.mark.parametrize(
    "keys",
    [
        builders.signers(Role.BEAT, 2),
        builders.signers(Role.RESUME, 3),
        builders.signers(Role.EPOCH, 1),
    ],
)
def test_halt_signed_by_another_role_is_refused(keys: list[FileSigner]) -> None:
    with pytest.raises(ProtocolError):
        builders.make_order(TRUST, keys=keys)


@pytest.mark.parametrize(
    "keys",
    [
        builders.signers(Role.RESUME, 1),
        builders.signers(Role.HALT, 2),
        builders.signers(Role.ROOT, 3),
        [builders.signer(Role.RESUME), builders.signer(Role.HALT)],
    ],
)
def test_stolen_halt_key_cannot_clear(keys: list[FileSigner]) -> None:
    with pytest.raises(ProtocolError):
        builders.make_order(TRUST, clears=HALT.body.halt_id, keys=keys)


def test_halt_relabelled_as_a_clear_is_refused() -> None:
    """The action decides which role must sign, and it is signed itself."""
    body = canonical.dump(builders.order_body(TRUST, clears=HALT.body.halt_id))
    raw = sign(halt.PAYLOAD_TYPE, body, builders.signer(Role.HALT))
    with pytest.raises(ProtocolError):
        halt.open_order(raw, TRUST, NOW)


@pytest.mark.parametrize(
    "change",
    [
        {"domain": "other"},
        {"type": "urn:epochgate:beat:v1"},
        {"action": "clear"},
        {"clears": "0" * 32, "action": "halt"},
    ],
)
def test_order_for_another_domain_is_refused(change: dict[str, Any]) -> None:
    keys = [*builders.signers(Role.HALT, 1), *builders.signers(Role.RESUME, 2)]
    with pytest.raises(ProtocolError) as caught:
        builders.make_order(TRUST, keys=keys, **change)
    assert caught.value.reason is Reason.TYPE_CONFUSION


def test_halt_stays_valid_after_its_key_has_expired() -> None:
    document = builders.make_trust(not_after={Role.HALT: NOW + 1})
    raw = builders.order_bytes(document)
    assert halt.open_order(raw, document, WallMs(NOW + builders.DAY_MS)).body.action == "halt"


def test_expired_key_cannot_sign_an_order_dated_in_the_future() -> None:
    document = builders.make_trust(not_after={Role.HALT: NOW})
    with pytest.raises(ProtocolError) as caught:
        builders.make_order(document, issued_at=NOW + 1)
    assert caught.value.reason is Reason.KEY_REVOKED


def test_revoked_key_cannot_sign_orders() -> None:
    gone = trust.Revoked(keyid=builders.signer(Role.HALT).key_id, reason="stolen", at=NOW)
    with pytest.raises(ProtocolError):
        builders.make_order(builders.make_trust(revoked=(gone,)))


# --- the set


def test_clear_ends_the_halt_it_names_and_no_other() -> None:
    halts = NO_HALTS.union([HALT, OTHER])
    assert set(halts.active) == {HALT, OTHER}
    assert halts.union([CLEAR]).active == (OTHER,)
    assert halts.union([CLEAR]).cleared == {HALT.body.halt_id}


def test_replayed_halt_does_not_come_back_after_its_clear() -> None:
    halts = NO_HALTS.union([HALT]).union([CLEAR]).union([HALT])
    assert halts.active == ()
    assert halts.seq == 2


def test_clear_that_arrives_before_its_halt_still_ends_it() -> None:
    assert NO_HALTS.union([CLEAR]).union([HALT]).active == ()


def test_drill_never_affects_traffic() -> None:
    drill = builders.make_order(TRUST, scope=halt.Scope(kind="drill", value=""))
    halts = NO_HALTS.union([drill])
    assert (halts.seq, halts.active) == (1, ())


@pytest.mark.parametrize("kind", ["service", "route", "model", "tenant", "instance"])
def test_partial_halt_is_in_force(kind: str) -> None:
    order = builders.make_order(
        TRUST, scope=msgspec.convert({"kind": kind, "value": "x"}, halt.Scope)
    )
    halts = NO_HALTS.union([order])
    assert halts.active == (order,)
    assert not halts.stops_everything


def test_a_global_halt_stops_everything_until_it_is_cleared() -> None:
    halts = NO_HALTS.union([HALT])
    assert halts.stops_everything
    assert not halts.union([CLEAR]).stops_everything


def test_orders_beyond_the_expected_number_are_accepted() -> None:
    orders = [_named(number) for number in range(halt.ORDERS_MAX + 1)]
    assert NO_HALTS.union(orders).seq == halt.ORDERS_MAX + 1


def _named(number: int) -> Order:
    return Order(f"{number:064x}", HALT.body, b"")


orders = st.lists(st.sampled_from([HALT, CLEAR, OTHER]), max_size=6)


@given(orders, orders, orders)
def test_the_result_does_not_depend_on_the_order_of_arrival(
    a: list[Order], b: list[Order], c: list[Order]
) -> None:
    ways = [
        NO_HALTS.union(one).union(two).union(three)
        for one, two, three in itertools.permutations((a, b, c))
    ]
    assert len({(way.seq, way.sha256, way.active) for way in ways}) == 1


@given(orders, orders)
def test_orders_are_only_added_and_the_digest_covers_them_all(
    a: list[Order], b: list[Order]
) -> None:
    before, after = NO_HALTS.union(a), NO_HALTS.union(a).union(b)
    assert set(before.orders) <= set(after.orders)
    assert (before.sha256 == after.sha256) == (set(before.orders) == set(after.orders))


def test_digest_of_the_empty_set_never_changes() -> None:
    assert OrderSet().sha256 == canonical.digest(b"[]")


def test_a_stored_order_is_parsed_without_change() -> None:
    assert halt.parse_unverified(HALT.raw) == HALT
    with pytest.raises(ProtocolError):
        halt.parse_unverified(b"{}")


@given(st.binary(max_size=200))
def test_any_bytes_are_an_order_or_a_protocol_error(raw: bytes) -> None:
    with pytest.raises(ProtocolError):
        halt.open_order(raw, TRUST, NOW)


@given(st.data())
def test_any_single_changed_byte_of_the_envelope_is_refused(data: st.DataObject) -> None:
    raw = bytearray(HALT.raw)
    at = data.draw(st.integers(0, len(raw) - 1))
    raw[at] ^= data.draw(st.integers(1, 255))
    with pytest.raises(ProtocolError):
        halt.open_order(bytes(raw), TRUST, NOW)


def after_halt_key_1(*, revoked: bool, at: int = builders.NOW) -> Trust:
    """Return the successor of TRUST in which halt key 1 has lost its role."""
    gone = builders.signer(Role.HALT, 1).key_id
    keyids = tuple(key for key in TRUST.body.roles.halt.keyids if key != gone)
    roles = msgspec.structs.replace(
        TRUST.body.roles, halt=trust.RoleKeys(keyids=keyids, threshold=1)
    )
    body = msgspec.structs.replace(
        TRUST.body,
        version=2,
        prev_sha256=TRUST.sha256,
        issued_at=at,
        roles=roles,
        revoked=(trust.Revoked(keyid=gone, reason="stolen", at=at),) if revoked else (),
    )
    raw = sign(trust.PAYLOAD_TYPE, canonical.dump(body), *builders.signers(Role.ROOT, 2))
    return TRUST.open_successor(raw, builders.NOW)


def test_an_order_stays_valid_after_its_key_was_replaced() -> None:
    """Otherwise a pod that starts later could verify neither an old halt nor its clear."""
    later = after_halt_key_1(revoked=False)
    assert halt.open_order(builders.order_bytes(TRUST), later, builders.NOW).body.action == "halt"


def test_a_key_without_its_former_role_cannot_sign_new_orders() -> None:
    later = after_halt_key_1(revoked=False, at=builders.NOW - 1)
    with pytest.raises(ProtocolError) as caught:
        halt.open_order(builders.order_bytes(TRUST), later, builders.NOW)
    assert caught.value.reason is Reason.KEY_UNKNOWN


def test_an_order_of_a_revoked_key_is_void_unless_it_is_stored() -> None:
    with pytest.raises(ProtocolError) as caught:
        halt.open_order(builders.order_bytes(TRUST), after_halt_key_1(revoked=True), builders.NOW)
    assert caught.value.reason is Reason.KEY_REVOKED


CLEARS_IT = builders.make_order(TRUST, number=2, clears=HALT.body.halt_id)


@pytest.mark.parametrize(
    ("orders", "revoked", "kept"),
    [
        ((HALT,), True, (HALT,)),  # in force: new sidecars wait for it, and that is right
        ((HALT, CLEARS_IT), True, (CLEARS_IT,)),
        (
            (HALT, CLEARS_IT),
            False,
            (HALT, CLEARS_IT),
        ),  # it only lost the role
    ],
)
def test_void_orders_about_a_cleared_halt_are_removed(
    orders: tuple[Order, ...],
    revoked: bool,  # noqa: FBT001
    kept: tuple[Order, ...],
) -> None:
    standing = NO_HALTS.union(orders).without_void(after_halt_key_1(revoked=revoked))
    assert standing == NO_HALTS.union(kept)


def test_a_void_drill_is_removed() -> None:
    drill = builders.make_order(TRUST, scope=halt.Scope(kind="drill", value=""))
    assert OrderSet((drill,)).without_void(after_halt_key_1(revoked=True)) == NO_HALTS


def test_a_void_clear_does_not_end_a_halt() -> None:
    """Revoked resume keys cannot end a halt for sidecars that read the clear now."""
    lost = tuple(
        trust.Revoked(keyid=key.key_id, reason="stolen", at=builders.NOW)
        for key in builders.signers(Role.RESUME, 2)
    )
    both = NO_HALTS.union((HALT, CLEARS_IT))
    assert both.without_void(rotation.make_successor(TRUST, revoked=lost)) == both
    again = builders.make_order(
        TRUST, number=3, clears=HALT.body.halt_id, keys=builders.signers(Role.RESUME, 3)[1:]
    )
    lost = lost[:1]
    standing = both.union((again,)).without_void(rotation.make_successor(TRUST, revoked=lost))
    assert standing == NO_HALTS.union((HALT, again))


def test_an_order_with_another_valid_signature_is_not_void() -> None:
    raw = builders.order_bytes(
        TRUST, keys=[builders.signer(Role.HALT, 1), *builders.signers(Role.ROOT, 2)]
    )
    order = halt.open_order(raw, TRUST, builders.NOW)
    assert not halt.is_void(order, after_halt_key_1(revoked=True))
