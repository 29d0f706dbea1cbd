"""Lowers the connection limit to what the file descriptors of this process allow.

Each client connection can need a second one to the upstream. A process without free descriptors
cannot reach its peers, start a new journal segment or answer a probe. Clients must not be able to
cause that, so some descriptors are reserved.
"""

import dataclasses
import resource

from sidecar.config.sections import Proxy
from sidecar.processes.start_error import StartError
from sidecar.proxy.connection_limit import DENIALS_MAX
from sidecar.telemetry import logs
from sidecar.telemetry.logs import Log

# for the journal, peers, probes, the event loop, and connections that are about to be refused
RESERVED = 128
MACOS_OPEN_MAX = 10_240  # macOS reports no hard limit, but may refuse a soft limit above this
PER_CONNECTION = 2  # to the client and to the upstream
UPSTREAMS = 8  # assumed number of upstreams in the route table, each with its own warm connections


def fit_connections(settings: Proxy, log: Log) -> Proxy:
    """Return the settings with a connection limit that the file descriptors suffice for.

    The soft limit of the process is first raised to its hard limit. The soft limit exists for
    programs that use `select`, which no library here does. If raising it fails, the soft limit
    applies: a sandbox may forbid it, and so does the kernel if the hard limit exceeds fs.nr_open.

    Raises:
        StartError: there are too few descriptors for a single connection.
    """
    descriptors, why = _raise_limit()
    if descriptors == resource.RLIM_INFINITY:
        return settings
    connections_max = max_connections(descriptors, settings.warm_connections, len(settings.authz))
    if connections_max < 1:
        details = "raise it (ulimit -n, LimitNOFILE=) or lower spec.warmConnections"
        raise StartError(f"file descriptors: {descriptors} are too few; {details}")
    limits = settings.limits
    if limits.connections <= connections_max:
        return settings
    log.warning(
        logs.CONNECTIONS_LOWERED,
        limit=limits.connections,
        to=connections_max,
        descriptors=descriptors,
        why=why,
    )
    return dataclasses.replace(
        settings, limits=dataclasses.replace(limits, connections=connections_max)
    )


def _raise_limit() -> tuple[int, str]:
    """Raise the limit of open files; return the limit and a text that says where it comes from."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != hard:
        if hard == resource.RLIM_INFINITY:
            hard = max(soft, MACOS_OPEN_MAX)
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        except (OSError, ValueError) as error:  # Python's ValueError is the kernel's EPERM
            return soft, f"the limit of open files cannot be raised: {error}"
    return hard, "the limit of open files (ulimit -Hn, LimitNOFILE=)"


def max_connections(descriptors: int, warm: int, authz_listeners: int = 0) -> int:
    """Return how many connections fit; 0 or less if the descriptors suffice for none.

    Args:
        descriptors: Number of files that the process may open.
        warm: Number of warm connections per upstream.
        authz_listeners: Number of addresses in `listen.authz`. The limit applies to each of them.
    """
    free = descriptors - RESERVED - DENIALS_MAX * (1 + authz_listeners) - UPSTREAMS * warm
    return free // (PER_CONNECTION + authz_listeners)
