"""The issuer finds new epochs, adopts the valid ones, and copies them to all peers."""

import pytest

from sidecar.core import canonical, envelope
from sidecar.core.issuer import state as issued
from sidecar.core.issuer.epoch_search import FETCHES_MAX
from sidecar.core.issuer.events import Command, Condition, WritePeer
from sidecar.core.objects import epoch
from sidecar.core.peers import redis_keys
from sidecar.core.reason import ProtocolError
from tests.core.issuer_world import (
    BEAT,
    DOMAIN,
    FIRST,
    HEAD,
    KEY,
    PEERS,
    RAW,
    RIVAL,
    SECOND,
    THIRD,
    TRUST,
    World,
    make_epoch,
)  # fmt: skip
from tests.support import builders
from tests.support.builders import NOW


def test_without_an_epoch_there_is_no_beat_and_one_condition() -> None:
    world = World(empty=True)
    for _ in range(3):
        assert world.beat() is None
    assert world.told().count(Condition.NO_EPOCH) == 1


def test_a_new_epoch_on_one_peer_is_adopted_stored_and_copied_to_the_others() -> None:
    world = World()
    world.must_beat()
    world.put_epoch(SECOND, (PEERS[1],))
    made = world.must_beat()
    assert made.body.epoch.sha256 == SECOND.sha256
    world.must_beat()
    for peer in world.peers.values():
        assert peer.strings[HEAD] == SECOND.sha256.encode()
        assert redis_keys.epoch_key(DOMAIN, SECOND.sha256) in peer.strings
    world.restart()
    for peer in world.peers.values():
        peer.strings.clear()
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256


def test_a_peer_that_names_an_older_epoch_is_repaired() -> None:
    """One peer was restored from an old backup."""
    world = World()
    world.put_epoch(SECOND)
    world.must_beat()
    world.put_epoch(FIRST, (PEERS[0],))
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    world.must_beat()
    assert world.peers[PEERS[0]].strings[HEAD] == SECOND.sha256.encode()


@pytest.mark.parametrize("is_empty", [False, True])
def test_a_repair_does_not_hide_an_epoch_that_was_published_since_the_read(
    *, is_empty: bool
) -> None:
    world = World()
    world.put_epoch(SECOND)
    world.must_beat()
    world.put_epoch(FIRST)
    if is_empty:
        for peer in world.peers.values():
            peer.strings.clear()
    unpublished = set(PEERS)

    def publish(command: Command) -> None:
        if isinstance(command, WritePeer) and command.peer in unpublished:
            unpublished.remove(command.peer)
            world.put_epoch(THIRD, (command.peer,))

    world.before = publish
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    assert {peer.strings[HEAD] for peer in world.peers.values()} == {THIRD.sha256.encode()}
    assert world.must_beat().body.epoch.sha256 == THIRD.sha256


def test_missed_epochs_are_followed_link_by_link() -> None:
    world = World()
    world.must_beat()
    world.put_epoch(SECOND)
    world.put_epoch(THIRD)
    assert world.must_beat().body.epoch.sha256 == THIRD.sha256


def test_a_long_chain_of_epochs_is_followed_during_several_beats() -> None:
    world = World()
    world.must_beat()
    newest = FIRST
    for _ in range(FETCHES_MAX * 2):
        newest = make_epoch(newest)
        world.put_epoch(newest)
    seen = [world.must_beat().body.epoch.sha256 for _ in range(4)]
    assert seen[0] == FIRST.sha256
    assert seen[-1] == newest.sha256


def test_an_epoch_that_does_not_follow_the_current_one_is_not_adopted() -> None:
    world = World()
    world.must_beat()
    stray = make_epoch(RIVAL)  # number 3, after another number 2
    world.put_epoch(SECOND)
    world.must_beat()
    world.put_epoch(RIVAL, (PEERS[0],))
    world.put_epoch(stray, (PEERS[0],))
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    assert Condition.EPOCH_DENIED in world.told()


