"""`--watch` against real peers: which instances count, what is printed, and how it ends."""

import json
import os
import pty
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sidecar.authority.fleet_view.instances import judge
from sidecar.cli.fleet_status import convergence
from sidecar.cli.fleet_status.watch_display import FleetView
from sidecar.core import canonical
from sidecar.core.issuer.fleet import Fleet as Known
from sidecar.core.objects.epoch import Epoch, Scope
from sidecar.core.objects.trust import Mark, Role
from sidecar.runtime.host import clock
from sidecar.terminal import TIMED_OUT
from tests.cli.fleet import Fleet, make_fleet
from tests.cli.fleet_status.reporting import Reporting, reporting
from tests.core.issuer.fleet_updates import update
from tests.support import builders
from tests.support.valkey import ValkeyServer

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]
POLICY, ROUTES = canonical.digest(builders.POLICY), canonical.digest(builders.ROUTES)
NAMES = [builders.report_body(number).instance for number in (1, 2)]
KEYS = [builders.instance_key(number).key_id for number in (1, 2)]


def epoch(**scope: tuple[str, ...]) -> Epoch:
    open_to_all: dict[str, tuple[str, ...]] = {
        "services": (), "regions": (), "tenants": (), "instances": (),
    }  # fmt: skip
    return builders.make_epoch(builders.make_trust(), scope=Scope(**(open_to_all | scope)))


def said(made: Epoch, **changes: Any) -> dict[str, Any]:
    """Return the report fields of an instance that serves under an epoch."""
    return {
        "state": "running", "epoch": Mark(seq=made.seq, sha256=made.sha256),
        "policy_sha256": made.predicate.policy.sha256,
        "routes_sha256": made.predicate.routes.sha256,
        **changes,
    }  # fmt: skip


def view(made: Epoch, *reports: bytes, services: tuple[str, ...] = ()) -> FleetView:
    known, now = Known("test", 10_000), clock.now()
    update(known, [reports], now)
    instances = [judge(one, now, is_confirmed=True) for one in known.members]
    return convergence.view_fleet(instances, made, 0, services)


def test_waiting_ends_when_every_instance_serves_under_the_epoch() -> None:
    made = epoch()
    found = view(
        made, builders.report_bytes(1, **said(made)), builders.report_bytes(2, **said(made))
    )
    assert (found.there, found.missing, found.line) == (2, [], "epoch 1: 2 of 2")


@pytest.mark.parametrize(
    "changes",
    [
        {"state": "contained", "reasons": ("EG206",)},
        {"epoch": None},
        {"epoch": Mark(seq=1, sha256="a" * 64)},
        {"policy_sha256": "a" * 64},
        {"routes_sha256": "a" * 64},
    ],
)
def test_instances_with_another_epoch_or_policy_do_not_count(changes: dict[str, Any]) -> None:
    made = epoch()
    reports = [
        builders.report_bytes(1, **said(made)),
        builders.report_bytes(2, **said(made, **changes)),
    ]
    found = view(made, *reports)
    assert (found.there, len(found.missing), found.line) == (1, 1, "epoch 1: 1 of 2")
    assert found.missing[0].startswith(f"{NAMES[1]} ({changes.get('state', 'running')}, epoch ")


def test_instances_under_a_later_epoch_count() -> None:
    made = epoch()
    later = builders.report_bytes(1, **said(made, epoch=Mark(seq=2, sha256="a" * 64)))
    assert view(made, later).there == 1


@pytest.mark.parametrize("scope", [{"services": ("vision",)}, {"regions": ("eu",)}])
def test_instances_out_of_scope_are_shown_but_not_counted(scope: dict[str, Any]) -> None:
    made = epoch(**scope)
    mine = {"service": "vision", "region": "eu"}
    reports = [
        builders.report_bytes(1, **said(made, **mine)),
        builders.report_bytes(2, state="contained"),
    ]
    found = view(made, *reports)
    assert (found.there, found.missing) == (1, [])
    assert {row["instance"]: row["holds"] for row in found.rows} == {NAMES[0]: True, NAMES[1]: None}


def test_only_the_services_that_an_epoch_changes_are_waited_for() -> None:
    made = epoch()
    reports = [builders.report_bytes(1, **said(made, service="embed")), builders.report_bytes(2)]
    assert view(made, *reports, services=("embed",)).line == "epoch 1: 1 of 1"


def test_a_sidecar_that_shuts_down_is_waited_for_only_if_the_epoch_lists_it() -> None:
    ending = builders.report_bytes(2, state="draining", reasons=("EG904",))
    for made, line in ((epoch(), "1 of 1"), (epoch(instances=tuple(KEYS)), "1 of 2")):
        assert view(made, builders.report_bytes(1, **said(made)), ending).line.endswith(line)


