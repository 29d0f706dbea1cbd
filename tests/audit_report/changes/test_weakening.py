"""What the sections say about weaker settings, and about weakenings before the period."""

from msgspec.structs import replace

from sidecar.audit_report import build
from sidecar.audit_report.page import governed
from sidecar.audit_report.page.markup import document
from sidecar.core.objects.epoch import NO_DEMANDS
from tests.audit_report.builders import Authority, Pod
from tests.audit_report.changes.test_collector import NOWHERE, changes_of, measure
from tests.audit_report.reports import period_of, records_of

A, B = "a" * 64, "b" * 64
REQUIRES_A, REQUIRES_B = (replace(NO_DEMANDS, model_digests={"w": one}) for one in (A, B))
MONTH, HOUR = (
    {"settings": {"spec.audit.retention": one, "spec.audit.sinks": "[]"}} for one in ("720h", "1h")
)


def restart(pod, at, detail=None):
    pod.add("stop", at=at)
    pod.add("start", {"version": "0.3.0", **(detail or {})}, at=at)


def sections_of(authority, *pods, since=None):
    period = period_of(since)
    sections = build._Sections(period, authority.load())
    for pod in pods:
        add = sections.begin_log(pod.origin, len(pod.lines))
        for record in records_of(pod):
            add(record)
        sections.end_log(is_verified=True)
    approved = sections.governed.approved_models()
    return (
        sections.governed.section(), sections.decisions.section((), approved),
        sections.changes.section(approved),
    )  # fmt: skip


def test_an_earlier_epoch_that_dropped_a_requirement_is_known_until_it_is_back(tmp_path):
    authority = Authority(tmp_path / "authority")
    for at, runtime in enumerate((REQUIRES_A, NO_DEMANDS, NO_DEMANDS, REQUIRES_B), 1):
        authority.issue_epoch(at=100 * at, runtime=runtime)
    section = sections_of(authority, since=350)[0]
    text = "no longer requires the digest of the model files w"
    assert [(one.seq, one.loosened) for one in section.earlier] == [(2, (text,))]
    assert f"It {text}." in document([], governed.render(section))
    assert sections_of(authority, since=450)[0].earlier == ()


def test_a_shorter_retention_is_weaker_and_known_later_until_it_is_taken_back():
    pod = Pod(NOWHERE, start=MONTH)
    restart(pod, 10, HOUR)
    restart(pod, 20, MONTH)
    weaker = ("deletes records after 1h instead of 720h",)
    found = [one for one in changes_of(pod).changes if one.kind == "settings"]
    assert [(one.looser, one.loosened) for one in found] == [("yes", weaker), ("no", ())]
    assert [one.loosened for one in changes_of(pod, since=15).earlier] == [weaker]
    assert changes_of(pod, since=25).earlier == ()


def test_a_weakening_by_a_new_pod_ends_with_the_pod_that_replaces_it():
    pods = [Pod(NOWHERE, n, at=10 * n, start=one) for n, one in enumerate((MONTH, HOUR, MONTH), 1)]
    for number, pod in enumerate(pods, 1):
        measure(pod, 10 * number)
    assert [len(changes_of(*pods, since=at).earlier) for at in (15, 25, 35)] == [0, 1, 0]
