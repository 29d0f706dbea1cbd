"""Reach peers that run in a Kubernetes cluster, through `kubectl port-forward`.

A host such as `epochgate-peer-1.epochgate-system.svc` can be resolved only inside its cluster.
Outside of a pod, commands therefore forward a local port to it until they end. If that fails, they
say why and try the host as it is written.
"""

import atexit
import os
import re
import shutil
import subprocess
import threading
from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.runtime.config.sections import PeerAddress

START_S = 10.0
LATE_S = 1.0  # for the others, once a majority is ready: one silent peer must not delay a halt
_SERVICE = re.compile(r"([a-z0-9][a-z0-9-]*)\.([a-z0-9][a-z0-9-]*)\.svc")
_READY = re.compile(r"Forwarding from 127\.0\.0\.1:(\d+) ")


class _Forward:
    """One running `kubectl port-forward`.

    Attributes:
        port: The local port, once kubectl listens on it.
        problem: What kubectl printed, once it has ended.
    """

    def __init__(self, command: Sequence[str], changed: threading.Condition) -> None:
        self.port: int | None = None
        self.problem: str | None = None
        self._changed = changed
        self._process = subprocess.Popen(  # noqa: S603, without a shell
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
        )
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        # kubectl prints a line for each connection, and would stop if nobody read them.
        assert self._process.stdout is not None
        last = ""
        with self._process.stdout as lines:
            for line in lines:
                last = line if line.strip() else last
                if ready := _READY.match(line):
                    with self._changed:
                        self.port = int(ready[1])
                        self._changed.notify_all()
        with self._changed:
            # Any other program could take the port now, and would be sent the password.
            self.port, self.problem = None, kubectl.error_text(last) or "kubectl has ended"
            self._changed.notify_all()

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._reader.join(LATE_S)


_changed = threading.Condition()
_forwards: dict[tuple[str, ...], _Forward] = {}
_warned: set[str] = set()


def reach(addresses: Sequence[PeerAddress], *, needs_all: bool = False) -> list[PeerAddress]:
    """Return the addresses, with a forwarded port for each peer that is a Service of a cluster.

    Args:
        addresses: The peers.
        needs_all: Whether a majority is of no use, so that slow peers get the full time too.
    """
    is_in_pod = "KUBERNETES_SERVICE_HOST" in os.environ
    services = {one: found for one in addresses if (found := _SERVICE.fullmatch(one.host))}
    if is_in_pod or not services:
        return list(addresses)
    if shutil.which("kubectl") is None:
        _warn("the peers run in a Kubernetes cluster; install kubectl to reach them from here")
        return list(addresses)
    forwards = {one: _start(found[1], found[2], one.port) for one, found in services.items()}
    _wait(list(forwards.values()), START_S if needs_all else LATE_S)
    ports = {one: forward.port for one, forward in forwards.items()}
    for one, forward in forwards.items():
        if ports[one] is None:
            problem = forward.problem or "the cluster did not answer in time"
            _warn(f"kubectl port-forward to {one.host} has failed: {problem}")
    return [replace(one, forwarded_port=ports.get(one)) for one in addresses]


@atexit.register
def close() -> None:
    """End all forwarding. The next call of `reach` starts it again."""
    while _forwards:
        _forwards.popitem()[1].close()
    _warned.clear()


def _start(service: str, namespace: str, port: int) -> _Forward:
    command = tuple(
        kubectl.command_line(
            "kubectl",
            "port-forward",
            f"--namespace={namespace}",
            "--address=127.0.0.1",
            f"service/{service}",
            f":{port}",
        )
    )
    if command in _forwards and _forwards[command].problem is not None:
        _forwards.pop(command).close()
    if command not in _forwards:
        _forwards[command] = _Forward(command, _changed)
    return _forwards[command]


def _wait(forwards: Sequence[_Forward], late_s: float) -> None:
    def is_settled() -> bool:
        return all(one.port or one.problem for one in forwards)

    def has_majority() -> bool:
        return 2 * sum(one.port is not None for one in forwards) > len(forwards)

    with _changed:
        _changed.wait_for(lambda: is_settled() or has_majority(), START_S)
        _changed.wait_for(is_settled, late_s)


def _warn(text: str) -> None:
    if text not in _warned:
        _warned.add(text)
        terminal.print_text(f"warning: {text}", err=True)


def reach_url(url: str) -> str:
    """Return the URL, with a forwarded port if its host is a Service of a Kubernetes cluster."""
    parts = urlsplit(url)
    if parts.scheme != "http" or not (parts.hostname or "").endswith(".svc"):
        return url
    address = PeerAddress(id="authority", host=parts.hostname or "", port=parts.port or 80)
    port = reach([address])[0].forwarded_port
    return url if port is None else parts._replace(netloc=f"127.0.0.1:{port}").geturl()
