"""What halts, drills and quarantines did, as the records of sidecars show it."""

import msgspec
import pytest

from sidecar.audit_report.governance import Governance
from sidecar.audit_report.period import Period
from sidecar.audit_report.stops import collector, log_reader
from sidecar.audit_report.stops.section import Collector
from sidecar.audit_report.stops.stop import Counts
from sidecar.core.log import record
from sidecar.core.log.record import MODEL_ANNOTATION
from sidecar.core.objects.halt import Scope
from sidecar.core.objects.trust import Revoked, Role
from tests.audit_report.builders import Authority, Pod
from tests.support import builders
from tests.support.builders import NOW
from tests.support.rotation import with_holders

EPOCH = builders.make_epoch(builders.make_trust())
EVIDENCE = "e" * 32


class Sidecar(Pod):
    def __init__(self, *arguments, at=0, **options):
        super().__init__(*arguments, at=at, **options)
        self.become("running", at=at)

    def become(self, state, reason="", *, at):
        self.add("transition", {"to": state, "reason": reason}, at=at)

    def serve(self, *times, model=None, **fields):
        for at in times:
            self.permit(EPOCH, at=at, **fields, **asks(model))

    def refuse(self, code, *times, model=None):
        for at in times:
            self.deny(EPOCH, at=at, reason=code, route=None, **asks(model))

    def cut(self, code, *, at):
        self.end("some-1", at=at, outcome="abort", reason=code)


def asks(model):
    return {"annotations": {MODEL_ANNOTATION: model}} if model else {}


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path / "state")


@pytest.fixture
def pod(tmp_path):
    return Sidecar(tmp_path)


def collect(governance, *logs, since=None, until=None):
    period = Period(*(None if at is None else NOW + at for at in (since, until)))
    stops = Collector(period, governance)
    for log in logs:
        stops.begin_log(log.origin)
        for line in log.lines:
            stops.add(record.parse(line))
    return stops.section()


def times(effect):
    moments = (effect.obeyed, effect.cleared, effect.resumed)
    return tuple(moment and moment.at - NOW for moment in moments)


def halt_and_clear(authority, pod):
    """Halt from 1000 to 5000; the pod obeys from 1100 to 5050, and has a lease again at 5200."""
    halt = authority.halt(at=1000, requested_by="the boss", reason="leak")
    clear = authority.clear(halt, at=5000)
    pod.serve(999, 1000, 1090)
    pod.cut("EG901", at=1100)
    pod.obey(halt, at=1100)
    pod.become("halted", "EG901", at=1100)
    pod.refuse("EG901", 1200, 3000, 5020)
    pod.refuse("EG001", 3000)
    pod.obey(clear, at=5050)
    pod.become("contained", "EG102", at=5050)
    pod.become("running", at=5200)
    pod.serve(5300)
    return halt, clear


@pytest.mark.parametrize("has_governance", [True, False])
def test_a_halt_has_its_times_and_counts_with_or_without_governance(authority, pod, has_governance):
    halt_and_clear(authority, pod)
    section = collect(authority.load() if has_governance else Governance(), pod)
    [stop] = section.stops
    [effect] = stop.effects
    assert (stop.state, stop.halt.says_it_is, len(stop.clears)) == ("cleared", "the boss", 1)
    assert (times(effect), effect.delay_ms, effect.note) == ((1100, 5050, 5200), 100, "")
    assert record.parse(pod.lines[effect.obeyed.record]).type == "halt"
    assert stop.counts == effect.counts == Counts(refused=3, cut=1, passed_before=2)
    assert (section.refused, section.cut, section.faults) == (3, 1, ())
    assert (stop.halt.signed_by is not None) == has_governance
    assert ("Nothing shows who signed 2 of the 2" in section.limits[0]) != has_governance


