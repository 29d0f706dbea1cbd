"""A journal can be pruned while it is read."""

from sidecar.audit.format import segments
from sidecar.audit_report.logs import copies
from sidecar.audit_report.logs.log_reader import LogReader
from sidecar.audit_report.period import Period
from tests.audit_report.logs.fleet import MINUTE, Fleet, prune


def test_no_record_is_passed_twice_if_the_verifier_starts_again(tmp_path):
    pod, seen = Fleet(tmp_path).pods[0], []
    for number, lines in enumerate((pod.lines[:3], pod.lines[3:6], pod.lines[6:])):
        (pod.folder / segments.name(number)).write_bytes(b"\n".join([*lines, b""]))

    def on_record(record):
        seen.append(record.seq)
        if len(seen) == 5:
            (pod.folder / segments.name(2)).unlink()
            prune(pod, 3, at=41 * MINUTE)

    (log,) = copies.group([pod.folder], None, lambda _name: True)
    reader = LogReader(log, pod.key, (), Period())
    reader.read(on_record, None, None)
    assert (reader.report.verified, reader.report.pruned) == (True, 3)
    assert (seen, reader.requests.permitted, reader.holes) == (list(range(10)), 3, [])
