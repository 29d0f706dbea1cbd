"""What `audit verify` prints for a changed record."""

from sidecar.audit.read import verifier
from sidecar.audit_report.period import Period
from sidecar.cli.audit import verification_output
from tests.audit_report.logs.fleet import Fleet


def test_the_text_names_the_edited_record_and_the_json_keeps_the_next_one(tmp_path, capsys):
    fleet = Fleet(tmp_path)
    pod = fleet.pods[0]
    file = pod.folder / "00000000.jsonl"
    file.write_bytes(file.read_bytes().replace(b"/v1/chat", b"/v1/chit", 1))
    named = {".": (pod.folder, verifier.verify(pod.folder, pod.key))}
    verification_output.print_all(named, fleet.check(), Period())
    assert "so record 1 was changed, or the field prev of record 2" in capsys.readouterr().out
    assert verification_output.reports_json(named)["fault"]["index"] == 2
