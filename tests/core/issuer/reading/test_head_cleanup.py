"""An authority removes junk from the hash of checkpoints, and warns if the hash is large."""

import base64

import pytest

from sidecar.core.issuer.events import Condition
from sidecar.core.issuer.reading import head_cleanup
from sidecar.core.peers import redis_keys
from tests.core.issuer_world import DOMAIN, PEERS, World

HEADS = redis_keys.heads_key(DOMAIN)
LOG = f"epochgate/{DOMAIN}/gone-{0:016x}"


def note(log: str) -> bytes:
    root, signature = (base64.b64encode(bytes(size)).decode() for size in (32, 68))
    return f"{log}\n7\n{root}\n\n\N{EM DASH} {log} {signature}\n".encode()


KEPT = {log: note(log) for log in (LOG, f"{LOG}/worker-0")}
JUNK = {"strange": note("strange"), f"{LOG}1": b"x" * 5000, f"{LOG}2": b"x", f"{LOG}3": note(LOG)}


def after_a_look(monkeypatch, heads, denied=frozenset()) -> World:
    monkeypatch.setattr(head_cleanup, "PERIOD_READS", 1)
    world = World()
    world.peers[PEERS[0]].hashes[HEADS], world.peers[PEERS[0]].denied = dict(heads), denied
    for _ in range(3):
        world.must_beat()
    return world


def test_junk_is_removed_and_the_checkpoints_of_a_pod_that_has_gone_stay(monkeypatch) -> None:
    world = after_a_look(monkeypatch, KEPT | JUNK)
    assert world.peers[PEERS[0]].hashes[HEADS] == KEPT
    assert world.told() == [Condition.EPOCH_ADOPTED, Condition.PEER_JUNK]


@pytest.mark.parametrize("denied", [set(), {"HLEN", "HRANDFIELD"}])
def test_many_checkpoints_are_a_warning(monkeypatch, denied) -> None:
    monkeypatch.setattr(head_cleanup, "HEADS_MAX", 1)
    world = after_a_look(monkeypatch, KEPT, denied)
    assert Condition.HEADS_LARGE in world.told()
    assert (Condition.ACCOUNT_OLD in world.told()) == bool(denied)
    assert world.peers[PEERS[0]].hashes[HEADS] == KEPT