def test_each_order_has_the_names_of_its_time(authority):
    authority.next_trust(at=10, keys=with_holders({(Role.HALT, 1): "Ada", (Role.RESUME, 1): "Old"}))
    halt = authority.halt(at=20)
    authority.next_trust(at=30, keys=with_holders({(Role.HALT, 1): "Bo", (Role.RESUME, 1): "New"}))
    authority.clear(halt, at=40)
    [stop] = collect(authority.load()).stops
    assert [key.holder for key in stop.halt.signed_by.keys] == ["Ada"]
    assert {key.holder for key in stop.clears[0].signed_by.keys} == {"New", None}


def test_a_clear_stops_counting_when_its_keys_are_revoked(authority):
    authority.clear(authority.halt(at=10), at=20)
    stolen = Revoked(builders.signer(Role.RESUME, 1).key_id, "stolen", NOW + 30)
    authority.next_trust(at=30, revoked=(stolen,))
    assert [stop.state for stop in collect(authority.load(), until=25).stops] == ["cleared"]
    assert [stop.state for stop in collect(authority.load(), since=40).stops] == ["in force"]


@pytest.mark.parametrize(("since", "until", "expected"), [
    (None, 1000, None), (2000, 4000, ("in force", 1)), (5010, None, ("cleared", 1)),
    (5051, None, None),
])  # fmt: skip
def test_a_period_has_the_halts_that_were_obeyed_in_it(authority, pod, since, until, expected):
    halt_and_clear(authority, pod)
    section = collect(authority.load(), pod, since=since, until=until)
    assert [(stop.state, section.refused) for stop in section.stops] == [expected] * bool(expected)
    assert all(stop.counts.refused == 3 for stop in section.stops)


def test_orders_that_are_recorded_again_after_a_start_change_nothing(authority, pod, tmp_path):
    orders = halt_and_clear(authority, pod)
    before = collect(authority.load(), pod)
    pod.add("start", at=9000)
    later, last = Sidecar(tmp_path, 2, at=9000), Sidecar(tmp_path, 3, at=9000)
    for log, recorded in ((pod, orders), (later, orders), (last, orders[::-1])):
        for order in recorded:
            log.obey(order, at=9001)
        log.become("running", at=9002)
        log.serve(9100)
    assert collect(authority.load(), pod, later, last) == before


def test_a_log_that_is_read_anew_counts_once(authority, pod):
    halt_and_clear(authority, pod)
    assert collect(authority.load(), pod, pod) == collect(authority.load(), pod)


def test_a_sidecar_that_starts_during_a_halt_has_no_delay(authority, tmp_path):
    halt = authority.halt(at=1000)
    late = Sidecar(tmp_path, at=7000)
    late.obey(halt, at=7000)
    [effect] = collect(authority.load(), late).stops[0].effects
    assert (times(effect), effect.delay_ms) == ((7000, None, None), None)


def test_a_sidecar_that_never_got_the_halt_is_listed_with_what_it_passed(authority, pod):
    authority.clear(authority.halt(at=1000), at=2000)
    pod.serve(1500, 1999, 2000)
    [effect] = collect(authority.load(), pod).stops[0].effects
    assert (effect.obeyed, effect.counts.passed_before) == (None, 2)
    assert "no record of this order" in effect.note


@pytest.mark.parametrize(("scope", "inside", "outside"), [
    (Scope("model", "big"), {"model": "big"}, {"model": "small"}),
    (Scope("route", "files"), {"route": "files"}, {"route": "api"}),
])  # fmt: skip
def test_a_partial_halt_counts_only_the_permits_in_its_scope(
    authority, pod, scope, inside, outside
):
    halt = authority.halt(at=1000, scope=scope)
    pod.serve(1010, **inside)
    pod.serve(1020, 1030, **outside)
    pod.obey(halt, at=1100)
    pod.serve(1200, **outside)
    pod.refuse("EG902", 1300)
    assert collect(authority.load(), pod).faults == ()
    pod.serve(1400, **inside)
    pod.obey(authority.clear(halt, at=2000), at=2010)
    pod.serve(2020, **inside)
    section = collect(authority.load(), pod)
    [effect] = section.stops[0].effects
    assert effect.counts == Counts(refused=1, passed_before=1, passed_during=1)
    assert times(effect) == (1100, 2010, 2010)
    assert halt.body.halt_id in section.faults[0]


