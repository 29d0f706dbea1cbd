"""Let a sidecar in a pod log in to the peers with the account of its service.

All pods of the Helm chart have the same configuration file, which names the shared account. The
variable below names the file into which Kubernetes puts the password of the pod's service. If this
file exists when the sidecar starts, its account replaces the one in the configuration. So services
change their account one by one, and the digest of the configuration stays the same.
"""

import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from sidecar import saved_text
from sidecar.config.sections import PeerAddress
from sidecar.core.objects import trust
from sidecar.core.reason import ProtocolError

VARIABLE = "EPOCHGATE_POD_PASSWORD_FILE"


def apply(
    peer: PeerAddress, settings: Mapping[str, Any], environment: Mapping[str, str], *, files: bool
) -> PeerAddress:
    """Return the peer with the account of the service, if the pod has its password.

    Args:
        peer: The peer as the configuration describes it.
        settings: The values that were read so far, by the path of their key.
        environment: The environment variables.
        files: Whether it is an error if the pod has no password at all.

    Raises:
        ValueError: The peer needs a password, and the pod has none.
    """
    file, service = environment.get(VARIABLE), settings.get("service")
    if not file or service is None:
        return peer
    if _exists(file):
        # Without a domain, the sidecar does not start, and says what is wrong with the document.
        domain = _domain(settings.get("trust.file"))
        return replace(peer, username=f"{domain}/{service}", password_file=Path(file))
    if files and peer.password_file is not None and not _exists(peer.password_file):
        namespace = environment.get("POD_NAMESPACE", "NAMESPACE")
        raise ValueError(
            f"the service {service} has no password for the peers in this namespace; run "
            f"`epochgate cluster credentials {namespace} --service {service}`"
        )
    return peer


def _exists(file: str | Path) -> bool:
    return os.path.exists(file)  # noqa: PTH110, Path.exists raises an error without permission


def _domain(trust_file: Path | None) -> str:
    try:
        raw = b"" if trust_file is None else saved_text.read_signed(trust_file)
        return trust.parse_unverified(raw).domain
    except (OSError, ProtocolError):
        return ""
