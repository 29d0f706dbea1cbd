"""The envelopes of a decision must match its record and have valid signatures."""

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from sidecar.audit.read import provenance_check
from sidecar.core import envelope
from sidecar.core.log.provenance import NO_PROVENANCE, Provenance
from sidecar.core.log.record import BeatRef, DecisionRecord, EpochRef
from sidecar.core.objects import services
from sidecar.core.objects.trust import Trust
from sidecar.core.reason import ProtocolError, Reason
from tests.support import builders, rotation
from tests.support.entries import entry, policy_bytes, publish

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
BEAT = builders.make_beat(TRUST, EPOCH)


def text(sealed: envelope.Envelope | None) -> str:
    assert sealed is not None
    return envelope.encode(sealed).decode()


GROUNDS = Provenance(beat=text(BEAT.sealed), epoch=text(EPOCH.sealed), trust=())


def decided(**changes: Any) -> DecisionRecord:
    """A permit under `EPOCH` and `BEAT`, made while the beat was live."""
    parsed: dict[str, Any] = {
        "beat": BeatRef(issuer=BEAT.issuer, seq=BEAT.seq, sha=BEAT.sha256),
        "boot": "0123456789abcdef", "decision": "permit", "decision_id": "0123456789abcdef-0",
        "epoch": EpochRef(seq=EPOCH.seq, sha=EPOCH.sha256), "inst": "pod-1", "lease_ms_left": 1,
        "method": "POST", "parent_id": None, "path": "/",
        "policy_sha": EPOCH.predicate.policy.sha256,
        "prev": "0" * 64, "reason": None, "req_h": None, "route": "api", "rule": "chat", "seq": 0,
        "subject_h": None, "trace_id": None, "trust_v": 1, "ts": BEAT.body.issued_at + 1,
        "type": "decision", "upstream": "model", "v": 1,
    }  # fmt: skip
    return DecisionRecord(**(parsed | changes))


def refused(parsed: DecisionRecord, held: Provenance, pinned: Trust = TRUST) -> ProtocolError:
    with pytest.raises(ProtocolError) as caught:
        provenance_check.check(parsed, held, pinned)
    return caught.value


def test_all_given_envelopes_are_verified_and_listed() -> None:
    found = provenance_check.check(decided(), GROUNDS, TRUST)
    assert found.unchecked == []
    assert [line.split()[0:2] for line in found.checked] == [
        ["trust", "document"], ["epoch", "1"], ["the", "policy"], ["beat", str(BEAT.seq)],
        ["the", "beat"],
    ]  # fmt: skip


def test_missing_envelopes_are_listed_as_unchecked() -> None:
    found = provenance_check.check(decided(), NO_PROVENANCE, TRUST)
    assert [line.partition(":")[0] for line in found.unchecked] == ["the epoch", "the beat"]
    found = provenance_check.check(decided(epoch=None, beat=None), GROUNDS, TRUST)
    assert [line.partition(":")[0] for line in found.unchecked] == ["the epoch", "the beat"]


@pytest.mark.parametrize(
    "changes",
    [
        {"epoch": EpochRef(seq=EPOCH.seq, sha="0" * 64)},
        {"epoch": EpochRef(seq=EPOCH.seq + 1, sha=EPOCH.sha256)},
        {"policy_sha": "0" * 64},
        {"beat": BeatRef(issuer=BEAT.issuer, seq=BEAT.seq, sha="0" * 64)},
        {"beat": BeatRef(issuer=BEAT.issuer, seq=BEAT.seq + 1, sha=BEAT.sha256)},
        {"beat": BeatRef(issuer="0" * 64, seq=BEAT.seq, sha=BEAT.sha256)},
    ],
)
def test_an_envelope_that_differs_from_the_record_is_refused(changes: dict[str, Any]) -> None:
    assert refused(decided(**changes), GROUNDS).reason is Reason.AUDIT_INCONSISTENT


@pytest.mark.parametrize("named", [(EPOCH.seq, "0" * 64), (EPOCH.seq + 1, EPOCH.sha256)])
def test_an_epoch_is_compared_with_the_record_even_without_a_beat(named: tuple[int, str]) -> None:
    parsed = decided(epoch=EpochRef(seq=named[0], sha=named[1]), beat=None)
    assert refused(parsed, GROUNDS).reason is Reason.AUDIT_INCONSISTENT


