"""Names and lifetimes of the Redis keys that a sidecar writes with the account of its service.

Rules:

* The account of a service can write only below `service_prefix`, and only with PSETEX. So all that
  a pod writes expires, and a peer that is short of memory evicts it before anything else.
* The keys of a pod contain a secret name. It is derived from a signature of the instance key, so
  other pods of the service can't compute it, and it is the same after a restart.
* The secret name differs on each peer. A hostile peer learns only the name that is used on it.
* A key proves nothing. A report counts only if it is verified and names the service of its key.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

from sidecar.core import canonical, envelope
from sidecar.core.peers import redis_keys

NAME_PAYLOAD_TYPE = "application/vnd.epochgate.pod-name.v1"
NAME_LETTERS = 32

REPORT_INTERVAL_MAX_MS = 30_000  # longest time between two reports of a sidecar that runs
REPORT_LIFETIME_MS = 90_000
NONCE_LIFETIME_MS = 30_000
LOG_LIFETIME_MS = 30 * 24 * 3600 * 1000

_NAME_PAYLOAD_MAX_BYTES = 4096
_BELOW_PREFIX = re.compile(
    rb"([a-z0-9][a-z0-9._-]{0,62}):([0-9a-f]{32}):(?:(report|nonce)|log:(0|[1-9][0-9]{0,3}))"
)


class Kind(Enum):
    """What a key of a pod holds."""

    REPORT = "report"
    NONCE = "nonce"
    LOG = "log"


@dataclass(frozen=True, slots=True)
class PodKeys:
    """The keys of one pod on one peer.

    Attributes:
        domain: Domain of the fleet.
        service: Name of the pod's service.
        name: The secret name. It must not be logged or shown.
    """

    domain: str
    service: str
    name: str

    @property
    def report(self) -> str:
        """String: the envelope of the newest report."""
        return f"{self._start}:report"

    @property
    def nonce(self) -> str:
        """String: the newest nonce entry (`core/objects/fleet_leaves.py`)."""
        return f"{self._start}:nonce"

    def log(self, number: int) -> str:
        """String: the newest checkpoint of one audit log of the pod; they are numbered from 0."""
        return f"{self._start}:log:{number}"

    @property
    def _start(self) -> str:
        return f"{service_prefix(self.domain, self.service)}{self.name}"

    def __repr__(self) -> str:
        return f"<PodKeys of {self.service} in {self.domain}>"


@dataclass(frozen=True, slots=True)
class ParsedKey:
    """The parts of a key's name. `number` is that of the log, and 0 for the other kinds."""

    pod: PodKeys
    kind: Kind
    number: int = 0


def secret_name(sign: Callable[[str, bytes], bytes], domain: str, peer: str) -> str:
    """Return the name under which an instance writes on one peer, 32 letters of hex.

    Args:
        sign: Takes a payload type and a payload, and returns an envelope with the signature of the
            instance key. Ed25519 signatures are deterministic, so the name is, too.
        domain: Domain of the fleet.
        peer: ID of the peer.
    """
    signed = sign(NAME_PAYLOAD_TYPE, canonical.encode({"domain": domain, "peer": peer}))
    ((_, signature),) = envelope.parse(signed, _NAME_PAYLOAD_MAX_BYTES).signatures
    return canonical.digest(signature)[:NAME_LETTERS]


def prefix(domain: str) -> str:
    """Return the start of all keys that pods write."""
    return f"{redis_keys.prefix(domain)}:pod:"


def service_prefix(domain: str, service: str) -> str:
    """Return the start of all keys that the account of one service can write."""
    return f"{prefix(domain)}{service}:"


def parse_key(domain: str, key: bytes) -> ParsedKey | None:
    """Return the parts of a key that a peer has listed, or None if no sidecar writes such a key."""
    start = prefix(domain).encode()
    match = _BELOW_PREFIX.fullmatch(key, len(start)) if key.startswith(start) else None
    if match is None:
        return None
    pod = PodKeys(domain, match[1].decode(), match[2].decode())
    if match[3] is None:
        return ParsedKey(pod, Kind.LOG, int(match[4]))
    return ParsedKey(pod, Kind(match[3].decode()))
