"""The verification of the reply of one peer."""

from typing import Any

import msgspec
import pytest

from sidecar.core import canonical, envelope
from sidecar.core.follower import reply_verifier
from sidecar.core.follower.reply_verifier import ReplyVerifier, VerifiedReply
from sidecar.core.lease.lease import LeaseTerms
from sidecar.core.objects import beat, halt
from sidecar.core.objects.trust import Role, TrustRef
from sidecar.core.peers import redis_keys
from sidecar.core.reason import Reason
from sidecar.runtime.host.signer import sign
from tests.support import builders
from tests.support.builders import NOW, now

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
TERMS = LeaseTerms(ttl_ms=4000, skew_ms=500, drift_ppm=2000)
BEAT = builders.beat_bytes(TRUST, EPOCH)
HALTS = redis_keys.halts_key("test")


def beat_key(number: int = 1) -> str:
    return redis_keys.beat_key("test", builders.signer(Role.BEAT, number).key_id)


@pytest.fixture
def verifier() -> ReplyVerifier:
    return ReplyVerifier(TRUST, TERMS)


def verify_beat(verifier: ReplyVerifier, raw: bytes, at_ms: int = 0) -> VerifiedReply:
    return verifier.verify({beat_key(): (raw,)}, now(at_ms).wall)


def test_the_beats_of_all_issuers_and_all_halts_are_read(verifier: ReplyVerifier) -> None:
    strings, hashes = verifier.keys_to_read()
    assert set(strings) == {beat_key(1), beat_key(2)}
    assert hashes == (HALTS,)


def test_a_verified_beat_is_returned_with_its_envelope(verifier: ReplyVerifier) -> None:
    heard = verify_beat(verifier, BEAT)
    assert heard.beats == ((builders.open_beat(BEAT, TRUST), BEAT),)
    assert heard.faults == ()


def test_an_empty_reply_is_no_fault(verifier: ReplyVerifier) -> None:
    assert verifier.verify({}, NOW) == VerifiedReply((), (), (), ())


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"domain": "other"}, Reason.TYPE_CONFUSION),
        ({"trust": TrustRef(version=2, sha256="00" * 32)}, Reason.TRUST_WITHHELD),
        ({"trust": TrustRef(version=1, sha256="00" * 32)}, Reason.EQUIVOCATION),
        ({"issued_at": NOW + 501}, Reason.BEAT_FROM_FUTURE),
        ({"issued_at": NOW - 3500}, Reason.BEAT_STALE),
        ({"ttl_ms": 500}, Reason.BEAT_STALE),
    ],
)
def test_a_stale_beat_is_no_vote(
    verifier: ReplyVerifier, changes: dict[str, Any], reason: Reason
) -> None:
    body = msgspec.structs.replace(builders.beat_body(TRUST, EPOCH), **changes)
    raw = sign(beat.PAYLOAD_TYPE, canonical.dump(body), builders.signer(Role.BEAT, 1))
    heard = verify_beat(verifier, raw)
    assert heard.beats == ()
    assert heard.faults == (reason,)


def test_a_beat_that_names_an_older_trust_document_is_a_rollback() -> None:
    newer = builders.make_trust(version=2, prev_sha256=TRUST.sha256)
    heard = ReplyVerifier(newer, TERMS).verify({beat_key(): (BEAT,)}, NOW)
    assert heard.beats == ()
    assert heard.faults == (Reason.ROLLBACK,)


def test_an_expired_beat_is_returned_as_stale(verifier: ReplyVerifier) -> None:
    heard = verify_beat(verifier, BEAT, at_ms=60_000)
    assert [raw for _, raw in heard.stale] == [BEAT]


def test_a_beat_is_acceptable_at_both_ends_of_its_lifetime(verifier: ReplyVerifier) -> None:
    assert verify_beat(verifier, BEAT, at_ms=-500).beats
    assert verify_beat(verifier, BEAT, at_ms=3499).beats
    assert not verify_beat(verifier, BEAT, at_ms=3500).beats


