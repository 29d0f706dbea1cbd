"""What the check `disk` says about the audit log of a sidecar."""

from types import SimpleNamespace

import pytest

from sidecar.cli.check import file_checks
from sidecar.gate.recording import audit_log
from sidecar.runtime.config.sections import Audit
from tests.audit import journals


def problems(tmp_path, reported=None):
    sidecar = SimpleNamespace(audit=Audit(tmp_path / "audit", 1000), state_dir=tmp_path)
    deployment = SimpleNamespace(
        files=SimpleNamespace(sidecar=sidecar, authority=None), local_state={"audit": reported}
    )
    return [(one.result, one.text) for one in file_checks.disk(deployment) if one.result != "ok"]


def test_the_log_of_a_worker_with_another_key_fails(tmp_path):
    journals.make_journal(tmp_path / "audit" / "worker-0", 2, 2, 1000)
    for make_key in (lambda: None, lambda: audit_log.instance_key(tmp_path)):
        make_key()
        ((result, text),) = problems(tmp_path)
        assert (result, "belongs to another instance key" in text) == ("failed", True)


@pytest.mark.parametrize(
    ("reported", "results"),
    [({}, []), ({"low_space_logs": 1}, ["warning"]), ({"full_logs": 1}, ["failed"])],
)
@pytest.mark.parametrize("can_read", [True, False])
def test_the_space_that_the_sidecar_reports_counts(tmp_path, reported, results, can_read):
    if can_read:
        journals.make_journal(tmp_path / "audit", 2, 2, 1000)
        journals.SIGNER.save(tmp_path / audit_log.INSTANCE_KEY)
    found = [result for result, _ in problems(tmp_path, reported) if result != "skipped"]
    assert found == results