def test_listed_instances_count_even_without_a_report() -> None:
    made = epoch(instances=tuple(KEYS))
    found = view(made, builders.report_bytes(1, **said(made)), builders.report_bytes(9))
    assert found.missing == [f"key {KEYS[1][:16]} (does not report)"]
    assert [row["holds"] for row in found.rows].count(None) == 1


def test_waiting_for_an_empty_fleet_fails() -> None:
    assert view(epoch()).missing == ["nobody reports"]


# --- the commands


@pytest.fixture
def fleet(valkeys: Three, tmp_path: Path) -> Fleet:
    return make_fleet(tmp_path, valkeys)


def issue(fleet: Fleet, *more: object) -> list[str]:
    arguments = [
        "epoch", "issue", *fleet.peers(), *fleet.keys(Role.EPOCH, 1, 2),
        "--policy", fleet.folder / "policy.json", "--routes", fleet.folder / "routes.json",
        "--watch", *more,
    ]  # fmt: skip
    return [str(part) for part in arguments]


@pytest.fixture
def sidecars(fleet: Fleet) -> Iterator[Reporting]:
    with reporting(fleet.servers[0]) as running:
        yield running


def arrived() -> dict[str, Any]:
    """Return the report of an instance under a later epoch, which counts, too."""
    return {"state": "running", "epoch": Mark(seq=9, sha256="a" * 64)}


@pytest.mark.redis
def test_watch_names_late_instances_and_exits_124(fleet: Fleet, sidecars: Reporting) -> None:
    sidecars.put(1, **arrived())
    sidecars.put(2, state="contained", reasons=("EG102",))
    done = fleet.run(*issue(fleet, "--timeout", "300ms"))
    assert done.exit_code == TIMED_OUT
    assert "epoch 1: 1 of 2\n" in done.stderr
    assert f"1 of 2 after 300 ms; behind: {NAMES[1]} (contained, epoch none EG102)" in done.stderr
    assert fleet.json("epoch", "show", *fleet.peers())["seq"] == 1, "it stays issued"
    lines = fleet.run(*issue(fleet, "--timeout", "300ms", "-o", "json")).stdout.splitlines()
    issued, first, *_, last = [json.loads(line) for line in lines]
    assert (issued["epoch"], issued["acks"]) == (2, 3)
    assert (first["event"], first["there"], last["event"]) == ("fleet", 1, "timeout")
    assert {row["instance"]: row["holds"] for row in last["instances"]} == dict(
        zip(NAMES, (True, False), strict=True)
    )


@pytest.mark.campaign
@pytest.mark.redis
def test_a_terminal_sees_the_table_change_until_all_are_there(
    fleet: Fleet, sidecars: Reporting
) -> None:
    sidecars.put(1, **arrived())
    sidecars.put(2, state="starting")
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "sidecar", *issue(fleet)]
    with subprocess.Popen(command, stdout=theirs, env=os.environ | {"COLUMNS": "120"}) as child:
        os.close(theirs)
        seen = b""
        while b"1 of 2" not in seen:
            seen += os.read(ours, 65536)
        sidecars.put(2, **arrived())
        while b"2 of 2" not in seen:
            seen += os.read(ours, 65536)
        assert child.wait(timeout=30) == 0
    os.close(ours)
    assert b"not yet" in seen
    assert b"ADOPTED" in seen
    assert seen.count(NAMES[1].encode()) >= 2, "drawn anew"


@pytest.mark.redis
def test_watch_fails_if_one_service_denies_more_than_before(
    fleet: Fleet, sidecars: Reporting
) -> None:
    before = {"recent-requests": 1000, "recent-denied": 10, "recent-ms": 10_000}
    sidecars.traffic = lambda number: {"ok": 1000} if number == 1 else {"ok": 3, "denied": 1}
    sidecars.put(1, **arrived(), service="chat", counters=before)
    sidecars.put(2, **arrived(), service="embed", counters=before)
    done = fleet.run(*issue(fleet))
    assert done.exit_code == 1
    assert re.search(r"\nembed +1% of 1000 +25% of \d+ +risen\n", done.stdout)
    assert re.search(r"\nchat +1% of 1000 +0% of \d+ +ok\n", done.stdout)
    assert "more than 5 percentage points for embed (before: 1% of 1000, now: 25%" in done.stderr
    done = fleet.run(*issue(fleet, "--max-denials", 24, "--compare-for", "300ms", "-o", "json"))
    last = json.loads(done.stdout.splitlines()[-1])
    assert (done.exit_code, last["event"]) == (0, "converged")
    assert [one["before"] for one in last["denials"]] == [{"requests": 1000, "denied": 10}] * 2
