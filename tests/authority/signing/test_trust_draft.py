"""Drafts of trust documents: signing on several machines, merging and checking."""

from collections.abc import Sequence

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.authority.signing import trust_draft, trust_edits
from sidecar.authority.signing.trust_draft import Draft
from sidecar.core import canonical
from sidecar.core.instant import WallMs
from sidecar.core.objects import beat, trust
from sidecar.core.objects.trust import Role, Trust, TrustBody
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.host.signer import FileSigner, sign
from sidecar.runtime.sync.peer_failures import CeremonyError
from tests.support import builders
from tests.support.builders import DAY_MS, NOW, signers

CURRENT = builders.make_trust()
OLD = signers(Role.ROOT, 3)
NEW = [FileSigner(bytes([number] * 32)) for number in range(1, 15)]


def draft_of(body: TrustBody) -> Draft:
    return Draft(body, {})


def new_roots(count: int = 3, threshold: int = 2, current: Trust = CURRENT) -> Draft:
    """Return a draft with other root keys."""
    body = trust_draft.next_draft(current, NOW).body
    body = trust_edits.add_keys(body, Role.ROOT, [key.public for key in NEW[:count]])
    body = trust_edits.retire_keys(body, Role.ROOT, tuple(current.keys[Role.ROOT]))
    return draft_of(trust_edits.set_threshold(body, Role.ROOT, threshold))


def missing(draft: Draft, at: WallMs = NOW) -> tuple[int, int]:
    old, new = trust_draft.tallies(CURRENT, draft, at)
    return old.missing, new.missing


def test_next_draft_has_the_next_version_and_the_same_lifetime() -> None:
    body = trust_draft.next_draft(CURRENT, NOW).body
    assert (body.version, body.prev_sha256, body.issued_at) == (2, CURRENT.sha256, NOW)
    assert body.expires - body.issued_at == CURRENT.body.expires - CURRENT.body.issued_at


def test_draft_made_on_a_slow_clock_is_not_issued_before_its_predecessor() -> None:
    body = trust_draft.next_draft(CURRENT, WallMs(0)).body
    assert body.issued_at == CURRENT.body.issued_at


def test_unsigned_draft_survives_encoding_and_parsing() -> None:
    draft = new_roots()
    assert trust_draft.read(draft.raw) == draft
    with pytest.raises(
        CeremonyError, match=r"needs 2 more of version 1's root keys; 2 more of vers"
    ):
        trust_draft.open_complete(CURRENT, draft.raw, NOW)


def test_each_signer_adds_a_signature_until_both_thresholds_are_met() -> None:
    draft = new_roots()
    seen = [missing(draft)]
    for key in (OLD[0], NEW[0], OLD[2], NEW[1]):
        draft = trust_draft.sign(CURRENT, trust_draft.read(draft.raw), [key], NOW)
        seen.append(missing(draft))
    assert seen == [(2, 2), (1, 2), (1, 1), (0, 1), (0, 0)]
    made = trust_draft.open_complete(CURRENT, draft.raw, NOW)
    assert made == CURRENT.open_successor(draft.raw, NOW)
    assert (made.version, made.sha256) == (2, draft.sha256)


def test_key_of_both_documents_counts_for_both() -> None:
    draft = trust_draft.sign(CURRENT, trust_draft.next_draft(CURRENT, NOW), OLD[:1], NOW)
    old, new = trust_draft.tallies(CURRENT, draft, NOW)
    assert old.signed == new.signed == (OLD[0].key_id,)
    assert set(old.waiting) == {key.key_id for key in OLD[1:]}


def test_signing_twice_counts_once() -> None:
    draft = trust_draft.sign(CURRENT, new_roots(), OLD[:1], NOW)
    assert trust_draft.sign(CURRENT, draft, [OLD[0], OLD[0]], NOW).raw == draft.raw


@pytest.mark.parametrize("key", [builders.signer(Role.EPOCH), NEW[5]], ids=["epoch", "stranger"])
def test_key_that_counts_for_neither_threshold_cannot_sign(key: FileSigner) -> None:
    with pytest.raises(CeremonyError, match="no usable root key of version 1 or 2"):
        trust_draft.sign(CURRENT, new_roots(), [key], NOW)


def test_expired_root_key_cannot_sign() -> None:
    current = builders.make_trust(not_after={Role.ROOT: NOW})
    with pytest.raises(CeremonyError, match="no usable root key"):
        trust_draft.sign(current, new_roots(current=current), OLD[:1], WallMs(NOW + 1))


def test_revoked_root_key_still_signs_its_own_removal() -> None:
    """Two keys must both sign, and one was stolen. The owner can still revoke it with both."""
    current = builders.make_trust(roles={**builders.ROLES, Role.ROOT: (2, 2)})
    body = trust_edits.revoke_key(
        trust_draft.next_draft(current, NOW).body, OLD[0].key_id, "stolen", NOW
    )
    body = trust_edits.add_keys(body, Role.ROOT, [NEW[0].public])
    draft = trust_draft.sign(current, draft_of(body), [*OLD[:2], NEW[0]], NOW)
    made = trust_draft.open_complete(current, draft.raw, NOW)
    assert OLD[0].key_id not in made.keys[Role.ROOT]


def test_copies_with_different_signatures_are_merged() -> None:
    draft = new_roots()
    one = trust_draft.sign(CURRENT, draft, [OLD[0], NEW[0]], NOW)
    two = trust_draft.sign(CURRENT, draft, [OLD[1], NEW[1]], NOW)
    merged, left_out = trust_draft.merge(CURRENT, one, two, NOW)
    assert left_out == []
    assert trust_draft.open_complete(CURRENT, merged.raw, NOW).version == 2
    assert trust_draft.merge(CURRENT, two, one, NOW)[0].raw == merged.raw


