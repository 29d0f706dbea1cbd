"""The chain is followed from the trusted document in both directions."""

from sidecar.authority.evidence import trust_chain
from tests.support import builders

FIRST = builders.make_trust()
SECOND = FIRST.open_successor(
    builders.trust_bytes(version=2, prev_sha256=FIRST.sha256), builders.NOW
)


def test_only_the_predecessor_that_the_trusted_document_names_counts():
    other = builders.trust_bytes(expires=builders.NOW)
    assert trust_chain.follow(SECOND, [other, b"{}", FIRST.raw]) == ([FIRST, SECOND], [])


def test_a_successor_with_too_few_signatures_does_not_count():
    weak = builders.trust_bytes(version=2, prev_sha256=FIRST.sha256, signed_by=1)
    assert trust_chain.follow(FIRST, [weak]) == ([FIRST], [])
    assert trust_chain.follow(FIRST, [weak, SECOND.raw]) == ([FIRST, SECOND], [])
