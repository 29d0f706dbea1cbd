"""A small fleet whose logs and list of instances a test can change before it checks them."""

from pathlib import Path

from sidecar.audit.format import log_start, segments
from sidecar.audit.read import journal_set
from sidecar.audit_report import governance
from sidecar.audit_report.logs import remembered as remembered_files
from sidecar.audit_report.logs.collector import Collector
from sidecar.audit_report.period import Period
from tests.audit.journals import make_cut
from tests.audit_report.builders import Authority, Pod, listed
from tests.support.builders import NOW

MINUTE = 60_000
END = 60 * MINUTE


class Fleet:
    """Two pods. Each permits one request in the minutes 10, 20 and 30, and stops in minute 40."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.logs = folder, folder / "logs"
        self.authority = Authority(folder / "state")
        self.epoch = self.authority.issue_epoch(at=1)
        self.pods = [self.run_pod(1), self.run_pod(2)]
        self.write()

    def run_pod(self, number, minutes=(10, 20, 30), stop=40, **options):
        pod = Pod(self.logs, number, **options)
        for minute in minutes:
            pod.permit(self.epoch, at=minute * MINUTE)
        if stop is not None:
            pod.add("stop", at=stop * MINUTE)
        return pod

    def write(self):
        for pod in self.pods:
            pod.write()
        self.authority.write(self.pods, until=END)

    def write_list(self, *entries, covered=((0, END),)):
        """Replace the list; without entries, it names all pods."""
        self.authority.log.write()
        self.authority.write_list(entries or map(listed, self.pods), covered)

    def check(self, since=None, until=None, remembered=(), on_record=None, *, lists=True):
        """Return the section for a period in minutes."""
        period = Period(*(None if at is None else NOW + int(at * MINUTE) for at in (since, until)))
        recorded = governance.load(
            [self.authority.folder] * lists, self.authority.trust_file, period=period
        )
        collector = Collector(
            journal_set.find_all([self.logs]), period, recorded,
            remembered=remembered_files.read(remembered), base=self.logs,
        )  # fmt: skip
        for log in collector.logs:
            collector.read(log, on_record and (lambda: on_record))
        return collector.section()


def reasons(section):
    """Return the verdict, followed by the kinds of its reasons."""
    return [section.verdict, *(reason.kind for reason in section.reasons)]


def prune(pod, size, at):
    """Store the log of a pod without its first records."""
    cut, index = make_cut(pod.lines, 1, size), len(pod.lines)
    pod.add("prune", log_start.describe_prune(cut, 0, pod.times[size - 1] + 1), at=at)
    pod.add("stop", at=at)
    pod.write()
    (pod.folder / segments.name(0)).unlink()
    (pod.folder / segments.name(1)).write_bytes(b"".join(line + b"\n" for line in pod.lines[size:]))
    (pod.folder / log_start.BASE).write_bytes(log_start.encode(log_start.LogStart(cut, index)))
