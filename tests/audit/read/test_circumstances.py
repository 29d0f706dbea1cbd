"""Each decision gets the model files, the signers and the version of its own moment."""

import json

import pytest
from click.testing import CliRunner

from sidecar.audit.format import log_start
from sidecar.cli.explain.commands import explain
from sidecar.console.proofs.proof_source import ProofSource
from sidecar.core.log.record import MODEL_ANNOTATION
from sidecar.core.objects.trust import Role
from tests.audit_report.builders import Authority, Pod
from tests.audit_report.logs.fleet import prune
from tests.support import builders
from tests.support.rotation import with_holders

OLD, NEW = "a" * 64, "b" * 64


@pytest.fixture
def authority(tmp_path):
    authority = Authority(tmp_path / "state")
    authority.issue_epoch(at=1)
    return authority


@pytest.fixture
def pod(tmp_path, authority):
    pod = Pod(tmp_path / "logs")
    pod.adopt(authority.epoch, at=2)
    return pod


def measure(pod, digest, *, at):
    pod.add("runtime", {"models": {"llama": digest}}, at=at)


def run(decision_id, *words):
    done = CliRunner().invoke(explain, [decision_id, "--audit", *map(str, words)])
    assert done.exit_code == 0, done.output
    return done.stdout


def told(decision_id, *words):
    return {line[:12].strip(): line[12:] for line in run(decision_id, *words).splitlines()[1:]}


def test_one_answer_names_all_that_a_decision_was_made_with(pod, authority):
    measure(pod, OLD, at=3)
    which = pod.permit(authority.epoch, at=4, annotations={MODEL_ANNOTATION: "llama-3"})
    words = (pod.write(), "--trust", authority.trust_file)
    rows = told(which, *words)
    assert [rows[label] for label in ("Model", "Model files", "Policy", "Epoch", "Version")] == [
        "llama-3", f"llama: sha256:{OLD}", f"sha256:{authority.epoch.predicate.policy.sha256}", "1",
        "Epochgate 0.3.0",
    ]  # fmt: skip
    assert rows["Signed by"].endswith("epoch keys, 2 needed")
    value = json.loads(run(which, *words, "-o", "json"))
    assert (value["model_files"], value["cannot_tell"]) == ({"llama": OLD}, {})


def test_a_swap_or_a_restart_gives_each_decision_its_own_files(pod, authority):
    measure(pod, OLD, at=3)
    first = pod.permit(authority.epoch, at=4)
    measure(pod, NEW, at=5)
    swapped = pod.permit(authority.epoch, at=6)
    pod.boot = "1" * 16
    pod.add("start", {"version": "0.4.0"}, at=7)
    restarted = pod.permit(authority.epoch, at=8)
    measure(pod, None, at=9)
    reading = pod.permit(authority.epoch, at=10)
    measure(pod, OLD, at=11)
    last = pod.permit(authority.epoch, at=12)
    rows = [told(one, pod.write()) for one in (first, swapped, restarted, reading, last)]
    files = [row["Model files"] for row in rows]
    assert files[0].startswith(f"llama: sha256:{OLD}; the sidecar noticed a change at")
    assert (files[1], files[4]) == (f"llama: sha256:{NEW}", f"llama: sha256:{OLD}")
    assert files[2] == "cannot tell, because the sidecar had not measured them since its start"
    assert files[3].startswith("llama: cannot tell, because the sidecar was still reading")
    assert [row["Version"][-5:] for row in rows] == ["0.3.0"] * 2 + ["0.4.0"] * 3


def test_a_worker_has_the_files_that_its_own_main_process_measured(tmp_path, authority):
    pod = Pod(tmp_path / "logs", part="follower")
    worker, other = Pod(tmp_path / "logs", part="worker-0"), Pod(tmp_path / "logs", 2)
    measure(pod, OLD, at=3)
    measure(other, "c" * 64, at=4)
    measure(pod, NEW, at=6)
    first, second = (worker.permit(authority.epoch, at=at) for at in (5, 7))
    folders = [one.write() for one in (pod, worker, other)]
    assert OLD in told(first, tmp_path / "logs")["Model files"]
    assert NEW in told(second, tmp_path / "logs")["Model files"]
    assert "is in a log that was not given" in told(first, worker.folder)["Model files"]
    proof = ProofSource(lambda: folders).prove(worker.boot, 1, 0)
    assert [one.inst for one in proof.changes if one.type == "runtime"] == [pod.origin] * 2


def test_an_old_copy_does_not_stand_in_for_pruned_measurements(tmp_path, pod, authority):
    measure(pod, OLD, at=3)
    pod.write(tmp_path / "logs" / "archive")
    measure(pod, NEW, at=4)
    which = pod.permit(authority.epoch, at=5)
    prune(pod, 4, at=6)
    assert log_start.read(pod.folder).pruned == 4
    rows = told(which, tmp_path / "logs")
    assert rows["Model files"].startswith("cannot tell, because the record of their measurement")


def test_what_is_not_known_has_a_reason(tmp_path, authority):
    pod = Pod(tmp_path, start={"settings": {"spec.audit.requestedModel": False}})
    pod.add("runtime", {"models": {}}, at=1)
    early, closed = pod.permit(authority.epoch, at=2), pod.deny(None, at=2)
    rows = told(early, pod.write())
    assert "cannot tell, because the sidecar ran with audit.requestedModel" in rows["Model"]
    assert "cannot tell, because the sidecar measured none" in rows["Model files"]
    assert "cannot tell, because the record with the signed epoch" in rows["Signed by"]
    assert told(closed, pod.folder)["Epoch"] == "none was in force"


def test_signers_are_named_only_if_a_trust_document_confirms_them(tmp_path, pod, authority):
    which = pod.permit(authority.epoch, at=4)
    assert "cannot tell, because no trust document" in told(which, pod.write())["Signed by"]
    (tmp_path / "other.json").write_bytes(builders.trust_bytes(domain="other"))
    rows = told(which, pod.folder, "--trust", tmp_path / "other.json")
    assert "does not confirm the signatures" in rows["Signed by"]


def test_signers_are_named_by_the_trust_document_of_that_time(tmp_path, pod, authority):
    which, first = pod.permit(authority.epoch, at=4), authority.trust
    later = authority.next_trust(at=5, keys=with_holders({(Role.EPOCH, 1): "Later"}))
    (tmp_path / "now").mkdir()
    (tmp_path / "now/trust.json").write_bytes(later.raw)
    words = (pod.write(), "--trust", tmp_path / "now/trust.json")
    # Nothing links another first version to the document that the user trusts.
    forged = builders.trust_bytes(keys=with_holders({(Role.EPOCH, 1): "Forged"}))
    (tmp_path / "now/trust-0.json").write_bytes(forged)
    assert "the sidecar had version 1 of the trust document" in told(which, *words)["Signed by"]
    (tmp_path / "now/trust-1.json").write_bytes(first.raw)
    assert told(which, *words) == told(which, pod.folder, "--trust", authority.trust_file)


def test_the_variant_of_a_rollout_is_named(pod, authority):
    ids = [pod.permit(authority.epoch, at=4, rollout=one) for one in ("within", "otherwise")]
    within, outside = (told(one, pod.write())["Rollout"] for one in ids)
    assert ("was within" in within, "rollout.otherwise" in outside) == (True, True)
