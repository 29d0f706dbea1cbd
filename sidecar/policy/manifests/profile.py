"""Profiles as YAML: the tables of their keys, and their conversion to signed bodies."""

from sidecar.core.rules import profile
from sidecar.policy.manifests import manifest
from sidecar.policy.manifests.manifest import ManifestReader
from sidecar.policy.manifests.rules import in_flight
from sidecar.policy.manifests.value_types import duration, mapping, number, words
from sidecar.runtime.config.yaml_document import Node, Table

KIND = "Profile"

_PEERS = number(1, profile.PEERS_MAX)
_PACE = duration("Longest interval for which ttl is calculated.")

_LEASE = mapping(
    profile.LeaseBody,
    {
        "ttl": duration("Longest time that a lease lasts after its beat was issued."),
        "freshness": words("Evidence that a beat is fresh.", "clock", "nonce", "both"),
        "skew": duration("Maximum difference between wall clocks; not with freshness nonce."),
    },
    required=("ttl", "freshness"),
)
_QUORUM = mapping(
    profile.QuorumBody,
    {
        "peers": _PEERS.signed_as("n"),
        "read": _PEERS.signed_as("r"),
        "write": _PEERS.signed_as("w"),
    },
    about="Minimum numbers of peers: in total, to agree on a read, and to accept a write.",
)
_AUDIT = mapping(
    profile.AuditBody,
    {
        "durability": words(
            "strict: write each decision to disk before the response is read.", "strict"
        ),
        "paths": words("none: do not record the paths of requests.", "none"),
        "maxCheckpointAge": duration(
            "Longest time until a signed checkpoint covers an audit record."
        ),
        "maxUnacked": duration(
            "Longest time until enough witnesses have cosigned such a checkpoint."
        ),
        "witnesses": _PEERS,
    },
    required=(),
    about="Requirements for the audit log.",
    keywords={"dependentRequired": {"witnesses": ["maxUnacked"]}},
)
SPEC = mapping(
    dict,
    {
        "lease": _LEASE,
        "timing": mapping(
            profile.TimingBody, dict.fromkeys(("interval", "poll", "publish", "timeout"), _PACE)
        ),
        "quorum": _QUORUM,
        "inFlight": in_flight(
            "Longest time that running requests may take to finish when the lease has expired."
        ),
        "audit": _AUDIT,
        "parent": words("required: deny requests without a parent decision.", "required"),
    },
    required=("lease", "timing", "quorum", "inFlight"),
)


def body(reader: ManifestReader, root: Node) -> profile.ProfileBody:
    """Return the body that is signed for a manifest.

    Raises:
        ResourceError: with everything that is wrong with the file.
    """
    name, spec = manifest.read_frame(reader, root, KIND)
    profile_body = profile.ProfileBody(
        type=profile.TYPE, name=name, **SPEC.read(reader, spec, "spec")
    )
    reader.raise_problems()
    for signed, why in profile.problems(profile_body):
        path = "metadata.name" if signed == "name" else f"spec.{SPEC.written_path(signed)}"
        reader.add_problem(_origin(root, path), path, why)
    reader.raise_problems()
    return profile_body


def _origin(root: Node, path: str) -> str:
    """Return the place of a value, or of the mapping that lacks it."""
    node = root
    for key in path.split("."):
        inner = node.items.get(key) if isinstance(node, Table) else None
        if inner is None:
            break
        node = inner
    return node.origin
