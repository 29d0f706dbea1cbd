"""Names of the Redis keys and of the channel on a peer.

Rules:

* Each name contains the domain in braces. So a Redis Cluster keeps a domain in one slot, and no
  name of one domain is a prefix of a name of another.
* Names prove nothing. Whatever is read from a key is verified: an epoch by its digest and
  signatures, a beat by its issuer, a trust document by its version.
* The key `head` and the channel are hints. A wrong hint costs a round, but leads to no wrong
  decision.

The keys that a pod writes with the account of its service are in `pod_keys.py`.
"""

KEY_ID_LETTERS = 16  # of a key ID in the name of a key; the beat contains the full ID
ORDER_ID_LETTERS = 32  # of an order's digest in the hash of halts


def trust_key(domain: str, version: int) -> str:
    """String: the envelope of a trust document."""
    return f"{prefix(domain)}:trust:{version}"


def epoch_key(domain: str, sha256: str) -> str:
    """String: the envelope of an epoch; the key contains the digest of its payload."""
    return f"{prefix(domain)}:epoch:{sha256}"


def successor_key(domain: str, sha256: str) -> str:
    """String that expires: names the command that is signing the successor of an epoch.

    The first epoch of a domain counts as the successor of its trust document.
    """
    return f"{prefix(domain)}:successor:{sha256}"


def blob_key(domain: str, sha256: str) -> str:
    """String: a policy, route table, profile, service index or part of one, by its digest."""
    return f"{prefix(domain)}:blob:{sha256}"


def beat_key(domain: str, key_id: str) -> str:
    """String: the envelope of the newest beat of one key."""
    return f"{prefix(domain)}:beat:{key_id[:KEY_ID_LETTERS]}"


def short_beat_key(domain: str, key_id: str) -> str:
    """String: the short form of the newest beat of one key (`core/objects/short_beat.py`)."""
    return f"{prefix(domain)}:short:{key_id[:KEY_ID_LETTERS]}"


def build_key(domain: str, key_id: str) -> str:
    """String: the version of the authority that signs with one key (`core/readable.py`)."""
    return f"{prefix(domain)}:build:{key_id[:KEY_ID_LETTERS]}"


def halts_key(domain: str) -> str:
    """Hash: `order_field` -> envelope of a halt or a clear."""
    return f"{prefix(domain)}:halts"


def order_field(sha256: str) -> str:
    """Return the field of an order in the hash of halts, from the digest of its payload."""
    return sha256[:ORDER_ID_LETTERS]


def reports_key(domain: str) -> str:
    """Hash: name of an instance -> envelope of its newest report.

    It is one hash so that an authority reads the whole fleet in one command. Authorities remove old
    reports (`core/issuer/fleet.py`).
    """
    return f"{prefix(domain)}:reports"


def proofs_key(domain: str, key_id: str) -> str:
    """Hash: name of an instance -> proof that the newest beat of one key covers its report."""
    return f"{prefix(domain)}:proof:{key_id[:KEY_ID_LETTERS]}"


def leaves_key(domain: str, key_id: str) -> str:
    """Hash: number of a group -> that group of the fleet tree in the newest beat of one key."""
    return f"{prefix(domain)}:leaves:{key_id[:KEY_ID_LETTERS]}"


def index_key(domain: str, key_id: str) -> str:
    """Hash: name of an instance -> index of its leaf in the fleet trees of one key."""
    return f"{prefix(domain)}:index:{key_id[:KEY_ID_LETTERS]}"


def heads_key(domain: str) -> str:
    """Hash: name of an audit log -> its newest checkpoint."""
    return f"{prefix(domain)}:heads"


def governance_key(domain: str, key_id: str) -> str:
    """String: the newest checkpoint of the governance log of one log key."""
    return f"{prefix(domain)}:governance:{key_id[:KEY_ID_LETTERS]}"


def governance_bundle_key(domain: str, key_id: str, generation: int, number: int) -> str:
    """String: up to 256 records of a governance log, as an entry bundle of C2SP tlog-tiles."""
    return f"{governance_key(domain, key_id)}:{generation}:{number}"


def audit_key(domain: str, log: str) -> str:
    """Stream: the records of one audit log, written by a sink of the kind redis."""
    return f"{prefix(domain)}:audit:{log}"


def field_name(key: str, field: str) -> str:
    """Return the name of a single hash field in `PeerReplied.values`."""
    return f"{key}\n{field}"  # no key contains a newline


def head_key(domain: str) -> str:
    """String: the digest of the newest epoch, as a hint for authorities and commands."""
    return f"{prefix(domain)}:head"


def push_channel(domain: str) -> str:
    """Channel: an empty message tells sidecars to read the peer now."""
    return f"{prefix(domain)}:push"


def prefix(domain: str) -> str:
    """Return the start of all names of a domain, up to the colon."""
    return f"eg:{{{domain}}}"
