"""Governance folders are verified with one trust document."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from sidecar.audit_report import governance, make
from sidecar.audit_report.period import Period
from sidecar.audit_report.request import Request
from sidecar.core import canonical
from sidecar.core.issuer import governance as issuer_governance
from sidecar.core.objects import trust
from sidecar.core.objects.trust import Revoked, Role
from sidecar.runtime.host import signer
from tests.audit_report.builders import Authority, Log, Pod
from tests.support import builders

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


@pytest.mark.parametrize("is_changed_later", [False, True])
def test_a_revoked_key_counts_as_far_as_the_new_key_has_confirmed_its_records(
    authority: Authority, tmp_path: Path, is_changed_later
):
    day = builders.DAY_MS
    authority.next_trust(at=20, roles=TWO_LOG_KEYS)
    authority.write([pod := Pod(tmp_path / "logs")])
    authority.write_list([], [(day, day + 1)])
    old_log, old_key, end = authority.log, authority.signer, authority.log.checkpoint
    authority.signer = builders.signer(Role.LOG, 2)
    origin = issuer_governance.origin(authority.trust.domain, authority.signer.key_id)
    kept = old_log.write().rename(authority.folder / f"governance-{old_key.key_id[:16]}")
    authority.log = Log(authority.folder / "governance", origin, authority.signer)
    previous = {"origin": end.origin, "size": end.size, "root": end.root.hex()}
    authority.log.add("start", {"previous": previous}, at=2 * day)
    authority.write_list([], [(2 * day, 2 * day + 1)])
    revoked = Revoked(keyid=old_key.key_id, reason="replaced", at=builders.NOW)
    body = builders.trust_body(roles=TWO_LOG_KEYS)
    only_new = replace(body.roles.log, keyids=(authority.signer.key_id,))
    keys = {name: key for name, key in body.keys.items() if name != old_key.key_id}
    without_old = {
        "keys": keys,
        "revoked": (revoked,),
        "version": 3,
        "prev_sha256": authority.trust.sha256,
    }
    body = replace(
        body, roles=replace(body.roles, log=only_new), issued_at=builders.NOW + 30, **without_old
    )
    raw = signer.sign(trust.PAYLOAD_TYPE, canonical.dump(body), *builders.signers(Role.ROOT, 2))
    authority.record("trust", 3, raw, at=2 * day)
    if is_changed_later:  # by somebody who has the old key
        old_log.add("start", at=30)
        old_log.write(kept)
        authority.signer = old_key
        authority.write_list([], [(0, 1)])
    found = authority.load()
    counts = sum(bool(log.records) for log in found.logs), len(found.instances.entries)
    faults = [*found.faults, *(fault.text for fault in found.instances.faults)]
    assert counts == ((1, 0) if is_changed_later else (2, 1)), faults
    assert sum("its key is revoked" in fault for fault in faults) == 2 * is_changed_later

    inputs = make.Inputs(
        logs=[pod.write()], governance=[authority.folder], trust=authority.trust_file
    )
    request = Request(period=Period(), made_by="a test", made_at_ms=builders.NOW, version="0.3.0")
    make.make(inputs, request, tmp_path / "report", lambda _: None)
    script = [sys.executable, "-I", tmp_path / "report/verify.py"]
    output = subprocess.run(script, capture_output=True, text=True, check=False).stdout
    failed = re.findall("^FAILED.*(?:revoked|names another)", output, re.MULTILINE)
    assert ("signed lists of instances" in output, len(failed)) == (True, 2 * is_changed_later), (
        output
    )


def test_a_folder_without_records_is_an_error(authority: Authority, tmp_path: Path):
    with pytest.raises(governance.NoGovernanceError, match="governance export"):
        governance.load([tmp_path], authority.trust_file)