def test_a_beat_for_another_epoch_is_refused() -> None:
    other = builders.make_epoch(TRUST, reason="other")
    parsed = decided(epoch=EpochRef(seq=other.seq, sha=other.sha256))
    held = msgspec.structs.replace(GROUNDS, epoch=text(other.sealed))
    assert refused(parsed, held).reason is Reason.AUDIT_INCONSISTENT


@pytest.mark.parametrize("which", ["epoch", "beat"])
def test_an_envelope_without_valid_signatures_is_refused(which: str) -> None:
    whole = {"epoch": EPOCH.sealed, "beat": BEAT.sealed}[which]
    assert whole is not None
    bare = text(replace(whole, signatures=()))
    error = refused(decided(), msgspec.structs.replace(GROUNDS, **{which: bare}))
    assert error.detail.startswith(f"{which}: ")


def test_an_epoch_or_beat_of_another_fleet_with_the_same_keys_is_refused() -> None:
    staging = builders.make_trust(domain="staging")
    assert "the epoch is for the domain 'test'" in refused(decided(), GROUNDS, staging).detail
    error = refused(decided(epoch=None), GROUNDS, staging)
    assert "the beat is for the domain 'test'" in error.detail


def test_a_beat_in_the_place_of_an_epoch_is_refused() -> None:
    held = msgspec.structs.replace(GROUNDS, epoch=GROUNDS.beat)
    assert refused(decided(), held).reason in {Reason.TYPE_CONFUSION, Reason.KEY_UNKNOWN}


def test_trust_documents_are_verified_from_the_pinned_one_to_that_of_the_record() -> None:
    second = TRUST.open_successor(rotation.successor_bytes(TRUST), builders.NOW)
    third = second.open_successor(rotation.successor_bytes(second), builders.NOW)
    raws = tuple(document.raw.decode() for document in (second, third))
    held = msgspec.structs.replace(GROUNDS, trust=raws)
    assert not provenance_check.check(decided(trust_v=3), held, TRUST).unchecked
    assert not provenance_check.check(decided(trust_v=3), held, second).unchecked
    gap = msgspec.structs.replace(GROUNDS, trust=raws[1:])
    assert refused(decided(trust_v=3), gap).reason is Reason.TRUST_CHAIN_BREAK
    [unchecked] = provenance_check.check(decided(trust_v=3), GROUNDS, TRUST).unchecked
    assert "leads from the given document 1 only to 1" in unchecked
    [unchecked] = provenance_check.check(decided(trust_v=1), held, third).unchecked
    assert "from the given document 3" in unchecked


def test_a_beat_that_had_expired_at_the_time_of_the_record_is_not_called_valid() -> None:
    late = decided(ts=BEAT.body.issued_at + BEAT.body.ttl_ms)
    assert [line[:13] for line in provenance_check.check(late, GROUNDS, TRUST).unchecked] == [
        "the beat was "
    ]


OWN = entry(policy_bytes("own"))
WITH_ENTRY = publish(TRUST, None, {"embed": OWN})
INDEX = tuple(raw.decode() for raw in services.encode({"embed": OWN})[1])


def check_entry(service, policy_sha, index=INDEX):
    record = decided(
        inst=f"epochgate/test/{service}-0123456789abcdef-worker-1", policy_sha=policy_sha,
        epoch=EpochRef(seq=1, sha=WITH_ENTRY.epoch.sha256),
    )  # fmt: skip
    held = Provenance(beat=None, epoch=WITH_ENTRY.raw.decode(), trust=(), services=index)
    return provenance_check.check(record, held, TRUST)


def test_the_recorded_policy_must_be_the_one_of_the_service_that_wrote_the_log():
    default = EPOCH.predicate.policy.sha256
    assert "for service embed" in check_entry("embed", OWN.policy.sha256).checked[-1]
    assert "for service embed-2" in check_entry("embed-2", default).checked[-1]
    for service, policy_sha in (("embed", default), ("embed-2", OWN.policy.sha256)):
        with pytest.raises(ProtocolError, match="the policy in this file"):
            check_entry(service, policy_sha)


def test_a_service_index_that_the_epoch_does_not_name_is_refused():
    other = tuple(raw.decode() for raw in services.encode({"chat": OWN})[1])
    with pytest.raises(ProtocolError, match="service index"):
        check_entry("chat", OWN.policy.sha256, other)


def test_without_the_service_index_the_policy_is_listed_as_unchecked():
    assert check_entry("embed", "0" * 64, msgspec.UNSET).unchecked[0].startswith("the policy")
