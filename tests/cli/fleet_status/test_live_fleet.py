"""Which reports count as the present state of a sidecar."""

from typing import Any

import pytest

from sidecar.authority.fleet_view.instances import Instance, judge
from sidecar.cli.fleet_status.live_fleet import LiveFleet
from sidecar.core.issuer import fleet
from sidecar.core.issuer.fleet import Member
from sidecar.core.peers import redis_keys
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders
from tests.support.builders import NOW, now
from tests.support.valkey import ValkeyServer


def instance(
    watched_ms: int = 0, *, number: int = 1, is_confirmed: bool = True, **changes: Any
) -> Instance:
    """Return a sidecar whose report was first read `watched_ms` ago."""
    report = builders.make_report(number, **{"state": "running", "lease_ms_left": 3000, **changes})
    return judge(
        Member(report, report.key_id, now().boot), now(watched_ms), is_confirmed=is_confirmed
    )


@pytest.mark.parametrize("sent_at", [NOW - 3_600_000, NOW, NOW + 3_600_000])
def test_only_a_new_report_shows_a_sidecar_as_running_whatever_its_date(sent_at: int) -> None:
    assert instance(0, is_confirmed=False, sent_at=sent_at).state == "unknown"
    assert instance(1001, is_confirmed=False, sent_at=sent_at).state == "silent"
    assert instance(1000, sent_at=sent_at).state == "running"
    assert instance(1001, sent_at=sent_at).state == "silent"


def test_the_date_decides_about_a_sidecar_that_reports_rarely() -> None:
    rarely = {"counters": {"silent-after-ms": 60_000}, "lease_ms_left": 600_000}
    assert instance(is_confirmed=False, sent_at=NOW - 59_000, **rarely).state == "running"
    assert instance(is_confirmed=False, sent_at=NOW - 61_000, **rarely).state == "silent"


def test_a_lease_that_has_ended_since_the_report_closes_the_gate() -> None:
    lapsed = instance(300, lease_ms_left=200)
    assert (lapsed.state, lapsed.reasons, lapsed.row()["lease_ms_left"]) == (
        "contained",
        ("EG102",),
        0,
    )


def test_a_sidecar_is_gone_after_ten_silent_seconds_or_when_it_shuts_down() -> None:
    assert not instance(9_999).is_gone
    assert instance(10_000).is_gone
    assert instance(state="draining", reasons=("EG904",)).is_gone


@pytest.mark.redis
async def test_one_read_confirms_more_sidecars_than_an_authority_verifies_for_a_beat(
    valkey: ValkeyServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fleet, "NEW_MAX", 2)
    peer = Peer(valkey.address("p"), 10_000)
    live = LiveFleet([peer], "test")
    for seq in (1, 2):
        for number in range(1, 6):
            raw = builders.report_bytes(number, seq=seq)
            valkey.do("HSET", redis_keys.reports_key("test"), str(number), raw)
        await live.read()
    peer.close()
    assert [one.state for one in live.instances] == ["starting"] * 5
