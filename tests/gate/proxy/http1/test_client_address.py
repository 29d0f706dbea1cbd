"""The client's address in audit records and in X-Forwarded-For."""

import pytest

from sidecar.gate.proxy.http1.client_address import ClientAddresses, with_forwarded_for
from sidecar.gate.proxy.http1.request_parser import RequestParser
from sidecar.runtime.config.sections import Limits
from tests.gate.proxy.world import request, running

FORGED = "X-Forwarded-For: 10.0.0.1\r\nx_forwarded_for: 10.0.0.2\r\nX-Real-IP: 10.0.0.3\r\n"


class Transport:
    def __init__(self, peer):
        self.peer = peer

    def get_extra_info(self, name):
        assert name == "peername"
        return self.peer


def sent_lines(received):
    lines = received.head.split(b"\r\n")[1:]
    return [line for line in lines if b"forwarded" in line or b"real" in line]


@pytest.mark.parametrize(
    ("mode", "lines"),
    [
        ("leave", [b"x-forwarded-for: 10.0.0.1", b"x_forwarded_for: 10.0.0.2"]),
        ("append", [b"x-forwarded-for: 10.0.0.1, 10.0.0.2, 127.0.0.1"]),
        ("replace", [b"x-forwarded-for: 127.0.0.1"]),
    ],
)
@pytest.mark.parametrize("target", ["/v1/chat", "/health"])
async def test_the_upstream_gets_x_forwarded_for_as_configured(mode, lines, target):
    async with running(forwarded_for=mode) as world:
        assert (await world.ask(request("GET", target, FORGED))).status == 200
        [received] = world.service.received
        assert sorted(sent_lines(received)) == sorted([*lines, b"x-real-ip: 10.0.0.3"])


async def test_policy_rules_read_x_forwarded_for_as_the_client_sent_it():
    async with running(forwarded_for="replace") as world:
        await world.ask(request("GET", "/v1/chat", FORGED))
        [(_, head, _)] = world.recorder.decisions
        assert (b"x-forwarded-for", b"10.0.0.1") in head.headers
        assert head.annotations == (), "records name no address unless they are to"


async def test_audit_records_can_contain_the_client_address():
    async with running(records_clients=True) as world:
        await world.ask(request("GET", "/v1/chat", FORGED))
        await world.ask(request("GET", "/secret"))
        assert [head.annotations for _, head, _ in world.recorder.decisions] == [
            (("client-address", "127.0.0.1"),)
        ] * 2


@pytest.mark.parametrize(
    ("peer", "client"),
    [
        (("10.1.2.3", 5), "10.1.2.3"), (("::ffff:10.1.2.3", 5, 0, 0), "10.1.2.3"),
        (("fe80::1%eth0", 5, 0, 2), "fe80::1"), ("", ""), (None, ""),
    ],
)  # fmt: skip
def test_client_addresses_are_normalized(peer, client):
    asked = RequestParser(Limits()).parse(
        b"GET / HTTP/1.1\r\nhost: a\r\nx-forwarded-for: 10.0.0.1\r\n\r\n"
    )
    ClientAddresses("replace", recorded=True).add_to(asked, Transport(peer))
    assert dict(asked.head.annotations).get("client-address") == (client or None)
    assert asked.forwarded_for == client.encode()


def test_x_forwarded_for_is_removed_if_the_client_has_no_address():
    headers = ((b"host", b"a"), (b"x-forwarded-for", b"10.0.0.1"))
    assert with_forwarded_for(headers, b"") == ((b"host", b"a"),)