@pytest.mark.parametrize(
    "raw",
    [
        builders.epoch_bytes(TRUST, FIRST, signed_by=1),
        builders.epoch_bytes(TRUST, FIRST, domain="other"),
        builders.epoch_bytes(builders.make_trust(version=2), FIRST),
        builders.order_bytes(TRUST),
        b"rubbish",
        b"",
    ],
)
def test_a_head_that_names_an_unknown_epoch_is_ignored(raw: bytes) -> None:
    world = World()
    world.must_beat()
    strings = world.peers[PEERS[0]].strings
    try:
        sealed = envelope.parse(raw, epoch.MAX_BYTES)
        sha256 = canonical.digest(sealed.unverified_payload)
    except ProtocolError:
        sha256 = "0" * 64
    strings[HEAD] = sha256.encode()
    strings[redis_keys.epoch_key(DOMAIN, sha256)] = raw
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    assert {Condition.EPOCH_DENIED, Condition.EPOCH_PENDING} & set(world.told())
    assert strings[HEAD] == sha256.encode(), "a name that cannot be judged is not overwritten"


@pytest.mark.parametrize("head", [b"", b"not hex", b"0" * 63, b"\xff" * 64, b"A" * 64, b"0" * 65])
def test_a_head_that_is_no_digest_is_ignored(head: bytes) -> None:
    world = World()
    world.must_beat()
    world.peers[PEERS[0]].strings[HEAD] = head
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256


def test_an_envelope_without_signatures_on_one_peer_does_not_hide_the_valid_one() -> None:
    world = World()
    world.must_beat()
    world.put_epoch(SECOND)
    bad = builders.epoch_bytes(TRUST, FIRST, signed_by=1)
    for peer in (PEERS[0], PEERS[2]):
        world.put_epoch(SECOND, (peer,), raw=bad)
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256
    state = issued.decode(world.disk or b"", DOMAIN, KEY.key_id)
    assert state.epoch is not None
    assert state.epoch.envelope.encode() == RAW[SECOND.sha256]


def test_an_epoch_that_is_not_valid_yet_waits_and_its_head_remains() -> None:
    world = World()
    world.must_beat()
    later = make_epoch(FIRST, not_before=NOW + 60_000, reason="later")
    world.put_epoch(later)
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    assert Condition.EPOCH_PENDING in world.told()
    assert world.peers[PEERS[0]].strings[HEAD] == later.sha256.encode()
    world.ms += 60_000
    assert world.must_beat().body.epoch.sha256 == later.sha256


def test_an_epoch_with_a_missing_or_invalid_policy_is_not_adopted() -> None:
    """Otherwise beats would close the gates of a healthy fleet."""
    world = World()
    world.must_beat()
    bad = make_epoch(FIRST, policy_blob=b"{}", reason="bad policy")
    world.put_epoch(bad)
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    for peer in world.peers.values():
        peer.strings[redis_keys.blob_key(DOMAIN, bad.predicate.policy.sha256)] = b"{}"
    assert world.must_beat().body.epoch.sha256 == FIRST.sha256
    assert Condition.EPOCH_DENIED in world.told()


def test_two_epochs_with_one_number_stop_the_beats_until_a_later_epoch_follows_one() -> None:
    world = World()
    world.put_epoch(SECOND)
    world.must_beat()
    world.put_epoch(RIVAL, (PEERS[2],))
    assert world.beat() is None
    assert world.beat() is None
    assert world.told().count(Condition.EPOCH_CONFLICT) == 1
    world.put_epoch(THIRD)
    assert world.must_beat().body.epoch.sha256 == THIRD.sha256


def test_two_epochs_with_one_number_stop_the_beats_on_the_first_start() -> None:
    world = World(empty=True)
    world.put_epoch(FIRST)
    world.put_epoch(SECOND, (PEERS[0],))
    world.put_epoch(RIVAL, (PEERS[1],))
    assert world.beat() is None
    assert Condition.EPOCH_CONFLICT in world.told()


def test_the_first_start_adopts_the_highest_epoch_of_enough_peers() -> None:
    world = World(empty=True)
    world.put_epoch(FIRST)
    world.put_epoch(SECOND, PEERS[1:])
    world.down = {PEERS[1], PEERS[2]}
    assert world.beat() is None, "one peer may be the one that lags"
    world.down = {PEERS[2]}
    assert world.must_beat().body.epoch.sha256 == SECOND.sha256


def test_an_empty_peer_gets_the_epoch_its_objects_and_the_head() -> None:
    world = World()
    world.must_beat()
    before = dict(world.peers[PEERS[1]].strings)
    world.peers[PEERS[1]].strings.clear()
    world.must_beat()
    after = world.peers[PEERS[1]].strings
    dated = {BEAT, redis_keys.build_key(DOMAIN, KEY.key_id)}
    dated.add(redis_keys.short_beat_key(DOMAIN, KEY.key_id))
    assert {key: after[key] for key in before if key not in dated} == {
        key: value for key, value in before.items() if key not in dated
    }
