"""A sidecar of a local fleet reports the ports that it chose."""

import pytest

from sidecar.deployment.local_fleet import processes
from sidecar.runtime.config import read


@pytest.mark.campaign
def test_urls_are_known_once_the_sidecar_listens(fleet):
    sidecar = fleet.sidecars[0]
    assert sidecar.url == "http://127.0.0.1:0"
    with processes.ending(sidecar):  # no peer is running: the sidecar listens and denies
        sidecar.start()
        sidecar.wait_until_listening()
        ports = [int(url.rpartition(":")[2]) for url in (sidecar.url, sidecar.status_url)]
        assert len(set(ports)) == 2
        assert all(processes.listens(port) for port in ports)


def test_a_configuration_can_be_changed_and_restored(fleet):
    sidecar = fleet.sidecars[0]
    sidecar.configure(freshness="nonce")
    assert read.read_sidecar(sidecar.file, {}).config.sync.freshness == "nonce"
    sidecar.configure()
    assert read.read_sidecar(sidecar.file, {}).config.sync.freshness == "clock"