def test_permits_whose_tenant_is_not_recorded_are_counted_apart(authority, pod):
    halt = authority.halt(at=1000, scope=Scope("tenant", "acme"))
    pod.serve(1010)
    pod.obey(halt, at=1100)
    pod.serve(1200)
    assert collect(authority.load(), pod).stops[0].counts == Counts(maybe_passed_before=1)


def test_a_halt_of_a_service_or_an_instance_concerns_no_other(authority, pod, tmp_path):
    other = Sidecar(tmp_path, 2, service="model-two")
    for scope in (Scope("service", "model"), Scope("instance", pod.instance)):
        halt = authority.halt(at=1000, scope=scope)
        pod.obey(halt, at=1100), other.obey(halt, at=1100)
    other.serve(1200)
    section = collect(authority.load(), pod, other)
    assert [[one.log for one in stop.effects] for stop in section.stops] == [[pod.origin]] * 2
    assert section.faults == ()


def test_overlapping_halts_share_denials_and_the_gate_opens_after_the_last(authority, pod):
    first, second = authority.halt(at=1000), authority.halt(at=2000)
    pod.obey(first, at=1000)
    pod.become("halted", "EG901", at=1000)
    pod.refuse("EG901", 1500, 2005)
    pod.obey(second, at=2010)
    pod.refuse("EG901", 2500)
    pod.obey(authority.clear(first, at=3000), at=3000)
    pod.refuse("EG901", 3500)
    pod.obey(authority.clear(second, at=4000), at=4000)
    pod.become("running", at=4000)
    section = collect(authority.load(), pod)
    assert [(stop.counts, times(stop.effects[0])) for stop in section.stops] == [
        (Counts(refused=3, shared=1), (1000, 3000, 4000)),
        (Counts(refused=2, shared=1), (2010, 4000, 4000)),
    ]
    assert section.refused == 4


def test_overlapping_partial_halts_are_told_apart_by_model_and_by_arrival(authority, pod):
    pod.obey(authority.halt(at=1000, scope=Scope("model", "big")), at=1000)
    pod.cut("EG902", at=1500)
    pod.obey(authority.halt(at=1400, scope=Scope("model", "small")), at=1500)
    pod.refuse("EG902", 3000, 3001, model="big")
    stops = collect(authority.load(), pod).stops
    assert [stop.counts for stop in stops] == [Counts(refused=2), Counts(cut=1)]


@pytest.mark.parametrize("has_governance", [True, False])
def test_workers_have_effects_although_they_record_no_orders(authority, tmp_path, has_governance):
    follower, worker = (Sidecar(tmp_path, part=part) for part in ("follower", "worker-0"))
    whole, partial = authority.halt(at=1000), authority.halt(at=9000, scope=Scope("model", "big"))
    clears = authority.clear(whole, at=2000), authority.clear(partial, at=9900)
    for order in (whole, clears[0], partial, clears[1]):
        follower.obey(order, at=order.body.issued_at - NOW + 50)
    worker.serve(1010)
    worker.become("halted", "EG901", at=1060)
    worker.refuse("EG901", 1500, 2020)
    worker.become("running", at=2060)
    worker.serve(2070, 9010, model="big")
    worker.refuse("EG902", 9500, 9920, model="big")
    worker.serve(9990, model="big")
    section = collect(authority.load() if has_governance else Governance(), follower, worker)
    assert [(times(stop.effects[1]), stop.counts) for stop in section.stops] == [
        ((1060, None, 2060), Counts(refused=2, passed_before=1)),
        ((9500, None, None), Counts(refused=2, passed_before=1)),
    ]
    assert [stop.effects[1].delay_ms for stop in section.stops] == [60, None]


