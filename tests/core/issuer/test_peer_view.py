"""The content of a peer, and its repair."""

import pytest

from sidecar.core import canonical
from sidecar.core.issuer import peer_view
from sidecar.core.issuer.peer_view import CACHE_MAX, PeerView, PeerViewReader
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.core.peers.content_store import ContentStore
from tests.support import builders
from tests.support.builders import NOW

TRUST = builders.make_trust()
KEY = builders.signer(Role.BEAT)
RAW = builders.epoch_bytes(TRUST)
EPOCH = builders.open_epoch(RAW, TRUST)
ORDER = builders.make_order(TRUST)
HEAD, BEAT = redis_keys.head_key("test"), redis_keys.beat_key("test", KEY.key_id)
HALTS = redis_keys.halts_key("test")


def make_reader() -> PeerViewReader:
    return PeerViewReader(TRUST, KEY.key_id, KEY.public)


def make_known(*, blobs: bool = True) -> tuple[IssuerState, ContentStore]:
    issued, store = IssuerState(TRUST, KEY.key_id, None), ContentStore(TRUST)
    issued.adopt_epoch(EPOCH, RAW)
    if blobs:
        store.add(redis_keys.blob_key("test", EPOCH.predicate.policy.sha256), builders.POLICY)
        store.add(redis_keys.blob_key("test", EPOCH.predicate.routes.sha256), builders.ROUTES)
    return issued, store


def test_only_verified_objects_are_returned() -> None:
    own = builders.beat_bytes(TRUST, EPOCH, seq=3)
    found = {HEAD: (b"a" * 64,), BEAT: (own,), HALTS: (ORDER.raw, b"", b"\xff", RAW)}
    seen = make_reader().read(found, NOW)
    assert (seen.head_sha256, seen.orders) == ("a" * 64, (ORDER,))
    assert seen.own is not None
    assert seen.own.seq == 3
    assert make_reader().read({}, NOW) == PeerView(None, None, ())
    assert make_reader().read({BEAT: (RAW,)}, NOW).own is None


@pytest.mark.parametrize("head", [b"", b"x", b"a" * 63, b"a" * 65, b"A" * 64, b"a" * 63 + b"\n"])
def test_a_head_that_is_no_digest_names_no_epoch(head: bytes) -> None:
    assert PeerView(head, None, ()).head_sha256 is None


def test_the_cache_of_invalid_orders_is_limited() -> None:
    looking = make_reader()
    for number in range(CACHE_MAX + 100):
        looking.read({HALTS: (b"%d" % number,)}, NOW)
    assert looking.read({HALTS: (ORDER.raw,)}, NOW).orders == (ORDER,)
    assert len(looking._orders) <= CACHE_MAX


def test_forged_orders_delay_a_valid_one_by_a_few_beats_at_most() -> None:
    looks = 5
    forged = [b"%d" % number for number in range(looks * peer_view.FORGERIES_MAX)]
    looking = make_reader()
    seen = [looking.read({HALTS: (*forged, ORDER.raw)}, NOW).orders for _ in range(looks + 1)]
    assert seen == [()] * looks + [(ORDER,)]


def test_a_complete_peer_needs_no_repair() -> None:
    issued, store = make_known()
    issued.add_orders([ORDER])
    view = PeerView(EPOCH.sha256.encode(), None, (ORDER,))
    assert peer_view.repair_commands("test", view, issued, store, ()) == ()


def test_missing_orders_are_written_under_their_own_fields() -> None:
    issued, store = make_known()
    issued.add_orders([ORDER])
    view = PeerView(EPOCH.sha256.encode(), None, ())
    assert peer_view.repair_commands("test", view, issued, store, ()) == (
        ("HSET", HALTS, redis_keys.order_field(ORDER.sha256), ORDER.raw),
    )


def test_the_head_is_written_after_the_objects_of_the_epoch() -> None:
    issued, store = make_known()
    for view, older in (
        (PeerView(None, None, ()), ()),
        (PeerView(b"b" * 64, None, ()), ("b" * 64,)),
    ):
        lines = peer_view.repair_commands("test", view, issued, store, older)
        assert [line[1] for line in lines][2:] == [redis_keys.epoch_key("test", EPOCH.sha256), HEAD]
        assert {line[2] for line in lines[:2]} == {builders.POLICY, builders.ROUTES}


def test_a_profile_is_written_with_its_epoch() -> None:
    raw = builders.profile_bytes()
    sealed = builders.epoch_bytes(TRUST, profile=builders.profile_ref(raw))
    current, issued = builders.open_epoch(sealed, TRUST), IssuerState(TRUST, KEY.key_id, None)
    issued.adopt_epoch(current, sealed)
    store = ContentStore(TRUST)
    for blob in (builders.POLICY, builders.ROUTES):
        store.add(redis_keys.blob_key("test", canonical.digest(blob)), blob)
    assert peer_view.repair_commands("test", PeerView(None, None, ()), issued, store, ()) == ()
    store.add(redis_keys.blob_key("test", canonical.digest(raw)), raw)
    lines = peer_view.repair_commands("test", PeerView(None, None, ()), issued, store, ())
    assert [line[2] for line in lines[:3]] == [builders.POLICY, builders.ROUTES, raw]


def test_a_head_that_may_be_the_next_epoch_is_not_overwritten() -> None:
    issued, store = make_known()
    for head in (b"c" * 64, b"rubbish", b""):
        assert (
            peer_view.repair_commands("test", PeerView(head, None, ()), issued, store, ("b" * 64,))
            == ()
        )


def test_without_the_objects_of_the_epoch_no_head_is_written() -> None:
    issued, store = make_known(blobs=False)
    assert peer_view.repair_commands("test", PeerView(None, None, ()), issued, store, ()) == ()
