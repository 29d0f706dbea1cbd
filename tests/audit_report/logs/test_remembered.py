"""Checkpoints, receipts and proofs from an earlier time show what a log has lost since."""

import base64
import json
import shutil

import pytest

from sidecar.audit.read import prover
from sidecar.audit_report.logs import remembered
from sidecar.audit_report.logs.remembered import PEER_SUFFIX, RememberedError
from sidecar.core.log import merkle, proof_bundle
from tests.audit_report.builders import Log
from tests.audit_report.logs.fleet import MINUTE, Fleet, prune, reasons
from tests.support import builders


@pytest.fixture
def fleet(tmp_path):
    return Fleet(tmp_path)


def content(pod, kind):
    """Return a file of this kind about record 5 of a pod, or about all its records."""
    proved = prover.prove(pod.folder, 5, pod.key)
    leaf = base64.b64encode(merkle.leaf_hash(proved.record)).decode()
    bundle = proof_bundle.make(proved.record, proved.proof)
    return {
        "checkpoint": pod.signed_note,
        "checkpoint from Windows": pod.signed_note.decode().replace("\n", "\r\n").encode("utf-16"),
        "checkpoint without its last newline": pod.signed_note.rstrip(),
        "tlog-proof": proved.proof.encode(),
        "proof": bundle,
        "indented proof": json.dumps(json.loads(bundle), indent=2).encode(),
        "receipt": f"HTTP/1.1 200\r\nx-epochgate-receipt: {pod.origin} 5 {leaf}\r\n".encode(),
    }[kind]


def saved(fleet, raw, name="file"):
    (folder := fleet.folder / "kept").mkdir(exist_ok=True)
    (folder / name).write_bytes(raw)
    return [folder]


@pytest.mark.parametrize(
    "kind",
    ["checkpoint", "checkpoint from Windows", "checkpoint without its last newline", "tlog-proof",
     "proof", "indented proof", "receipt"],
)  # fmt: skip
def test_each_kind_shows_a_rewritten_a_shortened_and_a_removed_log(fleet, kind):
    kept = saved(fleet, content(fleet.pods[0], kind))
    assert reasons(fleet.check(remembered=kept)) == ["complete"]

    def found():
        return reasons(fleet.check(remembered=kept, lists=False))[:2]

    fleet.run_pod(1, minutes=(10, 20, 31)).write()
    assert found() == ["not complete", "contradicted"]
    fleet.run_pod(1, minutes=(10, 20), stop=None).write()
    assert found() == ["not complete", "ends early"]
    shutil.rmtree(fleet.pods[0].folder)
    assert found() == ["not complete", "missing"]


def test_a_checkpoint_of_another_key_counts_from_a_file_but_not_from_a_peer(fleet):
    forged = Log(fleet.folder / "forged", fleet.pods[0].origin, builders.instance_key(9))
    forged.add("stop", at=0)
    kept = saved(fleet, b"anything\n" + forged.signed_note, f"a{PEER_SUFFIX}")
    assert reasons(fleet.check(remembered=kept)) == ["complete"]
    saved(fleet, forged.signed_note)
    assert reasons(fleet.check(remembered=kept)) == ["not provable", "remembered"]


def test_a_receipt_for_a_pruned_record_is_only_a_remark(fleet):
    pod = fleet.pods[0]
    kept = saved(fleet, content(pod, "receipt"))
    prune(pod, 7, at=41 * MINUTE)
    fleet.write_list()
    section = fleet.check(35, remembered=kept)
    results = {one.result for log in section.logs for one in log.compared if one.kind == "receipt"}
    assert (section.verdict, results) == ("complete", {"pruned"})


def test_an_older_copy_of_a_log_serves_as_its_checkpoint(fleet):
    (fleet.logs / ".hidden").write_text("anything")
    assert [one.size for one in remembered.read([fleet.logs])] == [8, 8]


@pytest.mark.parametrize(
    ("kind", "end", "message"),
    [
        ("checkpoint", 90, "checkpoint that is incomplete"), ("receipt", -9, "receipt that is"),
        ("proof", -9, "damaged proof"), ("receipt", 12, "contains no checkpoint"),
        ("receipt", 0, "is empty"),
    ],
)  # fmt: skip
def test_a_damaged_file_is_an_error_and_is_not_skipped(fleet, kind, end, message):
    with pytest.raises(RememberedError, match=message):
        remembered.read(saved(fleet, content(fleet.pods[0], kind)[:end]))


def test_a_file_that_is_too_large_is_refused(fleet, monkeypatch):
    monkeypatch.setattr(remembered, "FILE_MAX_BYTES", 50)
    with pytest.raises(RememberedError, match="split it"):
        remembered.read(saved(fleet, fleet.pods[0].signed_note))
