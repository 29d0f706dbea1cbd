"""The reader, the schema and the signed names of a mapping follow from one table."""

import jsonschema  # type: ignore[import-untyped]
import msgspec
import pytest

from sidecar.policy.manifests import value_types
from sidecar.policy.manifests.manifest import ManifestReader, ResourceError
from sidecar.runtime.config import yaml_document


class Lease(msgspec.Struct):
    ttl_ms: int
    word: str
    peers: int = 3


LEASE = value_types.mapping(
    Lease,
    {
        "ttl": value_types.duration("x", 5000),
        "word": value_types.words("x", "a", "b"),
        "peers": value_types.number(1, 9),
    },
    required=("ttl",),
)
OUTER = value_types.mapping(dict, {"lease": LEASE.signed_as("signed_lease")})


def read(text):
    reader = ManifestReader(text)
    found = LEASE.read(reader, yaml_document.parse(text, "f"), "spec")
    reader.raise_problems()
    return found


def test_an_absent_key_has_the_default_of_the_body_or_else_of_its_type():
    assert read("{ttl: 2s, word: b, peers: 4}") == Lease(2000, "b", 4)
    assert read("{ttl: 2s}") == Lease(2000, "a", 3)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("{}", "f:1:1: spec.ttl: is missing"),
        ("{ttl: 6s}", "f:1:7: spec.ttl: must be 1ms to 5s"),
        ("{ttl: 1s, word: c}", "f:1:17: spec.word: 'c' is not a or b"),
        ("{ttl: 1s, peers: 10}", "f:1:18: spec.peers: '10' must be a whole number from 1 to 9"),
        ("{ttl: 1s, pers: 1}", "f:1:11: spec.pers: unknown key; did you mean peers?"),
    ],
)
def test_each_problem_has_its_place(text, problem):
    with pytest.raises(ResourceError) as caught:
        read(text)
    assert [str(found) for found in caught.value.problems] == [problem]


def test_the_schema_has_the_keys_of_the_table():
    is_valid = jsonschema.Draft202012Validator(LEASE.schema).is_valid
    assert is_valid({"ttl": "1s", "word": "b", "peers": 9})
    assert not any(
        map(is_valid, ({}, {"ttl": 1}, {"ttl": "1s", "peers": 10}, {"ttl": "1s", "x": 1}))
    )


def test_a_signed_name_leads_back_to_the_written_key():
    assert OUTER.written_path("signed_lease.ttl_ms") == "lease.ttl"
    assert OUTER.written_path("signed_lease") == "lease"
