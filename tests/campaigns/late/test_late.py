"""Three hundred stops: nothing late was relayed, overlooked or, with a fence, executed.

One campaign for all tests of this file.
"""

import asyncio

import pytest

from tests.campaigns.late import campaign
from tests.campaigns.late.campaign import Found, Plan
from tests.campaigns.late.conftest import REPORT
from tests.campaigns.late.lane import CALLS
from tests.campaigns.late.launcher import ABORTS, IN_TIME, LATE, LATE_BODY, WIRE_ABORTS
from tests.campaigns.late.transports import NAMES, Transport
from tests.campaigns.late.verdict import Row
from tests.support.valkey import three_peers

pytestmark = pytest.mark.short_lease

STOPS_MIN = 300
TRANSPORTS = [Transport(name) for name in NAMES]
ABORTING = [
    (one.name, point) for one in TRANSPORTS for point in (WIRE_ABORTS if one.has_wire else ABORTS)
]
TOO_LATE = [(name, point) for name in NAMES for point in LATE if (name, point) not in ABORTING]


@pytest.fixture(scope="module")
def found(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Found:
    folder = tmp_path_factory.mktemp("late")
    with three_peers(folder) as valkeys:
        found = asyncio.run(campaign.run(Plan(STOPS_MIN), folder, valkeys))
    pytestconfig.stash[REPORT] = found.report()
    if found.unstamped:
        pytest.skip("needs a kernel that stamps received segments (SO_TIMESTAMPNS)")
    return found


def test_there_were_enough_stops(found: Found) -> None:
    assert found.total().stops >= STOPS_MIN


def test_no_late_write_is_undetected(found: Found) -> None:
    total = found.total()
    assert total.late > 0
    assert total.undetected == 0
    assert total.detected == total.late


def test_nothing_is_relayed_after_a_late_write(found: Found) -> None:
    assert found.total().recorded > 0
    assert found.total().relayed == 0


def test_a_service_with_the_fence_executes_nothing_late(found: Found) -> None:
    total = found.total()
    assert total.executed == 0
    assert total.refused > 0
    assert total.forged == 0


def test_every_late_write_is_counted(found: Found) -> None:
    assert found.counted == found.recorded > 0


def test_no_request_reached_a_service_without_a_permit_on_record(found: Found) -> None:
    assert found.total().unrecorded == 0


@pytest.mark.parametrize(("transport", "point"), TOO_LATE)
def test_a_stop_between_the_last_check_and_the_write_makes_the_write_late(
    found: Found, transport: str, point: str
) -> None:
    """Each of them: or the campaign would not visit the window that it is about."""
    kind = Transport(transport)
    for row in _rows(found, transport, point):
        if kind.http2:
            # A starved service cannot date a write that it reads together with the reset. Not all
            # requests share the write if the connection to the service was new.
            assert row.stops < row.recorded <= row.stops * kind.streams
            assert 0 < row.late <= row.recorded
        else:
            assert row.late == row.recorded == row.stops


@pytest.mark.parametrize("transport", NAMES)
@pytest.mark.parametrize("point", LATE_BODY)
def test_a_stop_before_the_last_part_of_a_body_makes_the_write_late(
    found: Found, transport: str, point: str
) -> None:
    """A service that was slow itself may have refused the head: not each stop shows one."""
    assert all(row.late > 0 and not row.broken for row in _rows(found, transport, point))


@pytest.mark.parametrize(("transport", "point"), ABORTING)
def test_a_stop_before_the_last_check_aborts_without_a_write(
    found: Found, transport: str, point: str
) -> None:
    assert all((row.late, row.recorded) == (0, 0) for row in _rows(found, transport, point))


@pytest.mark.parametrize("transport", NAMES)
@pytest.mark.parametrize("point", IN_TIME)
def test_a_stop_after_the_write_breaks_no_promise(found: Found, transport: str, point: str) -> None:
    """Before the second look the sidecar cannot know better, and takes the write for late."""
    assert not any(row.broken for row in _rows(found, transport, point))


def test_the_cgroup_freezer_stops_at_the_chosen_point(found: Found) -> None:
    _needs(found, "freezer")
    assert found.rows["freezer", "http1", LATE[0]].late > 0


@pytest.mark.parametrize("point", CALLS)
def test_a_delay_within_a_system_call_is_detected(found: Found, point: str) -> None:
    """The process is the unmodified one, and the window is the kernel's own."""
    _needs(found, "strace")
    row = found.rows["strace", "http1", point]
    assert row.stops > 0
    assert row.undetected == row.relayed == row.executed == 0
    if CALLS[point].late:
        assert row.recorded > 0


def _rows(found: Found, transport: str, point: str) -> list[Row]:
    rows = [row for place, row in found.rows.items() if place[1:] == (transport, point)]
    assert rows
    assert all(row.stops for row in rows)
    return rows


def _needs(found: Found, what: str) -> None:
    for line in found.skipped:
        if line.startswith(what):
            pytest.skip(line)
