"""The changes and exceptions of section 5."""

from pathlib import Path

from sidecar.audit_report.changes import collector, setup
from tests.audit_report.builders import Pod
from tests.audit_report.reports import period_of, records_of
from tests.support.builders import NOW

NOWHERE = Path("unwritten")


def changes_of(*pods, since=None, until=None):
    finder = collector.Collector(period_of(since, until))
    for pod in pods:
        finder.begin_log(pod.origin)
        for record in records_of(pod):
            finder.add(record)
    return finder.section()


def values(section):
    return [(one.kind, *((v.name, v.old, v.new) for v in one.values)) for one in section.changes]


def measure(pod, at, config="c1", code="k1", **models):
    detail = {"code_sha256": code, "config_sha256": config, "image_digest": None, "models": models}
    pod.add("runtime", detail, at=at)


def test_a_restart_with_other_settings_shows_their_old_and_new_values_once():
    pod = Pod(NOWHERE, start={"settings": {"spec.audit.retention": "720h", "spec.workers": "1"}})
    measure(pod, 1)
    pod.add("stop", at=2)
    settings = {"spec.audit.retention": "1h", "spec.workers": "1"}
    pod.add("start", {"version": "0.3.0", "settings": settings}, at=3)
    measure(pod, 4, config="c2")
    section = changes_of(pod)
    assert values(section) == [("restart",), ("settings", ("spec.audit.retention", "720h", "1h"))]
    assert "regular stop" in section.changes[0].text


def test_an_older_version_that_crashed_shows_only_the_digest_of_its_settings():
    pod = Pod(NOWHERE)
    measure(pod, 1, big="m1")
    pod.add("start", {"version": "0.3.0"}, at=3)
    measure(pod, 4, config="c2", big="m1")
    measure(pod, 5, config="c2", big="m2")
    restart, settings, model = changes_of(pod).changes
    assert "killed" in restart.text
    assert "not recorded by this version" in settings.text
    assert (model.kind, model.values[0].old, model.values[0].new) == ("model", "m1", "m2")


def test_a_new_pod_with_other_code_is_a_change_but_another_port_is_none():
    pods = []
    for number, code in ((1, "k1"), (2, "k1"), (3, "k2"), (4, "k2")):
        settings = {"spec.listen.inbound": f"127.0.0.1:{number}", "spec.workers": "1"}
        pods.append(Pod(NOWHERE, number, at=number, start={"settings": settings}))
        measure(pods[-1], number, config=f"c{number}", code=code)
    assert values(changes_of(*reversed(pods))) == [("code", ("digest of the code", "k1", "k2"))]


def test_a_containment_that_began_before_the_period_is_listed_with_its_end():
    pod = Pod(NOWHERE)
    for at, state in ((1, "contained"), (2, "running"), (5, "contained"), (15, "running")):
        pod.add("transition", {"to": state, "reason": "EG102", "causes": ["EG801"]}, at=at)
    pod.add("prune", {"size": 2, "cause": "retention"}, at=16)
    pod.add("conflict", {"reason": "EG803", "evidence": "e1"}, at=17)
    pod.add("gap", {"denied": {"EG708": 3}, "first_ms": NOW + 18, "last_ms": NOW + 19}, at=19)
    pod.add("trust", {"version": 2}, at=19)
    pod.add("prune", {"size": 4}, at=20)
    section = changes_of(pod, since=10, until=20)
    assert values(section) == [("containment",), ("prune",), ("conflict",), ("gap",), ("trust",)]
    closed = section.changes[0]
    assert (closed.at_ms - NOW, closed.until_ms - NOW, closed.record.seq) == (5, 15, 3)
    assert "EG102 (Lease has expired), EG801" in closed.text


def test_the_counts_of_one_flood_of_denials_are_one_change_with_reasons_and_rules():
    pod = Pod(NOWHERE)
    detail = {"cause": "share", "denied": {"EG204": 5}, "rules": {"EG204": {"no-admin": 4}}}
    for at in (10, 5000, 9000, 9001 + collector.JOINED_MS):
        pod.add("gap", detail | {"first_ms": NOW + at, "last_ms": NOW + at}, at=at)
    pod.add("gap", {"denied": {"EG708": 3}}, at=9002 + collector.JOINED_MS)
    flood, later, full = changes_of(pod).changes
    assert (flood.at_ms - NOW, flood.until_ms - NOW) == (10, 9000)
    assert flood.text.startswith("Denials had used their share")
    assert "only counted 15 denials: 12 for EG204" in flood.text
    assert "by the rule no-admin, 3 for EG204" in flood.text
    assert "only counted 5 denials" in later.text
    assert full.text.startswith("The log had no space. The sidecar only counted 3 denials")


def test_many_changes_of_one_kind_are_counted_and_do_not_displace_another_kind(monkeypatch):
    monkeypatch.setattr(collector, "CHANGES_MAX", 2)
    pod = Pod(NOWHERE)
    for at in range(9):
        pod.add("prune", {"size": at}, at=at)
    pod.add("conflict", {}, at=10)
    section = changes_of(pod)
    assert (section.counts, section.left_out) == ({"conflict": 1, "prune": 9}, 7)
    assert [change.at_ms - NOW for change in section.changes] == [0, 1, 10]


def test_an_upgrade_does_not_show_all_settings_as_new():
    old, new = {"version": "0.2.0"}, {"version": "0.3.0", "spec.workers": "1"}
    assert [kind for kind, _ in setup.differences(old, new)] == ["code"]


def test_a_further_reason_while_the_gate_is_closed_is_no_second_containment():
    pod = Pod(NOWHERE)
    for at, reason in ((1, "EG102"), (2, "EG801")):
        pod.add("transition", {"to": "contained", "reason": reason, "causes": []}, at=at)
    (closed,) = changes_of(pod).changes
    assert (closed.at_ms - NOW, closed.until_ms, "EG801" in closed.text) == (1, None, True)
