"""Create the keys of a domain, sorted by who has to hold them, and its trust document."""

from pathlib import Path

from sidecar.authority.signing.object_signer import TrustPlan, make_trust
from sidecar.core.objects.trust import Limits, Quorum, Role
from sidecar.runtime.host import atomic_file, clock
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.host.signer import FileSigner

TRUST_FILE = "trust.json"
FOLDER = "keys"
LIFE_MS = 365 * 86_400_000
LIMITS = Limits(ttl_max_ms=4000, skew_max_ms=500, drift_ppm=2000)
AUTHORITIES = (1, 2)
_SEED_BYTES = 32

# Role -> number of keys, how many must sign, and the folder of their holder.
_ROLES = {
    Role.ROOT: (3, 2, "offline/holder-{}"),
    Role.EPOCH: (3, 2, "offline/holder-{}"),
    Role.RESUME: (3, 2, "offline/holder-{}"),
    Role.HALT: (2, 1, "on-call"),
    Role.BEAT: (len(AUTHORITIES), 1, "authority-{}"),
    Role.LOG: (len(AUTHORITIES), 1, "authority-{}"),
}


def key_file(role: Role, number: int) -> str:
    """Return the path of a key, relative to the folder of the deployment."""
    return f"{FOLDER}/{_ROLES[role][2].format(number)}/{role.value}-{number}.key"


def create(folder: Path, domain: str, peers: int) -> None:
    """Write all keys, and then a trust document that requires a majority of the peers."""
    keys = {
        role: [FileSigner(fresh_bytes(_SEED_BYTES)) for _ in range(count)]
        for role, (count, _, _) in _ROLES.items()
    }
    majority = peers // 2 + 1
    thresholds = {role: threshold for role, (_, threshold, _) in _ROLES.items()}
    plan = TrustPlan(domain, thresholds, Quorum(n=peers, r=majority, w=majority), LIMITS, LIFE_MS)
    document = make_trust(plan, keys, clock.now().wall)
    (folder / FOLDER).mkdir(mode=0o700)
    for role, signers in keys.items():
        for number, key in enumerate(signers, start=1):
            file = folder / key_file(role, number)
            file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            key.save(file)
    atomic_file.replace(folder / TRUST_FILE, document, 0o644)
