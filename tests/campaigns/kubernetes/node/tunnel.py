"""Lets the API server reach Services on the node, with HTTP CONNECT over a Unix socket."""

import socket
from contextlib import suppress

from tests.campaigns.kubernetes.node.port_forward import copy


class Tunnel:
    def __init__(self, node):
        self._node, self._path = node, node.cluster.tunnel
        self._listener = socket.create_server(str(self._path), family=socket.AF_UNIX)
        self._clients = []
        node.thread(self._accept)

    def _accept(self):
        with self._listener, suppress(OSError):
            while True:
                self._clients.append(self._listener.accept()[0])
                self._node.thread(self._serve, self._clients[-1])

    def _serve(self, client):
        with client, suppress(OSError, IndexError):
            host, _, port = client.recv(4096).split()[1].decode().rpartition(":")
            with self._node.network.connect(host, int(port)).sock as service:
                service.settimeout(None)
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                back = self._node.thread(copy, service, client)
                copy(client, service)
                with suppress(OSError):
                    service.shutdown(socket.SHUT_RDWR)
                back.join()

    def close(self):
        self._path.unlink()
        for one in (self._listener, *self._clients):
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
