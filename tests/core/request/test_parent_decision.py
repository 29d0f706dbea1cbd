"""Tokens of parent decisions: creating and verifying them, and attacks with changed ones."""

import hashlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sidecar.core.reason import Reason
from sidecar.core.request import parent_decision
from sidecar.core.request.parent_decision import (
    FALSE_CLAIM,
    NO_CLAIM,
    UNCHECKED,
    DecisionTokens,
    ParentClaim,
    ParentRequirement,
    Verdict,
)
from tests.support.builders import NOW

KEY, OTHER_KEY = bytes(range(32)), bytes(32)
AHEAD_MS = 1000
TOKENS = DecisionTokens([KEY], AHEAD_MS)
ID = "0123456789abcdef-17"

ids = st.builds("{:016x}-{}".format, st.integers(0, 2**64 - 1), st.integers(0, 2**63 - 1).map(str))
verdicts: st.SearchStrategy[Verdict] = st.sampled_from(["permit", "deny"])
times = st.integers(0, 2**50)


def claim(*values: bytes, name: bytes = parent_decision.HEADER, at: int = NOW) -> ParentClaim:
    """Return the claim of a request with these header lines between others."""
    lines = [(name, value) for value in values]
    return TOKENS.read_claim([(b"host", b"a"), *lines, (b"x-trace-number", b"1")], at)


@given(ids, verdicts, times, st.integers(0, 2**40))
def test_a_token_is_verified_and_has_an_age(
    decision_id: str, verdict: Verdict, made: int, later: int
) -> None:
    token = TOKENS.make(decision_id, verdict, made)
    assert claim(token, at=made + later) == ParentClaim(verdict, decision_id, later)


@given(ids, verdicts, times)
def test_the_mac_is_keyed_blake2s_over_the_preceding_text(
    decision_id: str, verdict: Verdict, made: int
) -> None:
    said, _, mac = TOKENS.make(decision_id, verdict, made).rpartition(b".")
    assert said == f"{decision_id}.{verdict}.{made}".encode()
    expected = hashlib.blake2s(said, key=KEY, digest_size=16, person=b"eg-token")
    assert mac == expected.hexdigest().encode()


@given(st.binary(max_size=120))
def test_random_bytes_are_a_false_claim_and_no_error(raw: bytes) -> None:
    assert claim(raw) == FALSE_CLAIM


@given(ids, verdicts, times, st.data())
def test_a_changed_token_is_false(
    decision_id: str, verdict: Verdict, made: int, data: st.DataObject
) -> None:
    token = TOKENS.make(decision_id, verdict, made)
    at = data.draw(st.integers(0, len(token) - 1))
    byte = data.draw(st.integers(0, 255).filter(lambda value: value != token[at]))
    changed = data.draw(
        st.sampled_from(
            [
                token[:at] + bytes([byte]) + token[at + 1 :],
                token[:at] + bytes([byte]) + token[at:],
                token[:at] + token[at + 1 :],
            ]
        ).filter(lambda value: value != token)
    )
    assert claim(changed, at=made) == FALSE_CLAIM


@pytest.mark.parametrize("more", [b"0", b".", b" ", b"\n", b".permit"])
def test_a_token_with_text_around_it_is_false(more: bytes) -> None:
    token = TOKENS.make(ID, "permit", NOW)
    assert claim(token).kind == "permit"
    assert claim(token + more) == FALSE_CLAIM
    assert claim(more + token) == FALSE_CLAIM


def test_parts_of_different_tokens_cannot_be_combined() -> None:
    """The token consists of parts of valid tokens."""
    made: list[tuple[str, Verdict, int]] = [
        (ID, "deny", NOW), (ID, "permit", NOW - 10), ("f" * 16 + "-1", "permit", NOW)
    ]  # fmt: skip
    tokens = [TOKENS.make(*one).split(b".") for one in made]
    true = {b".".join(token) for token in tokens}
    mixed = {
        b".".join((a[0], b[1], c[2], d[3]))
        for a in tokens for b in tokens for c in tokens for d in tokens
    }  # fmt: skip
    believed = {token for token in mixed if claim(token) != FALSE_CLAIM}
    assert believed == true


