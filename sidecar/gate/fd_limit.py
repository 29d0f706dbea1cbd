"""Lowers the connection limit to what the file descriptors of this process allow.

Each client connection can need a second one to the upstream, and a file for a body that waits for
its decision. A process without free descriptors cannot reach its peers, start a new journal segment
or answer a probe. Neither clients nor probes must be able to cause that, so some descriptors are
reserved, and the status port gets only a share of them.
"""

import dataclasses
import resource

from sidecar.gate.proxy.connection_limit import DENIALS_MAX
from sidecar.runtime.config.sections import Proxy
from sidecar.runtime.process.start_error import StartError
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.logs import Log

# For the journal, peers, sinks and the event loop, `STATUS_MIN` connections to the status port, and
# the upstream connections without a client, which `gate/proxy/upstream/pool.py` limits to 24.
RESERVED = 128
STATUS_MIN, STATUS_MAX = 32, 256  # connections to the status port
STATUS_SHARE = 16  # between these limits, it gets one of this many descriptors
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
    connections_max = max_connections(
        descriptors - len(settings.pod_addresses) * len(settings.pod_ports),  # listening sockets
        settings.warm_connections,
        len(settings.authz),
        has_body_files=settings.body_dir is not None and settings.limits.body_files_bytes > 0,
        has_upstream_tls=settings.upstream_tls is not None,
    )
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


def fit_status_connections() -> int:
    """Return how many connections the status port of this process may keep open."""
    descriptors, _ = _raise_limit()
    return STATUS_MAX if descriptors == resource.RLIM_INFINITY else _status_share(descriptors)


def _status_share(descriptors: int) -> int:
    return min(max(descriptors // STATUS_SHARE, STATUS_MIN), STATUS_MAX)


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


def max_connections(
    descriptors: int,
    warm: int,
    authz_listeners: int = 0,
    *,
    has_body_files: bool = False,
    has_upstream_tls: bool = False,
) -> int:
    """Return how many connections fit; 0 or less if the descriptors suffice for none.

    Args:
        descriptors: Number of files that the process may open.
        warm: Number of warm connections per upstream.
        authz_listeners: Number of addresses in `listen.authz`. The limit applies to each of them.
        has_body_files: Whether the body of a request can wait in a file.
        has_upstream_tls: Whether upstreams use TLS, which takes one more while a write has to wait.
    """
    free = descriptors - RESERVED - DENIALS_MAX * (1 + authz_listeners) - UPSTREAMS * warm
    free -= _status_share(descriptors) - STATUS_MIN
    return free // (PER_CONNECTION + has_body_files + has_upstream_tls + authz_listeners)
