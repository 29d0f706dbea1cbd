"""A stand-in for `kubectl port-forward`, which would need the kubelet's streaming server.

Like the real command, it chooses one pod at its start, connects on the loopback address of that
pod, and ends when a connection finds the pod gone. Its first argument is the folder of the node.
"""

import argparse
import ctypes
import json
import socket
import sys
import threading
from contextlib import suppress
from pathlib import Path
from selectors import EVENT_READ, DefaultSelector

_CLONE_NEWNET = 0x40000000

parser = argparse.ArgumentParser("kubectl")
parser.add_argument("folder", type=Path)
parser.add_argument("verb", choices=["port-forward"])
parser.add_argument("target")
parser.add_argument("ports", nargs="+")
parser.add_argument("--namespace", "-n", default="default")
parser.add_argument("--address", choices=["127.0.0.1", "localhost"])
parser.add_argument("--context", choices=["test"])
parser.add_argument("--pod-running-timeout")


def choose(options):
    """Return the namespace file of the pod, and its port for each port that can be asked for."""
    kind, _, name = options.target.rpartition("/")
    kind = {"svc": "service", "po": "pod", "": "pod"}.get(kind, kind).removesuffix("s")
    targets = json.loads((options.folder / "targets.json").read_text())
    found = targets.get(f"{options.namespace}/{kind}/{name}")
    if found is None:
        sys.exit(f'Error from server (NotFound): {kind}s "{name}" not found')
    if found["net"] is None:
        sys.exit("error: unable to forward port because pod is not running. Current status=Pending")
    return Path(found["net"]), found["ports"]


def copy(source, target):
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


def forward(client, pod):
    with client, pod:
        for side in (client, pod):
            side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        back = threading.Thread(target=copy, args=(pod, client), daemon=True)
        back.start()
        copy(client, pod)
        back.join()


def main(options):
    net, ports = choose(options)
    listeners = DefaultSelector()
    for pair in options.ports:
        local, _, remote = pair.partition(":") if ":" in pair else (pair, "", pair)
        listener = socket.create_server(("127.0.0.1", int(local or 0)))
        port = int(ports.get(remote, remote))
        listeners.register(listener, EVENT_READ, port)
        sys.stdout.write(f"Forwarding from 127.0.0.1:{listener.getsockname()[1]} -> {port}\n")
    sys.stdout.flush()
    with net.open() as file:  # the listeners stay in the network in which they were created
        assert ctypes.CDLL(None).setns(file.fileno(), _CLONE_NEWNET) == 0
    while True:
        for key, _ in listeners.select():
            client, _ = key.fileobj.accept()
            sys.stdout.write(f"Handling connection for {client.getsockname()[1]}\n")
            sys.stdout.flush()
            try:
                pod = socket.create_connection(("127.0.0.1", key.data))
            except OSError:
                sys.exit("error: lost connection to pod")
            threading.Thread(target=forward, args=(client, pod), daemon=True).start()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        main(parser.parse_intermixed_args())
