"""A trust document with names is not signed or published while an older process runs."""

import pytest

from sidecar import __version__
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from sidecar.terminal import BAD_DATA, UNAVAILABLE
from tests.support import builders

pytestmark = pytest.mark.redis

SIGN = "trust sign trust-2.draft.json --previous trust.json --key root-1.key --key root-2.key"
PUBLISH = "trust publish trust-2.draft.json PEERS"


def put_sidecar(operator, build):
    name = builders.report_body(1).instance
    report = builders.report_bytes(1, sent_at=clock.now().wall, build=build)
    operator.put("HSET", redis_keys.reports_key("test"), name, report)
    return name


def draft_name(operator):
    return operator.run("trust set-holder halt-1.key --name Ada --trust trust.json")


def is_published(operator):
    return bool(operator.fleet.servers[0].do("EXISTS", redis_keys.trust_key("test", 2)))


def test_names_are_refused_until_the_old_sidecar_is_upgraded(operator):
    name = put_sidecar(operator, "0.2.0")
    assert "you cannot downgrade" in draft_name(operator).stderr
    peers = " ".join(operator.fleet.peers()[2:])
    assert f"{name} (version 0.2.0)" in operator.run(f"{SIGN} {peers}", BAD_DATA).stderr
    operator.run(SIGN)  # an offline holder cannot know
    assert f"{name} (version 0.2.0)" in operator.run(PUBLISH, BAD_DATA).stderr
    assert not is_published(operator)
    put_sidecar(operator, __version__)
    assert "trust set-holder" in operator.run(PUBLISH).stdout  # how to undo it
    assert is_published(operator)


def test_once_names_are_forced_an_old_sidecar_does_not_prevent_a_revocation(operator):
    put_sidecar(operator, "0.2.0")
    draft_name(operator)
    assert "warning: names of key holders need" in operator.enact(2, "--force").stderr
    stolen = builders.signer(builders.Role.HALT, 2).key_id
    operator.run(f"trust revoke {stolen} --reason stolen --trust trust-2.draft.json")
    operator.enact(3)


def test_names_are_not_published_if_too_few_peers_tell_the_versions(operator):
    draft_name(operator)
    operator.sign(2)
    for server in operator.fleet.servers[1:]:
        server.stop()
    assert "could not be checked" in operator.run(PUBLISH, UNAVAILABLE).stderr
    assert not is_published(operator)