def test_copy_of_another_draft_is_not_merged() -> None:
    draft = new_roots()
    other = draft_of(msgspec.structs.replace(draft.body, expires=draft.body.expires + 1))
    with pytest.raises(CeremonyError, match="other content"):
        trust_draft.merge(CURRENT, draft, trust_draft.sign(CURRENT, other, OLD[:1], NOW), NOW)


def test_signatures_that_do_not_count_are_omitted_from_a_merge() -> None:
    """Otherwise a copy could replace a valid signature by an invalid one, or fill the draft."""
    draft = trust_draft.sign(CURRENT, new_roots(), OLD[:1], NOW)
    bad = Draft(draft.body, {OLD[0].key_id: bytes(64), NEW[9].key_id: bytes(64)})
    merged, left_out = trust_draft.merge(CURRENT, draft, bad, NOW)
    assert merged == draft
    assert set(left_out) == {OLD[0].key_id, NEW[9].key_id}


def test_invalid_signature_in_a_draft_does_not_count() -> None:
    draft = Draft(new_roots().body, {OLD[0].key_id: bytes(64)})
    assert missing(draft) == (2, 2)


@pytest.mark.parametrize(
    "changes",
    [{"version": 3}, {"version": 1}, {"prev_sha256": "0" * 64}, {"prev_sha256": None},
     {"domain": "other"}],
)  # fmt: skip
def test_draft_that_follows_another_document_is_not_signed(changes: dict[str, object]) -> None:
    body = msgspec.structs.replace(trust_draft.next_draft(CURRENT, NOW).body, **changes)
    with pytest.raises(CeremonyError, match="specify the trust document that precedes"):
        trust_draft.sign(CURRENT, draft_of(body), OLD[:2], NOW)


def test_draft_that_sidecars_would_refuse_is_not_signed() -> None:
    body = trust_edits.set_threshold(trust_draft.next_draft(CURRENT, NOW).body, Role.EPOCH, 4)
    with pytest.raises(CeremonyError, match="role epoch would have fewer keys"):
        trust_draft.sign(CURRENT, draft_of(body), OLD[:2], NOW)


def test_too_few_root_keys_are_refused_before_signing() -> None:
    body = trust_draft.next_draft(CURRENT, NOW).body
    gone = tuple(trust.Revoked(keyid=key.key_id, reason="", at=NOW) for key in OLD[:2])
    with pytest.raises(CeremonyError, match="no later document could be signed"):
        trust_draft.check(CURRENT, draft_of(msgspec.structs.replace(body, revoked=gone)))


def test_too_many_required_signatures_are_refused_before_signing() -> None:
    current = builders.make_trust(roles={**builders.ROLES, Role.ROOT: (9, 9)}, signed_by=9)
    with pytest.raises(CeremonyError, match="needs 17 signatures"):
        trust_draft.check(current, new_roots(8, 8, current))
    assert trust_draft.check(current, new_roots(7, 7, current)).version == 2


def test_oversized_draft_is_refused_before_signing() -> None:
    lines = tuple(
        trust.Revoked(keyid=f"{number:064x}", reason="x" * 512, at=0) for number in range(120)
    )
    body = msgspec.structs.replace(trust_draft.next_draft(CURRENT, NOW).body, revoked=lines)
    with pytest.raises(CeremonyError, match="limit 65536"):
        trust_draft.check(CURRENT, draft_of(body))


def test_draft_stays_complete_after_its_keys_have_expired() -> None:
    current = builders.make_trust(not_after={Role.ROOT: NOW + 1})
    draft = trust_draft.sign(current, new_roots(current=current), [*OLD[:2], *NEW[:2]], NOW)
    assert trust_draft.open_complete(current, draft.raw, WallMs(NOW + DAY_MS)).version == 2


def test_keys_must_be_valid_at_the_time_of_issue() -> None:
    """Collecting signatures may take days. A key must be valid when the draft was issued."""
    current = builders.make_trust(not_after={Role.ROOT: NOW + 1})
    draft, later = trust_draft.next_draft(current, NOW), WallMs(NOW + DAY_MS)
    draft = trust_draft.sign(current, draft, OLD[:2], later)
    assert [side.missing for side in trust_draft.tallies(current, draft, later)] == [0, 0]
    assert current.open_successor(draft.raw, later).version == 2


def test_other_objects_are_refused_as_drafts() -> None:
    raw = sign(beat.PAYLOAD_TYPE, canonical.dump(new_roots().body), OLD[0])
    with pytest.raises(ProtocolError) as caught:
        trust_draft.read(raw)
    assert caught.value.reason is Reason.TYPE_CONFUSION


def subset(keys: Sequence[FileSigner]) -> st.SearchStrategy[list[FileSigner]]:
    return st.lists(st.sampled_from(keys), max_size=4, unique_by=lambda key: key.key_id)


@given(subset(OLD), subset(NEW[:3]))
def test_draft_is_complete_exactly_if_sidecars_accept_it(
    old: list[FileSigner], new: list[FileSigner]
) -> None:
    draft = trust_draft.sign(CURRENT, new_roots(), [*old, *new], NOW)
    try:
        taken = CURRENT.open_successor(draft.raw, NOW).version == 2
    except ProtocolError:
        taken = False
    assert taken == (missing(draft) == (0, 0))
