"""Governance folders are verified with one trust document."""

from pathlib import Path

import pytest

from sidecar.audit_report import governance
from sidecar.core import canonical
from sidecar.core.objects.trust import Revoked, Role
from tests import builders
from tests.audit_report.builders import Authority, Pod

TWO_LOG_KEYS = {**builders.ROLES, Role.LOG: (2, 1)}


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    authority = Authority(tmp_path / "state")
    authority.issue_epoch(at=10)
    return authority


def test_a_sound_folder_gives_objects_blobs_and_instances(authority: Authority, tmp_path: Path):
    pod = Pod(tmp_path)
    authority.clear(authority.halt(at=20), at=30)
    authority.write([pod])
    found = authority.load()
    assert (found.faults, found.history.missing) == ((), ())
    assert [(one.kind, one.recorded_ms, len(one.signers)) for one in found.history.orders] == [
        ("halt", builders.NOW + 20, 1),
        ("clear", builders.NOW + 30, 2),
    ]
    assert found.blob(canonical.digest(builders.POLICY)) == builders.POLICY
    assert found.blob_digests() == sorted(map(canonical.digest, (builders.POLICY, builders.ROUTES)))
    (entry,) = found.instances.during(governance.ALWAYS)
    assert (entry.log_key(entry.logs[0]), entry.logs[0].checkpoint) == (pod.key, pod.checkpoint)


def test_an_edited_log_is_a_fault_and_gives_no_times(authority: Authority):
    segment = authority.log.write() / "00000000.jsonl"
    segment.write_bytes(segment.read_bytes().replace(b'"test"', b'"best"'))
    found = governance.load([authority.folder], authority.trust_file)
    assert "the governance log 1/governance does not verify" in found.faults[0]
    assert [one.recorded_ms for one in found.history.epochs] == [None]


def test_records_after_the_checkpoint_do_not_count(authority: Authority):
    signed = authority.log.signed_note
    authority.halt(at=20)
    (authority.log.write() / "checkpoint").write_bytes(signed)
    found = governance.load([authority.folder], authority.trust_file)
    assert [one.recorded_ms for one in found.history.orders] == [None]


def test_a_damaged_log_that_the_authority_set_aside_is_no_fault(authority: Authority):
    aside = authority.log.write(authority.folder / "governance-aside-5")
    (aside / "00000000.jsonl").write_bytes(b"")
    found = authority.load()
    assert ([log.report.verified for log in found.logs], found.faults) == ([True, False], ())


def test_replicas_count_once_and_two_histories_are_a_fault(authority: Authority, tmp_path: Path):
    replica = Authority(tmp_path / "replica")
    folders = [replica.write(), authority.write()]
    found = governance.load(folders, authority.trust_file)
    assert (len(found.history.events), found.faults) == (1, ())
    replica.halt(at=5)
    replica.write()
    assert "two histories" in governance.load(folders, authority.trust_file).faults[0]


def test_a_later_log_key_counts_until_it_is_revoked(authority: Authority, tmp_path: Path):
    second = Authority(tmp_path / "second", authority.next_trust(at=20, roles=TWO_LOG_KEYS), key=2)
    folders = [authority.write(), second.write([Pod(tmp_path)])]
    found = governance.load(folders, authority.trust_file)
    assert (found.faults, len(found.instances.entries)) == ((), 1)
    revoked = Revoked(keyid=second.signer.key_id, reason="stolen", at=builders.NOW)
    authority.next_trust(at=30, revoked=(revoked,))
    found = governance.load(folders, authority.trust_file)
    assert "2/governance does not verify" in found.faults[0]
    assert (found.instances.entries, len(found.instances.faults)) == ((), 1)


def test_a_folder_without_records_is_an_error(authority: Authority, tmp_path: Path):
    with pytest.raises(governance.NoGovernanceError, match="governance export"):
        governance.load([tmp_path], authority.trust_file)
