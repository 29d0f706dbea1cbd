"""`epochgate status --fleet` against real peers."""

import json
import re
from pathlib import Path

import pytest
import yaml

from sidecar.core.objects.trust import Mark
from sidecar.core.peers import redis_keys
from sidecar.terminal import UNAVAILABLE, USAGE
from tests.cli.fleet import Fleet, make_fleet
from tests.cli.fleet_status.reporting import reporting
from tests.support.valkey import ValkeyServer

pytestmark = pytest.mark.redis

Three = tuple[ValkeyServer, ValkeyServer, ValkeyServer]


@pytest.fixture
def fleet(valkeys: Three, tmp_path: Path) -> Fleet:
    made = make_fleet(tmp_path, valkeys)
    spec = {
        "trust": {"file": "trust.json"}, "state": {"dir": "."}, "keys": {"beat": "beat-1.key"},
        "beat": {"ttl": "4s"},
        "peers": [{"id": f"p{at}", "url": f"redis://127.0.0.1:{one.port}/0"}
                  for at, one in enumerate(valkeys)],
    }  # fmt: skip
    document = {
        "apiVersion": "epochgate.io/v1alpha1", "kind": "AuthorityConfig",
        "metadata": {"name": "test"}, "spec": spec,
    }  # fmt: skip
    (tmp_path / "authority.yaml").write_text(yaml.safe_dump(document))
    return made


def test_every_instance_is_shown_with_what_it_says(fleet: Fleet) -> None:
    fleet.servers[1].do("HSET", redis_keys.reports_key("test"), "forged", b"rubbish")
    config = fleet.folder / "authority.yaml"
    with reporting(fleet.servers[0]) as first, reporting(fleet.servers[2]) as third:
        one = first.put(
            1, state="running", epoch=Mark(seq=7, sha256="a" * 64), lease_ms_left=3456,
            policy_sha256="b" * 64, counters={"recent-requests": 80, "recent-denied": 10},
        )  # fmt: skip
        two = third.put(
            2, state="contained", reasons=("EG102", "EG801"), lease_ms_left=0, service="embed",
            counters={"mirror": 1},
        )  # fmt: skip
        said = fleet.json("status", "--fleet", "--config", config)
        shown = fleet.run("status", "--fleet", "--config", config)
        selected = fleet.json("status", "--fleet", "--config", config, "--service", "embed")
    found = {row["instance"]: row for row in said["instances"]}
    assert found.keys() == {one, two}
    assert (found[one]["state"], found[one]["epoch"], found[one]["lease_ms_left"]) == (
        "running", 7, 3456,
    )  # fmt: skip
    text = re.sub(" +", " ", shown.stdout)
    row = rf"{one} model running 7 1 3456 ms \d+ ms bbbbbbbb unknown test 12.5% of 80 -\n"
    assert re.search(row, text)
    assert re.search(rf"{two} embed contained \(mirror\) - 1 0 ms .* EG102 EG801", text)
    assert f"warning: {two} denies requests with EG102" in shown.stderr
    assert "warning: no authority has published a beat" in shown.stderr
    assert [row["instance"] for row in selected["instances"]] == [two]


def test_one_dead_peer_is_a_note_and_no_peer_is_an_error(fleet: Fleet) -> None:
    config = fleet.folder / "authority.yaml"
    fleet.servers[0].stop()
    shown = fleet.run("status", "--fleet", "--config", config)
    assert "note: peer p0" in shown.stderr
    assert json.loads(fleet.run("status", "--fleet", "--config", config, "-o", "json").stdout)[
        "failed"
    ].keys() == {"p0"}
    for server in fleet.servers[1:]:
        server.stop()
    assert fleet.run("status", "--fleet", "--config", config).exit_code == UNAVAILABLE


def test_the_configuration_has_to_be_named(fleet: Fleet) -> None:
    assert fleet.run("status", "--fleet").exit_code == USAGE
