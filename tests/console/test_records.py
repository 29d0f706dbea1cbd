"""The logs that tests and the benchmark generate pass the checks of a sidecar's log."""

from sidecar.audit.format import checkpoints, segments
from sidecar.audit.read import verifier
from tests.console import records


def test_generated_logs_verify_over_several_segments(tmp_path, monkeypatch):
    monkeypatch.setattr(records, "SEGMENT_BYTES", 50_000)
    written = records.write_logs(tmp_path, 600, logs=2)
    reports = [verifier.verify(folder, checkpoints.read_vkey(folder)) for folder in written.folders]
    assert [report.fault for report in reports if not report.verified] == []
    assert sum(report.records for report in reports) == written.records >= 600
    assert len(segments.find(written.folders[0])) > 1
    assert 0 < written.denials < written.decisions
    assert written.samples
