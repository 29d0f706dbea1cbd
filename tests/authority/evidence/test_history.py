"""Objects count under the trust document of their time."""

import pytest

from sidecar.audit_report import governance
from sidecar.authority.evidence import folder
from sidecar.core.objects.trust import Role
from tests.audit_report.builders import Authority
from tests.support import builders

STRICTER = {**builders.ROLES, Role.EPOCH: (3, 3), Role.HALT: (2, 2)}


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path / "state")


def put(authority, raw):
    folder.envelope_path(authority.folder, folder.payload_digest(raw)).write_bytes(raw)


def test_the_newest_document_leads_back_to_the_thresholds_of_earlier_objects(authority):
    authority.issue_epoch(at=10)
    authority.halt(at=20)
    authority.trust_file.write_bytes(authority.next_trust(at=30, roles=STRICTER).raw)
    history = authority.load().history
    assert ([one.version for one in history.chain], history.faults) == ([1, 2], ())
    signed = [one.signed_by for one in (*history.epochs, *history.orders)]
    assert [(one.trust_version, one.threshold) for one in signed] == [(1, 2), (1, 1)]


def test_a_document_of_another_chain_does_not_count(authority):
    put(authority, builders.trust_bytes(version=2, prev_sha256="0" * 64))
    assert len(authority.load().history.chain) == 1


def test_two_successors_end_the_chain_and_are_a_fault(authority):
    put(authority, builders.trust_bytes(version=2, prev_sha256=authority.trust.sha256))
    authority.next_trust(at=10)
    found = authority.load()
    assert (len(found.history.chain), found.faults[0]) == (
        1, "2 different trust documents have version 2",
    )  # fmt: skip


def test_a_recorded_epoch_with_too_few_signatures_is_a_fault(authority):
    authority.record("epoch", 1, builders.epoch_bytes(authority.trust, signed_by=1), at=10)
    found = authority.load()
    assert found.history.epochs[0].signers == ()
    assert "not signed by enough keys" in found.faults[0]


def test_an_epoch_cannot_choose_a_document_that_was_replaced_before_it_was_signed(authority):
    old = authority.trust
    authority.next_trust(at=10, roles=STRICTER)
    put(authority, builders.epoch_bytes(old))
    put(authority, builders.order_bytes(old))
    history = authority.load().history
    assert (history.epochs, history.orders) == ((), ())


def test_an_epoch_that_the_authority_skipped_counts_through_its_successor(authority):
    raw = builders.epoch_bytes(authority.trust)
    put(authority, raw)
    authority.epoch = builders.open_epoch(raw, authority.trust)
    authority.issue_epoch(at=10)
    authority.next_trust(at=20, roles=STRICTER)
    assert [one.recorded_ms for one in authority.load().history.epochs] == [None, builders.NOW + 10]


def test_a_recorded_object_without_its_envelope_is_listed_as_missing(authority):
    folder.envelope_path(authority.write(), authority.halt(at=10).sha256).unlink()
    authority.log.write()
    history = governance.load([authority.folder], authority.trust_file).history
    assert (history.orders[0].body, history.orders[0].detail["reason"]) == (None, "test")
    assert (len(history.missing), history.faults) == (1, ())
