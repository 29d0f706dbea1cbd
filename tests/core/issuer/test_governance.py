"""The entries of the governance log."""

import pytest

from sidecar.core import canonical, envelope
from sidecar.core.issuer import governance
from sidecar.core.issuer.events import Condition, Conflict, Recorded, RecordFailed
from sidecar.core.issuer.governance import GovernanceTracker
from sidecar.core.issuer.state import IssuerState
from sidecar.core.log import record
from sidecar.core.objects import halt
from sidecar.core.objects.trust import LogHead, Role
from tests.core.issuer_world import GOVERNANCE, KEY, LOG_KEY
from tests.support import builders, rotation

TRUST = builders.make_trust()
SECOND = rotation.make_successor(TRUST)
EPOCH_RAW = builders.epoch_bytes(TRUST)
EPOCH = builders.open_epoch(EPOCH_RAW, TRUST)


def fresh(*recorded: str) -> GovernanceTracker:
    return GovernanceTracker(GOVERNANCE, LOG_KEY.key_id, recorded)


def issued_with(*orders: halt.Order, raw: bytes = EPOCH_RAW) -> IssuerState:
    state = IssuerState(TRUST, KEY.key_id, None)
    state.adopt_epoch(EPOCH, raw)
    state.add_orders(list(orders))
    return state


def ids(role: Role, *numbers: int) -> list[str]:
    return sorted(builders.signer(role, number).key_id for number in numbers)


def head(size: int, root: str = "0" * 64, origin: str = GOVERNANCE) -> LogHead:
    return LogHead(origin=origin, size=size, root=root)


def test_entries_for_trust_and_epoch_contain_number_digest_and_signers() -> None:
    one, two = fresh().take_new_entries(issued_with(), ())
    assert (one.kind, one.detail["number"], one.detail["sha256"]) == ("trust", 1, TRUST.sha256)
    assert one.detail["by"] == ids(Role.ROOT, 1, 2)
    assert (two.kind, two.detail["number"], two.detail["sha256"]) == ("epoch", 1, EPOCH.sha256)
    assert two.detail["by"] == ids(Role.EPOCH, 1, 2)


def test_an_entry_for_an_order_contains_scope_and_reason() -> None:
    order = builders.make_order(TRUST, reason="a leak", reason_code="security")
    *_, found = fresh().take_new_entries(issued_with(order), ())
    said = order.body
    assert found.kind == "halt"
    assert found.detail == {
        "number": said.seq, "sha256": order.sha256, "id": said.halt_id, "clears": None,
        "scope": {"kind": said.scope.kind, "value": said.scope.value}, "code": "security",
        "reason": "a leak", "requested_by": said.requested_by, "by": ids(Role.HALT, 1),
    }  # fmt: skip


def test_each_object_is_returned_once() -> None:
    book, state = fresh(), issued_with(builders.make_order(TRUST))
    conflict = Conflict("epoch", 3, ("b" * 64, "a" * 64))
    assert [entry.kind for entry in book.take_new_entries(state, (conflict, None))] == [
        "trust", "epoch", "halt", "conflict",
    ]  # fmt: skip
    assert book.take_new_entries(state, (conflict,)) == ()


def test_existing_entries_are_not_repeated_after_a_restart() -> None:
    state = issued_with(builders.make_order(TRUST))
    conflict = Conflict("trust", 2, ("b" * 64, "a" * 64))
    first = fresh().take_new_entries(state, (conflict,))
    # As it is read back: through the bytes of a record, where a tuple has become a list.
    read = [canonical.parse(canonical.encode(entry.detail), record.MAX_BYTES) for entry in first]
    names = [
        governance.entry_name(entry.kind, detail)
        for entry, detail in zip(first, read, strict=True)
        if isinstance(detail, dict)
    ]
    assert len(set(names)) == 4
    assert fresh(*names).take_new_entries(state, (conflict,)) == ()


