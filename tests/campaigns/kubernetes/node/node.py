"""A real cluster of one node, with the kubelet, containerd and kube-proxy. node.sh starts it.

It has namespaces and cgroups of its own and no route to the outside. Commands run inside of it,
where they can write only below the folder of the node. Its network plugin ignores NetworkPolicies.
"""

import ctypes
import http.client
import os
import socket
import subprocess
import threading
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from tests.campaigns.kubernetes.api import Api
from tests.campaigns.kubernetes.control_plane import ControlPlane
from tests.campaigns.kubernetes.node.images import Images
from tests.campaigns.kubernetes.node.pod import Pod
from tests.support import programs
from tests.support.paths import ROOT
from tests.support.waiting import wait_until

_SCRIPT = Path(__file__).with_name("node.sh")
_PROGRAMS = (
    "etcd", "kubectl", "helm", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy",
    "openssl", "ip", "nft", "pgrep", "unshare", "nsenter", "curl", "redis-server", "redis-cli",
)  # fmt: skip
_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _obstacle(folder):
    """Return why this machine cannot run a node, if it cannot."""
    if os.geteuid() != 0:
        return "the tests do not run as root"
    if not os.access("/sys/fs/cgroup/memory/tasks", os.W_OK):
        return "the machine has no writable cgroup v1"
    for name in ("lower", "upper", "work"):
        (folder / "trial" / name).mkdir(parents=True)
    trial = (
        "ip link add pods type bridge && nft add table ip trial && "
        "mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay lower"
    )
    done = subprocess.run(
        ["unshare", "--mount", "--net", "--pid", "--cgroup", "--fork", "sh", "-c", trial],
        cwd=folder / "trial", env={"PATH": programs.search_path()}, capture_output=True, text=True,
        check=False,
    )  # fmt: skip
    if done.returncode != 0:
        return f"namespaces, bridges, nftables or overlayfs do not work: {done.stderr.strip()}"
    return None


def _enter(namespace):
    if _libc.setns(namespace.fileno(), _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class Network:
    """Opens connections from the node, which reaches all pods and Services."""

    def __init__(self, process):
        self._path = Path(f"/proc/{process}/ns/net")

    def open(self, address, timeout=30, _source=None):
        with Path("/proc/thread-self/ns/net").open("rb") as own, self._path.open("rb") as other:
            _enter(other)
            try:
                return socket.create_connection(address, timeout)
            finally:
                _enter(own)

    def route(self, connection):
        """Return an HTTP connection that connects from the node, also when it connects again."""
        connection._create_connection = self.open
        return connection

    def connect(self, host, port, timeout=60):
        connection = self.route(http.client.HTTPConnection(host, port, timeout=timeout))
        connection.connect()
        return connection


class _Api(Api):
    def __init__(self, network, state):
        token = (state / "tokens.csv").read_text().partition(",")[0]
        super().__init__(6443, state / "cert.pem", token)
        self._network = network

    def _connect(self, timeout=60):
        return self._network.route(super()._connect(timeout))


class Node(ControlPlane):
    """Use it in a `with` statement. Where the machine cannot run it, the test is skipped."""

    def __init__(self, folder):
        super().__init__(folder)
        self.state, self.logs = self.folder / "state", self.folder / "logs"
        self.kubeconfig = self.state / "kubeconfig"
        self._pods, self._ending, self._stack = {}, threading.Event(), ExitStack()

    def _start(self):
        for name in _PROGRAMS:
            programs.require(name)
        if obstacle := _obstacle(self.folder):
            pytest.skip(f"cannot run a node of Kubernetes here, because {obstacle}")
        programs.require("containerd", programs.node_tools() / "usr/bin")
        self.logs.mkdir()
        with (self.folder / "node.log").open("w") as log:
            script = subprocess.Popen(
                [_SCRIPT, "serve"], env=self.environment, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=log, text=True, start_new_session=True,
            )  # fmt: skip
        self._stack.enter_context(script)  # closes its input, and waits until the cluster is gone
        self._images = Images(self.folder / "images")
        archive = self._images.others()
        assert script.stdout.readline() == "ready\n", (self.folder / "node.log").read_text()
        self._import(archive)
        self.network = Network(int((self.state / "pid").read_text()))
        self.api = _Api(self.network, self.state)
        self._stack.callback(self.api.close)
        watch = self.api.watch("Pod")
        self._beside(self._follow_pods, watch, end=watch.end)
        self._beside(self._keep_logs, end=self._ending.set)

    def __exit__(self, *_):
        self._stack.close()
        for archive in self.folder.glob("images/*.tar"):
            archive.unlink()

    def _beside(self, work, *arguments, end):
        thread = threading.Thread(target=work, args=arguments, daemon=True)
        thread.start()
        self._stack.callback(thread.join)
        self._stack.callback(end)

    def _follow_pods(self, watch):
        for change, found in watch:
            pod = self._pods.setdefault(found["metadata"]["uid"], Pod(self, found))
            pod.update(found, gone=change == "DELETED")

    def _keep_logs(self):
        """The kubelet deletes the logs of a pod with the pod, so give each a second name."""
        while not self._ending.wait(0.25):
            with suppress(FileNotFoundError):
                for file in self.state.glob("log/pods/*/*/*.log"):
                    with suppress(FileExistsError):
                        (self.logs / ".".join(file.parts[-3:])).hardlink_to(file)

    @property
    def environment(self):
        own = {"NODE_DIR": self.folder, "NODE_TOOLS": programs.node_tools(), "HOME": self.folder}
        # A proxy of the machine cannot be reached from the node.
        inherited = {k: v for k, v in super().environment.items() if "proxy" not in k.lower()}
        return inherited | {name: str(path) for name, path in own.items()}

    def command(self, *command):
        """Return the command line that runs a program on the node. It needs `environment`."""
        return [str(part) for part in (_SCRIPT, "run", *command)]

    def run(self, *command, cwd=None, **options):
        return super().run(*self.command(*command), cwd=cwd or self.folder, **options)

    def containerd(self, *arguments):
        return self.run("ctr", "--namespace=k8s.io", *arguments)

    def _import(self, archive):
        self.containerd("images", "import", archive)

    def add_image(self, name, source=ROOT):
        """Give the node the image of Epochgate, as if it had pulled it from a registry."""
        self._import(self._images.epochgate(name, source))

    def until(self, look, what, seconds=180):
        return wait_until(look, what, seconds)

    def pods(self, namespace=None, labels=None, *, gone=False):
        """Return pods in the order of their names. With `gone`, deleted ones are included."""
        found = [
            pod
            for pod in list(self._pods.values())
            if namespace in {None, pod.namespace}
            and (labels or {}).items() <= pod.found["metadata"].get("labels", {}).items()
            and (gone or not pod.gone)
        ]
        return sorted(found, key=lambda pod: pod.name)

    def describe(self):
        """Return the state of all pods, and the events and last lines of those that are unready."""
        lines = [self.kubectl("get", "pods", "--all-namespaces", check=False).stdout]
        for pod in self.pods():
            if not pod.ready:
                lines += [f"--- {pod}", *pod.events]
                lines += [f"{one.name}: {one.log[-1000:]}" for one in pod.containers if one.log]
        return "\n".join([*lines, f"The logs of all containers are in {self.logs}."])