def forged(key_id: str, signer: builders.FileSigner) -> bytes:
    body = canonical.dump(builders.beat_body(TRUST, EPOCH))
    signature = signer.sign(envelope.pae(builders.beat.PAYLOAD_TYPE, body))
    return envelope.assemble(builders.beat.PAYLOAD_TYPE, body, {envelope.KeyId(key_id): signature})


def test_a_beat_with_the_key_id_of_another_signer_is_invalid(
    verifier: ReplyVerifier,
) -> None:
    thief = builders.signer(Role.HALT)
    issuer = builders.signer(Role.BEAT).key_id
    assert verify_beat(verifier, forged(issuer, thief)).faults == (Reason.SIG_INVALID,)
    assert verify_beat(verifier, forged(thief.key_id, thief)).faults == (Reason.KEY_UNKNOWN,)


def test_a_beat_of_a_revoked_key_is_refused() -> None:
    lost = builders.signer(Role.BEAT).key_id
    revoking = builders.make_trust(
        revoked=(builders.trust_document.Revoked(keyid=lost, reason="stolen", at=NOW),)
    )
    verifier = ReplyVerifier(revoking, TERMS)
    assert beat_key() not in verifier.keys_to_read()[0]
    raw = builders.beat_bytes(revoking, EPOCH)
    heard = verifier.verify({beat_key(2): (raw,)}, NOW)
    assert heard.faults == (Reason.KEY_REVOKED,)


def test_an_issuer_can_not_sign_beats_of_another(verifier: ReplyVerifier) -> None:
    other = builders.signer(Role.BEAT, 2)
    body = canonical.dump(builders.beat_body(TRUST, EPOCH, number=1))
    raw = builders.sign(builders.beat.PAYLOAD_TYPE, body, other)
    assert verify_beat(verifier, raw).faults == (Reason.SIG_INVALID,)


@pytest.mark.parametrize("raw", [b"", b"\x00" * 100, BEAT[:-1], BEAT + b" ", b"[" * 5000])
def test_invalid_bytes_are_a_fault_and_the_rest_of_the_reply_counts(
    verifier: ReplyVerifier, raw: bytes
) -> None:
    found = {beat_key(1): (raw,), beat_key(2): (builders.beat_bytes(TRUST, EPOCH, number=2),)}
    heard = verifier.verify(found, NOW)
    assert len(heard.beats) == 1
    assert len(heard.faults) == 1


def test_an_epoch_served_under_the_name_of_a_beat_is_a_fault(verifier: ReplyVerifier) -> None:
    assert verify_beat(verifier, builders.epoch_bytes(TRUST)).faults == (Reason.TYPE_CONFUSION,)


def test_identical_bytes_are_verified_once_for_all_peers(
    verifier: ReplyVerifier, monkeypatch: pytest.MonkeyPatch
) -> None:
    checks = 0
    verify = envelope.verify

    def counted(*args: Any) -> bool:
        nonlocal checks
        checks += 1
        return verify(*args)

    monkeypatch.setattr(envelope, "verify", counted)
    for _ in range(5):
        verify_beat(verifier, BEAT)
    assert checks == 1


def test_a_cached_beat_becomes_stale(verifier: ReplyVerifier) -> None:
    """The cache contains the result of the signature check, not of the age check."""
    assert verify_beat(verifier, BEAT).beats
    assert verify_beat(verifier, BEAT, at_ms=4000).beats == ()


def test_a_cached_beat_expires_with_its_key() -> None:
    """A stolen key may sign a beat with a future date, to be used after the key expires."""
    short = builders.make_trust(not_after={Role.BEAT: NOW + 1000})
    raw = builders.beat_bytes(short, builders.make_epoch(short), issued_at=NOW + 2000)
    verifier = ReplyVerifier(short, TERMS)
    assert verify_beat(verifier, raw).faults == (Reason.BEAT_FROM_FUTURE,)
    heard = verify_beat(verifier, raw, at_ms=2000)
    assert (heard.beats, heard.faults) == ((), (Reason.KEY_REVOKED,))