def test_denials_that_were_only_counted_are_included(authority, pod):
    pod.obey(authority.halt(at=1000), at=1000)
    pod.add("gap", {"denied": {"EG901": 7, "EG708": 9}, "first_ms": NOW + 1500}, at=3000)
    assert collect(authority.load(), pod).stops[0].counts.refused == 7


def test_a_count_that_a_worker_wrote_long_after_a_partial_halt_belongs_to_it(authority, tmp_path):
    worker = Sidecar(tmp_path, part="worker-0")
    authority.clear(authority.halt(at=1000, scope=Scope("model", "big")), at=2000)
    worker.serve(1010, 500_000)
    worker.add("gap", {"denied": {"EG902": 7}, "first_ms": NOW + 1500}, at=600_000)
    worker.add("gap", {"denied": {"EG902": 1}, "first_ms": NOW + 650_000}, at=700_000)
    section = collect(authority.load(), worker)
    assert (section.stops[0].counts.refused, section.refused) == (7, 8)


def test_denials_without_a_known_order_are_counted_and_pointed_out(pod):
    pod.refuse("EG901", 1000)
    pod.add("halt", {"action": "halt", "scope": 5}, at=1000)
    section = collect(Governance(), pod)
    assert (section.stops, section.refused) == ((), 1)
    assert "explains 1 of" in section.limits[0]


def test_a_drill_shows_when_it_arrived_and_stops_nothing(authority, pod):
    pod.obey(authority.halt(at=1000, scope=Scope("drill", "")), at=1040)
    pod.serve(1050)
    [stop] = collect(authority.load(), pod).stops
    assert (stop.kind, stop.effects[0].delay_ms, stop.counts) == ("drill", 40, Counts())
    assert collect(authority.load(), pod, since=1001).stops == ()


def test_a_quarantine_lasts_from_the_conflict_to_its_clear(authority, pod, tmp_path):
    clear = authority.halt(at=3000, clears=EVIDENCE)
    pod.become("quarantined", "EG803", at=1000)
    pod.add("conflict", {"reason": "EG803", "evidence": EVIDENCE}, at=1000)
    pod.refuse("EG803", 1500)
    pod.obey(clear, at=3010)
    pod.become("running", at=3020)
    spared = Sidecar(tmp_path, 2)
    spared.serve(2000)
    [stop] = collect(authority.load(), pod, spared).stops
    assert (stop.kind, stop.state, stop.began_at) == ("quarantine", "cleared", NOW + 1000)
    assert [(times(one), one.counts.refused) for one in stop.effects] == [((1000, 3010, 3020), 1)]
    assert [stop.kind for stop in collect(authority.load()).stops] == ["quarantine"]


def test_what_exceeds_a_limit_is_stated(authority, pod, tmp_path, monkeypatch):
    monkeypatch.setattr(collector, "EFFECTS_MAX", 1)
    monkeypatch.setattr(log_reader, "RECENT_PERMITS", 2)
    halt, other = authority.halt(at=1000), Sidecar(tmp_path, 2)
    pod.serve(1001, 1002, 1003)
    pod.obey(halt, at=1100), other.obey(halt, at=1100)
    other.refuse("EG901", 1200)
    [stop] = msgspec.to_builtins(collect(Governance(), pod, other))["stops"]
    assert (stop["effects_left_out"], stop["counts"]["refused"]) == (1, 1)
    assert "More requests may have passed" in stop["effects"][0]["note"]


def test_a_halt_lasts_until_its_clear_arrives_whenever_that_was_drafted(authority, pod):
    halt = authority.halt(at=1000)
    drafted = {"number": 2, "clears": halt.body.halt_id, "issued_at": NOW + 4000}
    clear = builders.make_order(authority.trust, **drafted)
    authority.record("clear", 2, clear.raw, at=49_000, id=clear.body.halt_id)
    pod.obey(halt, at=1100)
    pod.obey(clear, at=49_100)
    stops = [collect(authority.load(), pod, until=until).stops[0] for until in (30_000, 60_000)]
    assert [one.state for one in stops] == ["in force", "cleared"]
    assert stops[1].cleared_at == NOW + 49_000
