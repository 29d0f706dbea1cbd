"""Two connected network namespaces: the pod of a gate, and everything outside of it.

The machine's own network stays untouched. The namespaces have no names, so that they disappear with
their descriptors and processes. Needs CAP_SYS_ADMIN and CAP_NET_ADMIN.
"""

import ctypes
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

_CLONE_NEWNET = 0x40000000
_OURS = "/proc/thread-self/ns/net"

GATE_V4, GATE_V6 = "10.117.0.1", "fd00:117::1"
OUTSIDE_V4, OUTSIDE_V6 = "10.117.0.2", "fd00:117::2"


# What the rules are made of; a kernel may lack a part of it.
_KERNEL = (
    "add table inet probe; add chain inet probe a { type nat hook prerouting priority dstnat; }; "
    "add rule inet probe a fib daddr type local tcp dport 1 redirect to :2",
    "add chain inet probe b { type filter hook output priority filter; }; "
    "add rule inet probe b meta skuid != 1 tcp dport 1 counter reject with tcp reset",
    "delete table inet probe",
)


class NotPermittedError(Exception):
    """The machine does not permit this; the message says what is missing."""


class Namespace:
    """A network namespace whose loopback interface is up."""

    def __init__(self) -> None:
        self._libc = ctypes.CDLL(None, use_errno=True)
        self.home = os.open(_OURS, os.O_RDONLY)
        if self._libc.unshare(_CLONE_NEWNET):
            os.close(self.home)
            raise NotPermittedError(f"unshare: {os.strerror(ctypes.get_errno())}")
        self.fd = os.open(_OURS, os.O_RDONLY)
        self.leave()

    def enter(self) -> None:
        """Create this thread's new sockets and processes in the namespace from now on."""
        assert self._libc.setns(self.fd, _CLONE_NEWNET) == 0

    def leave(self) -> None:
        """Return to the namespace of the tests."""
        assert self._libc.setns(self.home, _CLONE_NEWNET) == 0

    @contextmanager
    def inside(self) -> Iterator[None]:
        """Enter the namespace during the block."""
        before = os.open(_OURS, os.O_RDONLY)
        self.enter()
        try:
            yield
        finally:
            assert self._libc.setns(before, _CLONE_NEWNET) == 0
            os.close(before)

    def run(self, *command: str, passed: tuple[int, ...] = ()) -> None:
        """Run a command in the namespace."""
        with self.inside():
            done = subprocess.run(
                command, check=False, capture_output=True, text=True, pass_fds=passed
            )
        if done.returncode:
            raise NotPermittedError(f"{' '.join(command)}: {done.stderr.strip()}")

    def socket(self, family: int = socket.AF_INET) -> socket.socket:
        """Return a TCP socket that was created in the namespace, and therefore stays there."""
        with self.inside():
            sock = socket.socket(family, socket.SOCK_STREAM)
        sock.settimeout(0)
        return sock

    def close(self) -> None:
        os.close(self.fd)
        os.close(self.home)


class Net:
    """The namespaces `gate` (the pod) and `outside`."""

    def __init__(self) -> None:
        for tool in ("nft", "ip"):
            if shutil.which(tool) is None:
                raise NotPermittedError(f"{tool} is not installed")
        self.gate = Namespace()
        self.outside = Namespace()
        path = f"/proc/self/fd/{self.outside.fd}"
        self.gate.run("ip", "link", "add", "eg0", "type", "veth", "peer", "name", "eg1")
        self.gate.run("ip", "link", "set", "eg1", "netns", path, passed=(self.outside.fd,))
        for side, link, v4, v6 in (
            (self.gate, "eg0", GATE_V4, GATE_V6),
            (self.outside, "eg1", OUTSIDE_V4, OUTSIDE_V6),
        ):
            side.run("ip", "link", "set", "lo", "up")
            side.run("ip", "address", "add", f"{v4}/24", "dev", link)
            side.run("ip", "address", "add", f"{v6}/64", "dev", link, "nodad")
            side.run("ip", "link", "set", link, "up")
        for command in _KERNEL:
            self.gate.run("nft", command)

    def close(self) -> None:
        self.gate.close()
        self.outside.close()
