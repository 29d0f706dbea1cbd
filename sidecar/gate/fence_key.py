"""Creates the key of the upstream fence at each start, and gives it to the service in a file."""

from pathlib import Path

from sidecar.gate.proxy.fence_signer import KEY_BYTES, FenceSigner
from sidecar.runtime.host import atomic_file
from sidecar.runtime.host.randomness import fresh_bytes
from sidecar.runtime.process.start_error import StartError, system_message

KEY_MODE = 0o640  # the service can read it through its group


def fence_signer(key: bytes | None) -> FenceSigner | None:
    """Return the signer of forwarded requests, or None without a key."""
    return None if key is None else FenceSigner(key)


def fence_key(path: Path | None) -> bytes | None:
    """Create a key and write it to its file; return None if no fence is configured.

    Args:
        path: `spec.fence.keyFile`.

    Raises:
        StartError: the file cannot be written.
    """
    key = make_key(path)
    write_key(path, key)
    return key


def make_key(path: Path | None) -> bytes | None:
    """Return a new key, or None if no fence is configured."""
    return None if path is None else fresh_bytes(KEY_BYTES)


def write_key(path: Path | None, key: bytes | None) -> None:
    """Write the key to the file that the service reads. Call it only after all ports are open.

    If this process cannot start because another one uses its ports, the service must keep the key
    of that process. Otherwise it would refuse all requests that the running process signs. After
    the file is replaced, the service refuses requests that the previous process signed. That is
    safe, because no client waits for their responses any more.

    Args:
        path: `spec.fence.keyFile`.
        key: The result of `make_key`.

    Raises:
        StartError: the file cannot be written.
    """
    if path is None or key is None:
        return
    try:
        atomic_file.replace(path, key.hex().encode() + b"\n", KEY_MODE)
    except OSError as error:
        details = (
            f"{system_message(error)}; mount a folder that sidecar and service share, or change"
        )
        raise StartError(f"fence key: {path}: {details} spec.fence.keyFile") from None
