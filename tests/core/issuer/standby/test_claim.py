"""Claims come from peers, which may invent or change them."""

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.issuer.standby import claim
from sidecar.core.issuer.standby.claim import Claim
from sidecar.core.objects import beat
from sidecar.core.objects.trust import Role
from sidecar.runtime.host.signer import sign
from tests.core.issuer_world import CLAIMS, DOMAIN, KEY, PEERS, World
from tests.support import builders

HIGH = Claim(
    type=claim.TYPE, domain=DOMAIN, process="a" * 32, name="other", reserved=9000,
    started_at=builders.NOW, renewed_at=builders.NOW,
)  # fmt: skip


def signed(key=KEY, payload_type=claim.PAYLOAD_TYPE, **changes) -> bytes:
    return sign(payload_type, canonical.dump(msgspec.structs.replace(HIGH, **changes)), key)


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        b"\xff" * 100,
        signed(builders.signer(Role.BEAT, 2)),
        signed(payload_type=beat.PAYLOAD_TYPE),
        signed(domain="other"),
        signed(type=beat.TYPE),
    ],
    ids=["empty", "junk", "other key", "other payload type", "other domain", "other type"],
)
def test_an_invalid_claim_costs_no_beat_and_no_number(raw) -> None:
    world = World()
    world.must_beat()
    world.peers[PEERS[0]].hashes[CLAIMS]["x"] = raw
    assert world.must_beat().seq == 2


def test_a_valid_claim_on_one_peer_ends_the_own_claim() -> None:
    world = World()
    world.must_beat()
    world.peers[PEERS[0]].hashes[CLAIMS]["x"] = signed()
    assert [made and made.seq for made in (world.beat() for _ in range(3))] == [None, None, 9001]


def test_many_lower_claims_do_not_hide_the_highest() -> None:
    raws = [*(signed(reserved=number) for number in range(2 * claim.VERIFIED_MAX)), signed()]
    claims = claim.open_claims(raws, DOMAIN, KEY.public)
    assert (claims[0], len(claims)) == (HIGH, claim.VERIFIED_MAX)