def test_a_conflict_has_one_entry_in_any_order_of_its_digests() -> None:
    book, state = fresh(), issued_with()
    book.take_new_entries(state, (Conflict("epoch", 3, ("b" * 64, "a" * 64)),))
    assert book.take_new_entries(state, (Conflict("epoch", 3, ("a" * 64, "b" * 64)),)) == ()


def test_each_adopted_trust_document_has_one_entry() -> None:
    book, state = fresh(), issued_with()
    state.add_trust(TRUST, SECOND)
    kinds = [(entry.kind, entry.detail["number"]) for entry in book.take_new_entries(state, ())]
    assert kinds == [("trust", 1), ("trust", 2), ("epoch", 1)]
    third = rotation.make_successor(SECOND)
    state.add_trust(SECOND, third)
    (found,) = book.take_new_entries(state, ())
    assert (found.kind, found.detail["sha256"]) == ("trust", third.sha256)


def test_a_key_id_without_a_valid_signature_is_no_signer() -> None:
    sealed = envelope.parse(EPOCH_RAW, 2**20)
    (key, signature), *rest = sealed.signatures
    other = builders.signer(Role.EPOCH, 3).key_id
    forged = envelope.assemble(
        sealed.payload_type,
        sealed.unverified_payload,
        {**dict(rest), key: signature, other: signature},
    )
    _, found = fresh().take_new_entries(issued_with(raw=forged), ())
    assert found.detail["by"] == ids(Role.EPOCH, 1, 2)


def test_the_largest_order_fits_into_a_record() -> None:
    order = builders.make_order(TRUST, reason="\u20ac" * 512, reason_code="\u20ac" * 512)
    assert len(order.raw) > halt.MAX_BYTES
    *_, found = fresh().take_new_entries(issued_with(order), ())
    assert len(canonical.encode(found.detail)) < record.MAX_BYTES // 8


def test_before_its_first_checkpoint_the_log_permits_no_beat() -> None:
    assert fresh().is_unusable


def test_the_conditions_name_the_error_of_the_log() -> None:
    book = fresh()
    book.on_recorded(RecordFailed("disk full"))
    assert (book.is_unusable, book.conditions(TRUST)[Condition.GOVERNANCE_UNWRITTEN]) == (
        True,
        "disk full",
    )
    book.on_recorded(Recorded(head(3)))
    assert (book.is_unusable, any(book.conditions(TRUST).values())) == (False, False)


@pytest.mark.parametrize(
    ("said", "lost"),
    [
        (head(3), False), (head(2), False), (head(4), True), (head(3, "1" * 64), True),
        (head(9, origin=GOVERNANCE[:-1] + "0"), False),
    ],
)  # fmt: skip
def test_a_log_that_lost_or_changed_records_permits_no_beat(
    said: LogHead,
    lost: bool,  # noqa: FBT001
) -> None:
    book = fresh()
    book.observe_own_beat(said)
    book.on_recorded(Recorded(head(3)))
    assert book.is_unusable is lost
    assert bool(book.conditions(TRUST)[Condition.GOVERNANCE_LOST]) is lost


def test_a_log_with_another_key_does_not_hide_lost_records() -> None:
    book = fresh()
    book.observe_own_beat(head(9, origin=GOVERNANCE[:-1] + "0"))
    book.observe_own_beat(head(4))
    book.on_recorded(Recorded(head(3)))
    assert book.is_unusable


def test_a_log_key_without_its_role_is_a_condition_and_continues() -> None:
    book = fresh()
    book.on_recorded(Recorded(head(3)))
    without = rotation.make_successor(TRUST, {Role.LOG: rotation.other_keys(Role.LOG, 1)})
    assert book.conditions(without)[Condition.GOVERNANCE_RETIRED]
    assert not book.is_unusable


def test_orders_that_have_left_the_state_are_named_once_and_forgotten() -> None:
    book, order = fresh(), builders.make_order(TRUST)
    book.take_new_entries(issued_with(order), ())
    assert book.take_removed() == set()
    assert book.take_new_entries(issued_with(), ()) == ()
    assert (book.take_removed(), book.take_removed()) == ({f"halt {order.sha256}"}, set())
