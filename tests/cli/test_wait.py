"""`epochgate wait` against real peers."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sidecar.core.objects.trust import Mark, Role
from sidecar.runtime.host import clock
from sidecar.terminal import TIMED_OUT
from tests.cli.fleet import Fleet, make_fleet
from tests.cli.fleet_status.reporting import Reporting, reporting
from tests.support import builders
from tests.support.valkey import ValkeyServer

pytestmark = pytest.mark.redis

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]
KEYS = [builders.instance_key(number).key_id for number in (1, 2)]


@pytest.fixture
def fleet(valkeys: Three, tmp_path: Path) -> Fleet:
    return make_fleet(tmp_path, valkeys)


@pytest.fixture
def sidecars(fleet: Fleet) -> Iterator[Reporting]:
    with reporting(fleet.servers[0]) as running:
        yield running


def put(sidecars: Reporting, number: int, seq: int, state: str = "running", **changes: Any) -> str:
    return sidecars.put(number, epoch=Mark(seq=seq, sha256="a" * 64), state=state, **changes)


def issue(fleet: Fleet, *more: object) -> None:
    fleet.json(
        "epoch", "issue", *fleet.peers(), *fleet.keys(Role.EPOCH, 1, 2),
        "--policy", fleet.folder / "policy.json", "--routes", fleet.folder / "routes.json", *more,
    )  # fmt: skip


def test_wait_returns_at_once_if_all_instances_serve(fleet: Fleet, sidecars: Reporting) -> None:
    names = {put(sidecars, 1, 7), put(sidecars, 2, 8)}
    assert set(fleet.json("wait", "--epoch", 7, *fleet.peers())["reached"]) == names


@pytest.mark.parametrize(("seq", "state"), [(6, "running"), (7, "contained"), (7, "starting")])
def test_wait_names_late_instances_and_exits_124(
    fleet: Fleet, sidecars: Reporting, seq: int, state: str
) -> None:
    put(sidecars, 1, 7)
    late = put(sidecars, 2, seq, state, reasons=("EG102",))
    done = fleet.run("wait", "--epoch", 7, "--timeout", "300ms", *fleet.peers())
    assert done.exit_code == TIMED_OUT == 124
    assert f"1 of 2 after 300 ms; behind: {late} ({state}, epoch {seq} EG102)" in done.stderr


def test_waiting_for_an_empty_fleet_fails(fleet: Fleet) -> None:
    done = fleet.run("wait", "--epoch", 1, "--timeout", "200ms", *fleet.peers())
    assert done.exit_code == TIMED_OUT
    assert "nobody reports" in done.stderr


def test_all_waits_for_listed_instances_without_a_report(fleet: Fleet, sidecars: Reporting) -> None:
    issue(fleet, "--instance", KEYS[0], "--instance", KEYS[1])
    name = put(sidecars, 1, 1)
    put(sidecars, 9, 0)
    assert fleet.json("wait", "--epoch", 1, *fleet.peers())["reached"] == [name]
    done = fleet.run("wait", "--epoch", 1, "--all", "--timeout", "300ms", *fleet.peers())
    assert done.exit_code == TIMED_OUT
    assert f"key {KEYS[1][:16]} (does not report)" in done.stderr


@pytest.mark.campaign
def test_watch_ends_with_the_last_instance_and_prints_the_count(
    fleet: Fleet, sidecars: Reporting
) -> None:
    put(sidecars, 1, 7)
    put(sidecars, 2, 6)
    arguments = ["wait", "--epoch", "7", "--timeout", "60s", *fleet.peers()]
    command = [
        sys.executable,
        "-c",
        "import sys; from sidecar.cli.main import main; main(sys.argv[1:])",
    ]
    with subprocess.Popen(
        [*command, *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as child:
        assert child.stderr is not None
        assert child.stderr.readline() == "epoch 7: 1 of 2\n"
        put(sidecars, 2, 7)
        out, _ = child.communicate(timeout=30)
    assert (child.returncode, out) == (0, "epoch 7: 2 of 2\n")


def test_the_last_report_of_a_dead_sidecar_does_not_count(
    fleet: Fleet, sidecars: Reporting
) -> None:
    put(sidecars, 1, 7)
    quickly = {"silent-after-ms": 1000}
    dead = put(sidecars, 2, 7, counters=quickly)
    old = put(sidecars, 3, 7, counters=quickly, sent_at=clock.now().wall - 15_000)
    ended = put(sidecars, 4, 6, "draining", reasons=("EG904",), counters=quickly)
    for number in (2, 3, 4):
        sidecars.stop(number)
    done = fleet.run("wait", "--epoch", 7, "--timeout", "100ms", *fleet.peers())
    assert done.exit_code == TIMED_OUT
    assert done.stderr.endswith(f"1 of 2 after 100 ms; behind: {dead} (silent, epoch 7)\n")
    assert f"warning: {old} is not counted: it has been silent for 1" in done.stderr
    assert ended not in done.stderr


def test_service_selects_the_sidecars_to_wait_for(fleet: Fleet, sidecars: Reporting) -> None:
    name = put(sidecars, 1, 7, service="embed")
    put(sidecars, 2, 6)
    assert fleet.json("wait", "--epoch", 7, "--service", "embed", *fleet.peers())["reached"] == [
        name
    ]


def test_wait_warns_about_a_wrong_clock(fleet: Fleet, sidecars: Reporting) -> None:
    name = put(sidecars, 1, 7, counters={"clock-wrong": 1})
    done = fleet.run("wait", "--epoch", 7, *fleet.peers())
    assert (done.exit_code, f"warning: the clock of {name} differs" in done.stderr) == (0, True)
