"""A proxy with a planted fault before a gate: python -m tests.campaigns.latency.relay PORT FAULT"""

import contextlib
import socket
import sys
import threading
import time


def requests(client, gate, fault):
    while data := client.recv(65536):
        if fault == "delay" and data.startswith(b"POST "):
            time.sleep(0.001)
        gate.sendall(data)


def responses(client, gate, fault):
    held, events = b"", 0
    while data := gate.recv(65536):
        held, events = held + data, events + data.count(b"data:")
        if held.endswith(b"0\r\n\r\n"):
            events = 0
        elif fault == "hold" and events and events % 2 == 0:
            continue
        client.sendall(held)
        held = b""


def relay(direction, *arguments):
    with contextlib.suppress(OSError):
        direction(*arguments)


if __name__ == "__main__":
    listener = socket.create_server(("127.0.0.1", 0))
    sys.stdout.write(f"{listener.getsockname()[1]}\n")
    sys.stdout.flush()
    while True:
        ends = listener.accept()[0], socket.create_connection(("127.0.0.1", int(sys.argv[1])))
        for end in ends:
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for direction in (requests, responses):
            threading.Thread(target=relay, args=(direction, *ends, sys.argv[2])).start()
