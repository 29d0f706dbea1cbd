"""The column `enforcement` of `epochgate status --fleet`."""

import pytest

from sidecar.core import canonical
from sidecar.core.objects.trust import Mark
from tests.cli.fleet import Fleet
from tests.cli.fleet_status import test_overview
from tests.cli.fleet_status.reporting import reporting
from tests.support import builders
from tests.support.entries import entry, publish
from tests.support.observed import OBSERVING, rolled_out

pytestmark = pytest.mark.redis

fleet = test_overview.fleet


def test_each_instance_has_the_word_of_its_epoch_and_its_variant(fleet: Fleet) -> None:
    policies = (builders.POLICY, OBSERVING, rolled_out(50))
    entries = {f"s{at}": entry(raw) for at, raw in enumerate(policies)}
    first = publish(builders.make_trust(), None, entries)
    second = publish(builders.make_trust(), first, entries, enforcement="observe")
    for key, raw in second.objects.items():
        fleet.servers[0].do("SET", key, raw)
    cases = [(first, policies[0]), (first, OBSERVING), (second, policies[0])]
    cases += [(first, policies[2])] * 6
    with reporting(fleet.servers[0]) as pods:
        names = [
            pods.put(at, epoch=Mark(one.epoch.seq, one.epoch.sha256),
                     policy_sha256=canonical.digest(raw))
            for at, (one, raw) in enumerate(cases, 1)
        ]  # fmt: skip
        said = fleet.json("status", "--fleet", "--config", fleet.folder / "authority.yaml")
    words = {row["instance"]: row["enforcement"] for row in said["instances"]}
    assert [words[name] for name in names[:3]] == ["enforced", "observed", "observed"]
    assert {words[name] for name in names[3:]} == {"enforced", "observed"}