@pytest.mark.campaign
def test_the_caches_are_limited_however_many_invalid_objects_peers_serve(
    verifier: ReplyVerifier,
) -> None:
    for number in range(reply_verifier.KNOWN_ORDERS_MAX + 100):
        verify_beat(verifier, b"garbage %d" % number)
        verifier.verify({HALTS: (b"garbage %d" % number,)}, NOW)
    verifier.trim_caches()
    assert len(verifier._beats) <= reply_verifier.BEATS_MAX
    assert len(verifier._orders) <= reply_verifier.KNOWN_ORDERS_MAX


# -- orders


def verify_orders(verifier: ReplyVerifier, *raws: bytes) -> VerifiedReply:
    return verifier.verify({HALTS: raws}, NOW)


def test_halts_and_clears_are_verified(verifier: ReplyVerifier) -> None:
    stop = builders.make_order(TRUST)
    clear = builders.make_order(TRUST, number=2, clears=stop.body.halt_id)
    assert verify_orders(verifier, stop.raw, clear.raw).orders == (stop, clear)


def test_a_clear_signed_with_halt_keys_is_invalid(verifier: ReplyVerifier) -> None:
    """Clears need other keys than halts."""
    stopped = builders.make_order(TRUST)
    for keys in ([builders.signer(Role.HALT)], builders.signers(Role.RESUME, 1)):
        raw = builders.order_bytes(TRUST, clears=stopped.body.halt_id, keys=keys)
        heard = verify_orders(verifier, stopped.raw, raw)
        assert heard.orders == (stopped,)
        assert len(heard.faults) == 1


def test_a_forged_order_does_not_hide_the_others(verifier: ReplyVerifier) -> None:
    good = builders.make_order(TRUST)
    bad = builders.order_bytes(TRUST, number=2, keys=[builders.signer(Role.BEAT)])
    heard = verify_orders(verifier, bad, good.raw)
    assert heard.orders == (good,)
    assert heard.faults == (Reason.KEY_UNKNOWN,)


def test_forged_orders_delay_a_valid_one_by_a_few_rounds_at_most(
    verifier: ReplyVerifier,
) -> None:
    rounds = 5
    forged = [
        builders.order_bytes(TRUST, number=number + 2, keys=[builders.signer(Role.BEAT)])
        for number in range(rounds * reply_verifier.FORGERIES_MAX)
    ]
    good = builders.make_order(TRUST)
    for _ in range(rounds):
        heard = verify_orders(verifier, *forged, good.raw)
        assert heard.orders == ()
        assert Reason.OVERSIZE in heard.faults
    heard = verify_orders(verifier, *forged, good.raw)
    assert heard.orders == (good,)
    assert heard.faults == (Reason.KEY_UNKNOWN,)


def test_a_known_order_is_found_behind_any_number_of_forged_ones(
    verifier: ReplyVerifier,
) -> None:
    good = builders.make_order(TRUST)
    verify_orders(verifier, good.raw)
    flood = [b"garbage %d" % number for number in range(100)]
    assert verify_orders(verifier, *flood, good.raw).orders == (good,)


def test_a_halt_is_found_behind_any_number_of_drills(
    verifier: ReplyVerifier,
) -> None:
    """Otherwise a stolen halt key could hide a halt behind drills."""
    drill = halt.Scope(kind="drill", value="")
    drills = [
        builders.order_bytes(TRUST, number=number + 2, scope=drill)
        for number in range(halt.ORDERS_MAX)
    ]
    good = builders.make_order(TRUST)
    assert good in verify_orders(verifier, *drills, good.raw).orders


def test_faults_are_sorted_by_code_without_repeats(verifier: ReplyVerifier) -> None:
    stale = builders.beat_bytes(TRUST, EPOCH, issued_at=NOW - 10_000)
    foreign = builders.beat_bytes(TRUST, EPOCH, number=2, domain="other")
    found = {beat_key(1): (stale, stale), beat_key(2): (foreign, foreign)}
    faults = verifier.verify(found, NOW).faults
    assert faults == (Reason.BEAT_STALE, Reason.TYPE_CONFUSION)
