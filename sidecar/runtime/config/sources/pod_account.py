"""Let a sidecar in a pod log in to the peers with the account of its service.

All pods of the Helm chart have the same configuration file, which names the shared account. The
variable below names the file into which Kubernetes puts the password of the pod's service. If this
file exists when the sidecar starts, its account replaces the one in the configuration. So services
change their account one by one, and the digest of the configuration stays the same.

In the same way, the file `token` beside the password replaces the shared token of the log store.
"""

import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from sidecar.core.objects import trust
from sidecar.core.reason import ProtocolError
from sidecar.runtime.config.problem import Problem
from sidecar.runtime.config.sections import PeerAddress, Sink
from sidecar.runtime.host import saved_text

VARIABLE = "EPOCHGATE_POD_PASSWORD_FILE"
_COMMAND = "epochgate cluster credentials"
_OWN_FILE, _SHARED_FILE = "token", "log-store"


def apply(
    server: PeerAddress | Sink,
    settings: Mapping[str, Any],
    environment: Mapping[str, str],
    *,
    files: bool,
) -> PeerAddress | Sink:
    """Return a peer or sink with the password or token of the service, if the pod has it.

    Args:
        server: The peer or sink as the configuration describes it.
        settings: The values that were read so far, by the path of their key.
        environment: The environment variables.
        files: Whether it is an error if the pod has no password or token at all.

    Raises:
        ValueError: The server needs a password or token, and the pod has none.
    """
    file, service = environment.get(VARIABLE), settings.get("service")
    if not file or service is None:
        return server
    if isinstance(server, Sink):
        return _with_token(server, Path(file).parent, service, environment, files=files)
    if _exists(file):
        # Without a domain, the sidecar does not start, and says what is wrong with the document.
        domain = _domain(settings.get("trust.file"))
        return replace(server, username=f"{domain}/{service}", password_file=Path(file))
    if files and server.password_file is not None and not _exists(server.password_file):
        raise _missing("password for the peers", service, environment)
    return server


def _with_token(
    sink: Sink, folder: Path, service: str, environment: Mapping[str, str], *, files: bool
) -> Sink:
    own, shared = folder / _OWN_FILE, sink.token_file
    if sink.kind != "log-store" or shared is None or shared.name != _SHARED_FILE:
        return sink  # it is not the store of the chart
    if _exists(own):
        return replace(sink, token_file=own)
    if files and not _exists(shared):
        raise _missing("token for the log store", service, environment)
    return sink


def is_missing(problem: Problem) -> bool:
    """Return whether the problem is that the pod has no password or token yet."""
    return _COMMAND in problem.message


def _missing(what: str, service: str, environment: Mapping[str, str]) -> ValueError:
    namespace = environment.get("POD_NAMESPACE", "NAMESPACE")
    return ValueError(
        f"the service {service} has no {what} in this namespace; run "
        f"`{_COMMAND} {namespace} --service {service}`"
    )


def _exists(file: str | Path) -> bool:
    return os.path.exists(file)  # noqa: PTH110, Path.exists raises an error without permission


def _domain(trust_file: Path | None) -> str:
    try:
        raw = b"" if trust_file is None else saved_text.read_signed(trust_file)
        return trust.parse_unverified(raw).domain
    except (OSError, ProtocolError):
        return ""
