"""Nonce entries, their leaves in the fleet tree, and the groups that prove that a leaf is in it.

Rules:

* A nonce entry names a report and carries 16 random bytes. It is not signed: whoever computed a
  root over the nonce did so after the sidecar drew it, no matter who passed it on.
* The leaf also contains the digest of a verified report of the instance. Without it, a peer could
  copy the nonce of a halted instance into the entry of another one, and a beat would cover it.
* A group holds up to 16 neighbouring leaves and the path above them, so one proof serves 16
  instances. It does not name its beat: it belongs to the beat whose root it leads to.

Source: RFC 6962 section 2.1.
"""

import re

from sidecar.core.log import merkle

LEAF_PREFIX = b"epochgate/nonce-leaf/v1\n"
HINT_BYTES = 8  # of the report's digest in a nonce entry
NONCE_BYTES = 16
ENTRY_BYTES = HINT_BYTES + NONCE_BYTES

HASH_BYTES = 32
GROUP_LEVELS = 4
GROUP_LEAVES = 1 << GROUP_LEVELS

_INDEX = re.compile(rb"0|[1-9][0-9]{0,8}")


def encode_entry(report_sha256: str, nonce: bytes) -> bytes:
    """Return the nonce entry for the digest of a report, in hex, and 16 new random bytes."""
    assert len(nonce) == NONCE_BYTES, "a shorter nonce could be guessed"
    return bytes.fromhex(report_sha256)[:HINT_BYTES] + nonce


def leaf_hash(report_sha256: str, nonce: bytes) -> bytes:
    """Return the hash of the leaf for a verified report and a nonce, 32 bytes."""
    return merkle.leaf_hash(LEAF_PREFIX + bytes.fromhex(report_sha256) + nonce)


def encode_index(index: int) -> bytes:
    """Return the index of a leaf as the hash `index:K` holds it: in decimal digits."""
    return b"%d" % index


def parse_index(raw: bytes) -> int | None:
    """Return the index of a leaf, or None if the bytes are none."""
    return int(raw) if _INDEX.fullmatch(raw) else None


def group_number(index: int) -> int:
    """Return the number of the group that holds a leaf. In decimal, it is a field of `leaves:K`."""
    return index >> GROUP_LEVELS


def group_count(size: int) -> int:
    """Return the number of groups of a tree with so many leaves."""
    return (size + GROUP_LEAVES - 1) >> GROUP_LEVELS


def open_group(raw: bytes, number: int, size: int, root: str) -> tuple[bytes, ...]:
    """Return the hashes of the leaves in a group, or none if it is not that group of the tree.

    Args:
        raw: Untrusted bytes.
        number: Number of the group.
        size: Number of leaves, from a verified beat.
        root: Root of the tree, hex, from the same beat.
    """
    groups, count = group_count(size), min(GROUP_LEAVES, size - number * GROUP_LEAVES)
    if not 0 <= number < groups or len(raw) % HASH_BYTES:
        return ()
    if not count <= len(raw) // HASH_BYTES <= count + groups.bit_length():
        return ()
    hashes = [raw[at : at + HASH_BYTES] for at in range(0, len(raw), HASH_BYTES)]
    leaves, path = hashes[:count], hashes[count:]
    top = merkle.levels(leaves)[-1][0]
    is_included = merkle.verify_inclusion(number, groups, top, path, bytes.fromhex(root))
    return tuple(leaves) if is_included else ()
