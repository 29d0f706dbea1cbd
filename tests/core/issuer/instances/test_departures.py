"""Dropped instances are remembered for a limited time and in limited numbers."""

from sidecar.core.issuer.instances.departures import Departures
from sidecar.core.issuer.instances.member import Life, Member
from sidecar.core.objects.report import open_report
from tests.support import builders


def report(number: int, **changes):
    return open_report(builders.report_bytes(number, **changes), "test")


def test_the_oldest_make_room_and_only_a_newer_report_brings_one_back() -> None:
    departures = Departures()
    for number in (1, 2, 3):
        one = report(number)
        departures.paused[one.key_id] = Member(one, one.key_id, number, life=Life(entry=b"x"))
    first, second, third = departures.paused
    assert departures.end_pauses(seen_before=2, count_max=3) == [first]
    assert departures.end_pauses(seen_before=0, count_max=1) == [second]
    ended = [departures.has_ended(one) for one in (report(1), report(1, seq=9), report(3))]
    assert ended == [True, False, False]
    assert [one.key_id for one in departures.forget(seen_before=0, count_max=1)] == [first]
    assert (list(departures.gone), list(departures.paused)) == ([second], [third])
