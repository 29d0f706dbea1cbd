"""The service index: its encoding, its limits, and what an entry replaces."""

import msgspec
import pytest
from msgspec import UNSET

from sidecar.core import canonical
from sidecar.core.objects import epoch, services
from sidecar.core.reason import ProtocolError
from tests.support import builders
from tests.support.entries import entry, policy_bytes

TRUST = builders.make_trust()
OWN = entry(policy_bytes("own"))
MANY = {f"service-{number}": OWN for number in range(500)}


def test_an_epoch_without_entries_has_no_new_field():
    """The first release refuses unknown fields."""
    reference, blobs = services.encode({})
    assert (reference, blobs) == (UNSET, ())
    statement = canonical.parse(epoch.encode_statement(builders.epoch_predicate(TRUST)), 65536)
    assert "services" not in statement["predicate"]


def test_each_entry_is_found_in_the_part_of_its_letter():
    reference, (*parts, index) = services.encode(MANY)
    assert (reference.sha256, reference.count) == (canonical.digest(index), 500)
    by_digest = {canonical.digest(raw): raw for raw in parts}
    found = {}
    for letter, sha256 in services.parse_index(index).items():
        found.update(services.parse_part(by_digest[sha256], letter))
    assert found == MANY
    assert len(index) <= services.INDEX_MAX_BYTES


def test_a_change_of_one_entry_changes_one_part_and_the_index():
    _, before = services.encode(MANY)
    _, after = services.encode({**MANY, "service-7": entry(policy_bytes("other"))})
    assert len(set(after) - set(before)) == 2


def test_the_order_of_entries_does_not_change_the_digest():
    assert services.encode(dict(reversed(MANY.items()))) == services.encode(MANY)


def test_a_service_in_another_part_is_refused():
    _, (part, _) = services.encode({"embed": OWN})
    other = "0" if services.part_letter("embed") != "0" else "1"
    with pytest.raises(ProtocolError, match="wrong part"):
        services.parse_part(part, other)


@pytest.mark.parametrize(
    ("entries", "problem"),
    [
        ({"embed": services.NO_ENTRY}, "is empty"),
        ({"Embed": OWN}, "EG609"),
        ({f"s{number}": OWN for number in range(epoch.SERVICES_MAX + 1)}, "the limit is 4096"),
    ],
)
def test_entries_that_sidecars_would_refuse_are_not_encoded(entries, problem):
    with pytest.raises(ProtocolError, match=problem):
        services.encode(entries)


def test_an_index_and_a_part_are_not_taken_for_each_other():
    _, (part, index) = services.encode({"embed": OWN})
    letter = services.part_letter("embed")
    with pytest.raises(ProtocolError):
        services.parse_index(index.replace(b"service-index", b"other-index"))
    with pytest.raises(ProtocolError):
        services.parse_part(part.replace(b"services:v1", b"services:v2"), letter)


def test_an_entry_replaces_only_what_it_names():
    default = builders.epoch_predicate(TRUST)
    assert services.apply_entry(default, OWN) == msgspec.structs.replace(default, policy=OWN.policy)


@pytest.mark.parametrize(
    ("change", "is_same"),
    [
        ({"seq": 9, "reason": "x", "not_after": builders.NOW + 2 * builders.DAY_MS}, True),
        ({"policy": OWN.policy}, False),
        ({"enforcement": "observe"}, False),
        ({"scope": epoch.Scope((), (), ("acme",), ())}, False),
        ({"not_after": builders.NOW + 1}, False),
    ],
)
def test_only_numbers_dates_and_other_entries_change_nothing_for_a_service(change, is_same):
    before = builders.epoch_predicate(TRUST)
    after = msgspec.structs.replace(before, services=services.encode(MANY)[0], **change)
    assert services.changes_nothing(before, after) is is_same
