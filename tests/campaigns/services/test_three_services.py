"""Three services with three policies in one domain: each is changed in turn under load."""

import http.client
import json
from contextlib import closing

import pytest

from tests.campaigns.services.domain import policy_names, running_fleet, write_policy, write_routes
from tests.support.waiting import wait_until
from tests.system.drills.harness import load

pytestmark = pytest.mark.short_lease

SERVICES = ("chat", "embed", "rerank")


def may_list_models(sidecar):
    with load.connect(sidecar.url) as connection:
        connection.request("GET", "/v1/models")
        return connection.getresponse().status == 200


def start_stream(sidecar):
    connection = http.client.HTTPConnection(sidecar.url.removeprefix("http://"), timeout=30)
    body = json.dumps({"stream": True, "max_tokens": 10_000})
    connection.request("POST", "/v1/chat/completions", body)
    return closing(connection), connection.getresponse()


def test_a_change_of_one_service_denies_no_request_and_cuts_no_stream_of_the_others(tmp_path):
    with running_fleet(tmp_path) as fleet:
        fleet.prepare(services=SERVICES)
        fleet.sidecars[1].configure({"workers": 2})
        fleet.start()
        for service in SERVICES:
            files = (
                "--policy",
                write_policy(fleet, service),
                "--routes",
                write_routes(fleet, service),
            )
            fleet.command("epoch", "issue", "--for", service, *files)
        wait_until(lambda: policy_names(fleet) == list(SERVICES), "three policies are in force")
        wait_until(lambda: not any(map(may_list_models, fleet.sidecars)), "all workers have them")
        # It ends the leases of a changed service at once, so this is the hardest case.
        fleet.command("epoch", "issue", "--keep", "--activation", "immediate")

        for turn, (service, sidecar) in enumerate(zip(SERVICES, fleet.sidecars, strict=True)):
            others = [one for one in fleet.sidecars if one is not sidecar]
            streams = [start_stream(one) for one in others]
            fleet.remove_load(sidecar)
            file = write_policy(fleet, service, "/v1/models")
            fleet.command("epoch", "issue", "--for", service, "--policy", file)
            number = len(SERVICES) + turn + 3
            fleet.command("wait", "--epoch", number)
            fleet.add_load(sidecar)
            wait_until(lambda one=sidecar: may_list_models(one), "the change is in force")
            assert [*map(may_list_models, fleet.sidecars)] == [one <= turn for one in range(3)]
            for connection, response in streams:
                with connection, response:
                    check_stream_goes_on(response)

        fleet.remove_load(fleet.sidecars[1])
        fleet.command("epoch", "rollback", "--for", "embed")
        fleet.command("wait", "--epoch", number + 1)
        fleet.add_load(fleet.sidecars[1])
        wait_until(lambda: not may_list_models(fleet.sidecars[1]), "the rollback is in force")
        assert [*map(may_list_models, fleet.sidecars)] == [True, False, True]
        check_proof(fleet, fleet.sidecars[1], "embed")


def check_stream_goes_on(response):
    """Read what has arrived so far and some new events; a cut stream raises an error."""
    socket = response.fp.raw._sock
    socket.settimeout(0)
    received = b""
    while part := response.fp.read1(1 << 20):
        received += part
    socket.settimeout(30)
    assert response.fp.read1(1 << 20).count(b"chat.completion.chunk")
    assert b"Denied" not in received


def check_proof(fleet, sidecar, service):
    get = ("proof", "get", sidecar.state / "audit", fleet.request(sidecar).decision_id)
    proof = wait_until(lambda: fleet.run(*get).out, "a checkpoint covers the record")
    (fleet.folder / "proof.json").write_text(proof)
    keys = [f"--key={file.read_text().strip()}" for file in sidecar.state.glob("audit/*/log.vkey")]
    text = fleet.command("proof", "verify", "proof.json", *keys, "--trust", "trust.json").text
    assert f"the policy in the record is the one of this epoch for service {service}" in text