@pytest.mark.parametrize(
    "spelling",
    [
        "{id}.PERMIT.{ms}", "0{id}.permit.{ms}", "{id}.permit.0{ms}", "{id}.permit.+{ms}",
        " {id}.permit.{ms}", "{id}.permit.{ms}.", "{id}.permit.-1", "{id}.permit.",
        "0123456789ABCDEF-17.permit.{ms}", "0123456789abcdef-017.permit.{ms}",
        "0123456789abcdef-.permit.{ms}", "{id}.permit.1" + "0" * 16, "{id}.observe.{ms}",
    ],
)  # fmt: skip
def test_another_spelling_of_a_token_is_false_even_with_a_valid_mac(spelling: str) -> None:
    said = spelling.format(id=ID, ms=NOW).encode()
    mac = hashlib.blake2s(said, key=KEY, digest_size=16, person=b"eg-token").hexdigest().encode()
    assert claim(said + b"." + mac) == FALSE_CLAIM
    token = TOKENS.make(ID, "permit", NOW)
    assert claim(token[:-32] + token[-32:].upper()) == FALSE_CLAIM


def test_a_token_of_another_fleet_or_purpose_is_false() -> None:
    assert claim(DecisionTokens([OTHER_KEY], 0).make(ID, "permit", NOW)) == FALSE_CLAIM
    said = f"{ID}.permit.{NOW}".encode()
    fence = hashlib.blake2s(said, key=KEY, digest_size=16, person=b"eg-fence").hexdigest()
    assert claim(said + b"." + fence.encode()) == FALSE_CLAIM


def test_a_token_from_the_future_is_false_beyond_the_clock_difference() -> None:
    token = TOKENS.make(ID, "permit", NOW + AHEAD_MS)
    assert claim(token) == ParentClaim("permit", ID, 0)
    assert claim(token, at=NOW - 1) == FALSE_CLAIM


def test_a_request_without_the_header_claims_nothing() -> None:
    assert claim() == NO_CLAIM
    assert claim(b"x", name=b"parent-decisions") == NO_CLAIM


def test_a_repeated_or_misspelled_header_is_false() -> None:
    token = TOKENS.make(ID, "permit", NOW)
    assert claim(token, token) == FALSE_CLAIM
    assert claim(token, name=b"parent_decision") == FALSE_CLAIM
    both = [(b"parent-decision", token), (b"parent_decision", token)]
    assert TOKENS.read_claim(both, NOW) == FALSE_CLAIM


OPTIONAL, REQUIRED = ParentRequirement(1000, required=False), ParentRequirement(1000, required=True)


@pytest.mark.parametrize("demand", [OPTIONAL, REQUIRED])
@pytest.mark.parametrize(
    ("found", "reason"),
    [
        (ParentClaim("permit", ID, 1000), None),
        (ParentClaim("permit", ID, 1001), Reason.PARENT_DENIED),
        (ParentClaim("deny", ID, 0), Reason.PARENT_DENIED),
        (FALSE_CLAIM, Reason.PARENT_DENIED),
        (UNCHECKED, Reason.PROFILE_UNSUPPORTED),
    ],
)
def test_only_a_recent_permit_is_accepted(
    demand: ParentRequirement, found: ParentClaim, reason: Reason | None
) -> None:
    assert demand.denial_reason(found) is reason


def test_a_request_without_a_parent_is_denied_only_if_one_is_required() -> None:
    assert OPTIONAL.denial_reason(NO_CLAIM) is None
    assert REQUIRED.denial_reason(NO_CLAIM) is Reason.PARENT_DENIED


def test_a_profile_can_only_tighten_the_parent_requirement() -> None:
    assert parent_decision.combine_requirements(None, by_profile=False) is None
    assert parent_decision.combine_requirements(OPTIONAL, by_profile=False) == OPTIONAL
    assert parent_decision.combine_requirements(OPTIONAL, by_profile=True) == REQUIRED
    assert parent_decision.combine_requirements(REQUIRED, by_profile=True) == REQUIRED
    alone = parent_decision.combine_requirements(None, by_profile=True)
    assert alone == ParentRequirement(parent_decision.PROFILE_MAX_AGE_MS, required=True)


def test_a_key_has_32_bytes() -> None:
    with pytest.raises(ValueError, match="32"):
        DecisionTokens([KEY, b"short"], 0)
    with pytest.raises(ValueError, match="32"):
        DecisionTokens([], 0)


def test_a_second_key_verifies_tokens_but_creates_none() -> None:
    """This is how a fleet changes its key: first all pods accept the new key, then all use it."""
    both = DecisionTokens([KEY, OTHER_KEY], 0)
    assert both.make(ID, "permit", NOW) == TOKENS.make(ID, "permit", NOW)
    for made in (TOKENS, DecisionTokens([OTHER_KEY], 0)):
        headers = [(parent_decision.HEADER, made.make(ID, "permit", NOW))]
        assert both.read_claim(headers, NOW) == ParentClaim("permit", ID, 0)
