"""The listening sockets that a sidecar opens for its workers."""

import socket
from contextlib import suppress

from sidecar.gate.fence_key import fence_key
from sidecar.gate.servers import AUTHZ_HTTP, INBOUND
from sidecar.gate.shutdown import port_error
from sidecar.runtime.config.sections import Address, Proxy, SidecarConfig, UnixAddress
from sidecar.runtime.process.sockets import open_sockets


class SharedPorts:
    """The listening sockets, and the fence key that the service knows.

    Two sidecars must not share them. The key is created only after the sockets are open. If workers
    outlive their control plane, they keep the ports until their leases expire, and the service must
    keep their key during that time.
    """

    def __init__(self, config: SidecarConfig) -> None:
        self._config = config
        self._settings = {INBOUND: config.proxy, AUTHZ_HTTP: Proxy(config.proxy.authz_http)}
        self._sockets = dict[str, list[socket.socket]]()
        self.addresses: dict[str, Address | UnixAddress] = {}  # those in use, by key
        self.fence_key: bytes | None = None

    def descriptors(self, key: str) -> tuple[int, ...]:
        """Return the descriptors of the sockets for a key below `spec.listen`."""
        return tuple(sock.fileno() for sock in self._sockets.get(key, ()))

    def open(self) -> None:
        """Listen, then create the key.

        Raises:
            StartError: a port is taken, or the key cannot be written.
        """
        for key, settings in self._settings.items():
            where = settings.inbound
            if where is None:
                continue
            try:
                socks = self._sockets[key] = open_sockets(settings)
            except OSError as error:
                raise port_error(key, where, error) from None
            is_unix = isinstance(where, UnixAddress)
            self.addresses[key] = where if is_unix else Address(*socks[0].getsockname()[:2])
        self.fence_key = fence_key(self._config.fence_key_file)

    def close(self, *keys: str) -> None:
        """Close the sockets for these keys, or all, and delete the files of Unix sockets.

        Another call does nothing, because the next sidecar may have created the same files.
        """
        for key in keys or tuple(self._sockets):
            where = self.addresses.pop(key, None)
            if isinstance(where, UnixAddress):
                with suppress(OSError):
                    where.path.unlink()
            for sock in self._sockets.pop(key, ()):
                sock.close()
