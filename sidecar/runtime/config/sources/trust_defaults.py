"""The values that a configuration takes from its trust document if it leaves them out.

Signatures are not checked here. Before a process starts, it verifies the document and compares
these values with the signed limits, like values that the file states (`check.against_trust`).
"""

from pathlib import Path

from sidecar.core.objects import trust
from sidecar.core.reason import ProtocolError
from sidecar.runtime.host import file_kind, saved_text
from sidecar.runtime.host.file_kind import FileKind

ORIGIN = "trust document"

# For commands that need other settings on a machine without the document. No lease is possible
# with these values, and `check.against_trust` refuses them.
UNKNOWN = {"sync.quorum": 0, "sync.ttl": 0, "sync.skew": 0, "sync.drift": 0, "beat.ttl": 0}


def read(path: Path) -> dict[str, int]:
    """Return the least restrictive values that a trust document permits, by their key.

    Raises:
        ValueError: The file cannot be read or is not a trust document.
    """
    try:
        unverified = trust.parse_unverified(saved_text.read_signed(path))
    except OSError as error:
        raise ValueError(f"{path}: cannot be read: {error.strerror}") from None
    except ProtocolError as error:
        why = file_kind.mismatch(path, FileKind.TRUST) or f"is not a trust document: {error.detail}"
        raise ValueError(f"{path}: {why}") from None
    quorum, limits = unverified.quorum, unverified.limits
    return {
        "sync.quorum": max(quorum.r, quorum.n // 2 + 1),
        "sync.ttl": limits.ttl_max_ms,
        "sync.skew": limits.skew_max_ms,
        "sync.drift": limits.drift_ppm,
        "beat.ttl": limits.ttl_max_ms,
    }
