"""Commands in a fleet so large that one read takes longer than they usually watch."""

from contextlib import closing

import pytest

from sidecar import terminal
from sidecar.authority import fleet
from sidecar.cli.check import observation
from sidecar.cli.fleet_status import command_reader, live_fleet, watch_display
from sidecar.cli.fleet_status.command_reader import CommandReader
from sidecar.console.health import overview
from sidecar.console.health.monitor import Observation
from sidecar.core.issuer.reading import fleet_reader, nonce_reads
from sidecar.runtime.host import clock
from sidecar.runtime.sync.redis_client import Peer
from tests.cli.fleet_status.test_nonce_entries import Pod
from tests.support import builders

pytestmark = pytest.mark.redis


@pytest.fixture
async def peers(valkey):
    with closing(Peer(valkey.address("p1"), 5000)) as peer:
        yield [peer]


@pytest.fixture
def pod(valkey, monkeypatch):
    """A pod that writes before each read."""
    made, read = Pod(valkey), fleet.FleetReader.read

    async def write_and_read(reader, now, **options):
        made.write()
        return await read(reader, now, **options)

    monkeypatch.setattr(fleet.FleetReader, "read", write_and_read)
    return made


async def test_wait_reads_twice_although_the_first_read_took_all_its_time(pod, peers, monkeypatch):
    monkeypatch.setattr(live_fleet, "CONFIRM_MAX_MS", -1000)
    found = await live_fleet.LiveFleet(peers, "test").settle()
    assert [(one.member.key_id, one.state) for one in found] == [(pod.report.key_id, "running")]


async def test_check_reads_twice_although_the_first_read_took_all_its_time(pod, peers, monkeypatch):
    monkeypatch.setattr(observation, "WATCH_MAX_MS", 0)
    seen = await observation.observe(peers, builders.make_trust())
    assert ([*seen.sidecars], seen.silent_sidecars) == ([pod.report.body.instance], [])


async def test_a_long_read_is_shown_and_explains_a_timeout(pod, peers, monkeypatch):
    reader, shown = CommandReader(peers, "test"), []
    monkeypatch.setattr(terminal, "show_progress", shown.append)
    monkeypatch.setattr(command_reader, "SHOWN_MIN", 1)
    assert reader.timeout_advice == ""
    monkeypatch.setattr(command_reader, "SLOW_MS", 0)
    for _ in range(2):
        assert [one.report for one in await reader.read(clock.now())] == [pod.report]
    assert shown == ["verifying the reports of 1 sidecars", ""]
    assert reader.timeout_advice.endswith("give a longer --timeout")


@pytest.mark.parametrize(("known_ms", "gaps"), [(10_000, 0), (0, 1)])
async def test_a_short_search_reads_all_known_pods_or_says_that_it_has_not(
    valkey, peers, monkeypatch, known_ms, gaps
):
    monkeypatch.setattr(nonce_reads, "FIRST_ENTRIES", 1)
    monkeypatch.setattr(fleet_reader, "KNOWN_PODS_MS", known_ms)
    pods, reader = [Pod(valkey, 1), Pod(valkey, 2)], fleet.FleetReader(peers, "test", time_ms=0)
    while len(await reader.read(clock.now())) < len(pods):
        pass
    await reader.read(clock.now())
    assert len([gap for gap in reader.gaps if "1 were not read" in gap]) == gaps


@pytest.mark.parametrize(
    ("count", "read_ms", "is_warned"), [(5000, 2100, True), (5000, 1900, False), (5, 2100, False)]
)
def test_the_console_says_that_it_cannot_keep_up(count, read_ms, is_warned):
    seen = Observation(builders.now(), [None] * count, read_ms=read_ms)
    assert ("needs 2.1 s" in "".join(overview.warn_of_slow_read(seen, 4000))) == is_warned


def test_the_live_table_of_a_large_fleet_shows_those_who_are_behind():
    rows = [{"holds": number != 900} for number in range(1000)]
    assert watch_display.rows_for_terminal(rows[:50]) == rows[:50]
    shown = watch_display.rows_for_terminal(rows)
    assert [row["holds"] for row in shown] == [False] + [True] * (watch_display.SHOWN_ROWS - 1)
