"""Reading the reports of a fleet from real peers."""

import pytest

from sidecar.authority import fleet
from sidecar.authority.fleet import FleetReader
from sidecar.core.issuer.fleet import Fleet
from sidecar.core.objects.trust import Mark
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from sidecar.runtime.sync.redis_client import Peer
from tests.core.issuer.fleet_updates import update
from tests.support import builders
from tests.support.valkey import ValkeyServer

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]
NAME = builders.report_body(1).instance


def known() -> Fleet:
    made = Fleet("test", 10_000)
    epoch = Mark(seq=3, sha256="a" * 64)
    changes = {"state": "running", "epoch": epoch, "lease_ms_left": 900, "reasons": ("EG801",)}
    update(made, [[builders.report_bytes(1, **changes)]], builders.now())
    return made


def test_a_row_contains_the_report_and_its_age() -> None:
    assert fleet.rows(known(), {NAME}, builders.now(250)) == [{
        "instance": NAME, "service": "model", "region": "here", "state": "running", "epoch": 3,
        "policy": None, "trust": 1, "reasons": ["EG801"], "age_ms": 250, "lease_ms_left": 900,
        "report_age_ms": 250,
        "build": "test", "included": True, "faults": [], "mirror": False, "clock_offset_ms": None,
        "recent": None,
    }]  # fmt: skip
    (row,) = fleet.rows(known(), (), builders.now(250))
    assert row["included"] is False


def test_an_old_report_is_not_shown_as_running() -> None:
    states = [fleet.rows(known(), (), builders.now(ms))[0]["state"] for ms in (900, 901, 1001)]
    assert states == ["running", "contained", "silent"]


def test_a_sidecar_is_not_silent_because_the_authority_reads_rarely() -> None:
    rarely = known()
    update(rarely, [[builders.report_bytes(1, seq=2)]], builders.now(5000))
    states = [fleet.rows(rarely, (), builders.now(ms))[0]["state"] for ms in (11_000, 11_001)]
    assert states == ["starting", "silent"]


@pytest.mark.redis
async def test_peers_are_read_repeatedly_and_failures_are_listed(valkeys: Three) -> None:
    key = redis_keys.reports_key("test")
    peers = [Peer(server.address(f"p{at}"), 2_000) for at, server in enumerate(valkeys)]
    watch = FleetReader(peers, "test")
    assert await watch.read(clock.now()) == []
    valkeys[0].do("HSET", key, NAME, builders.report_bytes(1))
    valkeys[1].do("HSET", key, NAME, b"rubbish")
    valkeys[2].stop()
    (member,) = await watch.read(clock.now())
    assert (member.name, set(watch.failures)) == (NAME, {"p2"})
    for peer in peers:
        peer.close()
