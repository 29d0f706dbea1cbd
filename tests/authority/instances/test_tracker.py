"""The list of one day takes only what instances have signed, and has limits."""

from sidecar.authority.instances import day_list, tracker
from sidecar.authority.instances.tracker import DayTracker
from sidecar.core import canonical, envelope
from sidecar.core.objects.report import AuditHead
from sidecar.core.objects.trust import Role
from tests.support import builders


def name(number):
    return builders.report_body(number).instance


def add(day, number, log=None, **changes):
    head = AuditHead(origin=f"epochgate/test/{log or name(number)}", size=1, root="1" * 64)
    return day.add_report(builders.report_body(number, audit=head, **changes), number, number)


def new_day():
    return DayTracker("test", "2027-01-15")


def test_an_instance_cannot_name_the_log_of_another():
    day = new_day()
    add(day, 1, name(2))
    add(day, 1, f"{name(1)}-other")
    assert day.body(None).instances[0].logs == ()


def test_workers_that_a_report_counts_are_listed_before_their_first_checkpoint():
    day = new_day()
    add(day, 1, f"{name(1)}-follower", counters={"workers": 2})
    assert [log.size for log in day.body(None).instances[0].logs] == [1, 0, 0]


def test_a_full_list_keeps_its_instances_and_counts_the_others(monkeypatch):
    monkeypatch.setattr(tracker, "INSTANCES_MAX", 2)
    monkeypatch.setattr(tracker, "NAMED_MAX", 2)
    day = new_day()
    assert [add(day, n) for n in (1, 2, 3, 3, 4, 5, 1)] == [True] * 2 + [False] * 4 + [True]
    assert day.surplus == day_list.Surplus(
        count=3, names=(name(3), name(4)), since_ms=3, until_ms=5
    )
    restarted = new_day()
    add(restarted, 6)
    restarted.merge(day.body(None))
    assert [one.instance for one in restarted.body(None).instances] == [name(1), name(2)]
    assert name(6) in restarted.surplus.names


def test_logs_and_covered_times_have_limits_too(monkeypatch):
    monkeypatch.setattr(tracker, "LOGS_MAX", 2)
    monkeypatch.setattr(tracker, "SPANS_MAX", 2)
    day = new_day()
    add(day, 1, counters={"workers": 10**9})
    for span in ((0, 10), (20, 21), (30, 40)):
        day.cover(*span)
    body = day.body(None)
    assert (len(body.instances[0].logs), body.surplus.names) == (2, (name(1),))
    assert [span.since_ms for span in body.covered] == [0, 30]


def test_the_signed_bytes_are_canonical():
    day = new_day()
    add(day, 1, build='\x1b"\u2028é')
    raw = day_list.sign(day.body(None), builders.signer(Role.LOG))
    assert envelope.parse(raw, 10_000).unverified_payload == canonical.dump(day.body(None))


def test_a_log_that_was_cut_keeps_its_longest_checkpoint():
    day = new_day()
    for size in (5, 3):
        head = AuditHead(origin=f"epochgate/test/{name(1)}", size=size, root="1" * 64)
        day.add_report(builders.report_body(1, audit=head), 0, 0)
    assert day.body(None).instances[0].logs[0].size == 5


def test_a_service_that_invents_instances_and_logs_leaves_room_for_others(monkeypatch):
    monkeypatch.setattr(tracker, "INSTANCES_MAX", 4)
    monkeypatch.setattr(tracker, "LOGS_MAX", 8)
    day = new_day()
    for number in range(1, 12):
        add(day, number, service="evil", counters={"workers": 64})
    assert add(day, 20, service="chat")
    restarted = new_day()
    assert add(restarted, 21, service="chat")
    restarted.merge(day.body(None))
    logs = {one.instance: len(one.logs) for one in restarted.body(None).instances}
    assert (len(logs), logs[name(20)], logs[name(21)]) == (6, 1, 1)
