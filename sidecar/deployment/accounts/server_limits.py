"""The limits that a peer needs for a fleet, as `deploy/redis/redis.conf` explains them."""

from collections.abc import Iterable, Sequence

from sidecar.authority.growth.limits import client_bytes as client_bytes  # noqa: PLC0414
from sidecar.core import readable
from sidecar.runtime.host import bundled_files
from sidecar.runtime.host.bounded_read import KIB, MIB

SHIPPED_SIDECARS = 2000  # what the limits of deploy/redis/redis.conf are for
SHIPPED_OLDER_SIDECARS = 1600
ONE_CONNECTION_SINCE = "0.3.0"  # older sidecars have three connections to each peer
POLICY = "volatile-lru"
CONNECTION_LIMITS = (
    "proto-max-bulk-len 2mb",
    "client-query-buffer-limit 4mb",
    "client-output-buffer-limit normal 16mb 4mb 5",
    "acllog-max-len 0",
)
# What deploy/redis/redis.conf had before there were accounts for services.
_EARLIER = (
    "maxmemory 256mb",
    "maxmemory-policy noeviction",
    "maxmemory-clients 0",
    "maxclients 10000",
    "client-output-buffer-limit pubsub 1mb 256kb 10",
)
_EARLIER_COMMENTS = ("# Refuse writes when", "# Do not disconnect", "# Disconnect subscribers")


def connections(sidecars: int, older: int = 0) -> int:
    """Return the lowest `maxclients` for a fleet, of whose sidecars `older` have three each."""
    return 100 + sidecars + 2 * older


def connections_of(builds: Iterable[str]) -> int:
    """Return the lowest `maxclients` for sidecars with these versions."""
    is_older = [not readable.is_at_least(build, ONE_CONNECTION_SINCE) for build in builds]
    return connections(len(is_older), sum(is_older))


def memory_bytes(maxclients: int, sidecars: int) -> int:
    """Return the lowest `maxmemory` for a fleet."""
    return client_bytes(maxclients) + 64 * MIB + 8 * KIB * sidecars


def settings(maxclients: int, sidecars: int) -> list[str]:
    """Return the lines of a configuration that depend on the size of a fleet."""
    return [
        f"maxclients {maxclients}",
        f"maxmemory-clients {-(-client_bytes(maxclients) // MIB)}mb",
        f"maxmemory {-(-memory_bytes(maxclients, sidecars) // MIB)}mb",
    ]


def with_shipped_limits(lines: Sequence[str]) -> list[str]:
    """Return a configuration with the shipped limits, if it has exactly the earlier ones."""
    names = tuple(line.split()[0] for line in (*_EARLIER, *CONNECTION_LIMITS))
    if sorted(line for line in lines if line.startswith(names)) != sorted(_EARLIER):
        return list(lines)
    shipped = bundled_files.path("deploy/redis/redis.conf").read_text().splitlines()
    kept = [line for line in lines if not line.startswith((*_EARLIER, *_EARLIER_COMMENTS))]
    comment = "# The page docs/reference/peers.md explains these limits."
    return [*kept, "", comment, *(line for line in shipped if line.startswith(names))]
