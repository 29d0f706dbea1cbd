"""Nonce entries, their leaves, and groups of leaves."""

import hashlib

import pytest

from sidecar.core.log import merkle
from sidecar.core.objects import fleet_leaves
from tests.support.fleet_groups import encode_group

DIGEST = bytes(range(32)).hex()
NONCE = b"n" * 16


def make_tree(size: int) -> list[list[bytes]]:
    return merkle.levels([merkle.leaf_hash(b"%d" % number) for number in range(size)])


def test_an_entry_has_the_start_of_the_digest_and_the_nonce() -> None:
    raw = fleet_leaves.encode_entry(DIGEST, NONCE)
    assert raw == bytes(range(8)) + NONCE


def test_a_leaf_covers_the_whole_digest_and_the_nonce() -> None:
    record = b"\x00epochgate/nonce-leaf/v1\n" + bytes(range(32)) + NONCE
    assert fleet_leaves.leaf_hash(DIGEST, NONCE) == hashlib.sha256(record).digest()


@pytest.mark.parametrize("raw", [b"", b"-1", b"01", b"1\n", b" 1", b"1_0", b"9" * 5000])
def test_an_index_has_only_a_few_decimal_digits(raw: bytes) -> None:
    assert fleet_leaves.parse_index(raw) is None
    assert fleet_leaves.parse_index(fleet_leaves.encode_index(32767)) == 32767


@pytest.mark.parametrize("size", [1, 2, 15, 16, 17, 32, 33, 49, 100, 257])
def test_the_groups_of_a_tree_hold_all_its_leaves(size: int) -> None:
    tree, found = make_tree(size), []
    for number in range(fleet_leaves.group_count(size)):
        raw = encode_group(tree, number)
        found += fleet_leaves.open_group(raw, number, size, tree[-1][0].hex())
    assert found == tree[0]


def test_a_changed_or_misplaced_group_has_no_leaves() -> None:
    tree = make_tree(100)
    root, raw = tree[-1][0].hex(), encode_group(tree, 2)
    changed = [raw[:at] + bytes(32) + raw[at + 32 :] for at in range(0, len(raw), 32)]
    for other in (*changed, b"", raw[:-1], raw[:-32], raw + bytes(32), raw * 1000):
        assert fleet_leaves.open_group(other, 2, 100, root) == ()
    for number, size in ((1, 100), (-1, 100), (7, 100), (2, 0), (2, 40), (2, 1000)):
        assert fleet_leaves.open_group(raw, number, size, root) == ()
