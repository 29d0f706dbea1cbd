"""A node for tests. It stands in for scheduler, kubelet, kube-proxy, DNS and network plugin.

It takes pods from the real API server and runs their containers as processes, each with its own
mount and PID namespace, user and capabilities, in a network namespace for each pod. It has no
cgroups, no seccomp and no IPv6 between pods. It ignores affinities, and it does not update the
volumes of a running pod. It needs root, and it changes nothing outside of its namespaces.
"""

import compileall
import json
import os
import queue
import shlex
import subprocess
import sys
import threading
import time
import traceback
from pathlib import Path

import pytest

from tests.campaigns.kubernetes.api import until
from tests.campaigns.kubernetes.node import images, routing
from tests.campaigns.kubernetes.node.network import Network
from tests.campaigns.kubernetes.node.pod import Pod
from tests.campaigns.kubernetes.node.tunnel import Tunnel
from tests.support import programs
from tests.system.integration.namespaces import NotPermittedError

# kube-proxy writes its rules at most once a second (`minSyncPeriod`).
ENDPOINT_DELAY_SECONDS = 1.0
_KINDS = ("Namespace", "Service", "EndpointSlice", "NetworkPolicy", "Pod")


def _new_network():
    """Return the network of a node, or skip the test if this machine does not permit one."""
    try:
        if os.geteuid() != 0:
            raise NotPermittedError("this user is not root")  # noqa: TRY301
        unshare = [programs.require("unshare"), "--mount", "--pid", "--fork", "--mount-proc"]
        subprocess.run([*unshare, "true"], check=True, capture_output=True)
        return Network()
    except (NotPermittedError, OSError, subprocess.CalledProcessError) as error:
        return pytest.skip(f"the node needs root, namespaces, veth and nftables: {error}")


class Node:
    """Runs the pods of the namespaces that `namespaces` names. Use it in a `with` statement."""

    NAME = "node-1"

    def __init__(self, cluster, folder, namespaces):
        self.cluster, self.api, self.folder = cluster, cluster.api, folder
        self.namespaces = set(namespaces)
        self.network = _new_network()
        self.services = {}  # as the kernel has them now
        self.errors = []  # of the node itself
        self._pods, self._objects = {}, {kind: {} for kind in _KINDS}
        self._lock = threading.RLock()
        self._late, self._closing = queue.SimpleQueue(), threading.Event()
        self._threads, self._watches = [], []

    def __enter__(self):
        # Containers cannot write bytecode, and would compile each module at each start.
        compileall.compile_dir(images.ROOT / "sidecar", quiet=1)
        self._write_kubectl()
        labels = {"kubernetes.io/hostname": self.NAME, "kubernetes.io/os": "linux"}
        self.api.apply({"kind": "Node", "metadata": {"name": self.NAME, "labels": labels}})
        for kind in _KINDS:
            self._watches.append(self.api.watch(kind))
            self.thread(self._follow, kind, self._watches[-1])
        self.thread(self._follow_late)
        self._tunnel = Tunnel(self)
        return self

    def __exit__(self, *_):
        with self._lock:
            self._closing.set()
        self._late.put(None)
        self._tunnel.close()
        for watch in self._watches:
            watch.end()
        for pod in self.pods():
            pod.end(0)
            for container in pod.containers:
                container.kill()
        while self._threads:
            self._threads.pop().join()
        self.network.close()
        self.api.delete("Node", self.NAME)
        self.cluster.first_in_path.remove(self.folder / "bin")
        assert not self.errors, "\n".join(self.errors)

    def thread(self, function, *arguments):
        def run():
            try:
                function(*arguments)
            except BaseException:  # noqa: BLE001, the test reports it
                self.errors.append(traceback.format_exc())

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        self._threads.append(thread)
        return thread

    def pods(self, namespace=None, labels=None, *, gone=False):
        """Return the pods that run or are ending. With `gone`, also those that have ended."""
        return [
            pod
            for pod in list(self._pods.values())
            if namespace in {None, pod.namespace}
            and (labels or {}).items() <= pod.labels.items()
            and (gone or not pod.gone.is_set())
        ]

    def until(self, look, what, seconds=90):
        """Wait like `api.until`, but fail at once if the node itself has failed."""

        def checked():
            assert not self.errors, self.errors[0]
            return look()

        return until(checked, what, seconds)

    def describe(self):
        """Return events and logs of the pods that run, or have ended in the last half minute."""
        recent = [pod for pod in self.pods(gone=True) if pod.last_event > time.monotonic() - 30]
        return "\n".join(pod.describe() for pod in dict.fromkeys(self.pods() + recent))

    def _follow(self, kind, watch):
        for event, item in watch:
            if kind == "EndpointSlice":
                self._late.put((time.monotonic() + ENDPOINT_DELAY_SECONDS, event, item))
            else:
                self._apply(kind, event, item)
        assert self._closing.is_set(), f"the watch of {kind} has ended"

    def _follow_late(self):
        for due, event, item in iter(self._late.get, None):
            self._closing.wait(max(0, due - time.monotonic()))
            self._apply("EndpointSlice", event, item)

    def _apply(self, kind, event, item):
        about = item["metadata"]
        if kind != "Namespace" and about["namespace"] not in self.namespaces:
            return
        with self._lock:
            if self._closing.is_set():
                return
            self._objects[kind][about["uid"]] = item
            if event == "DELETED":
                del self._objects[kind][about["uid"]]
            pod, ending = self._pods.get(about["uid"]), "deletionTimestamp" in about
            if pod and (ending or event == "DELETED"):
                pod.end(about.get("deletionGracePeriodSeconds", 0))
            elif kind == "Pod" and not (pod or ending or event == "DELETED"):
                pod = self._pods[about["uid"]] = Pod(self, item)
                self._synchronize()
                self.thread(pod.run)
            self._synchronize()

    def _synchronize(self):
        namespaces, services, slices, policies, _ = (self._objects[k].values() for k in _KINDS)
        labels = {one["metadata"]["name"]: one["metadata"]["labels"] for one in namespaces}
        table = routing.services_table(services, slices)
        self.network.program(table, routing.filters(policies, self.pods(), labels))
        self.services = table
        for pod in self.pods():
            _replace(pod.folder / "etc" / "hosts", routing.hosts_file(pod, services, slices))
        _replace(self.folder / "targets.json", json.dumps(self._forward_targets(services)))

    def _forward_targets(self, services):
        """Return what `kubectl port-forward` can name, for port_forward.py."""

        def target(pods, ports):
            running = [pod for pod in pods if pod.mains[0].started and not pod.ending.is_set()]
            if not running:
                return {"net": None}
            pod = max(running, key=lambda one: one.ready)
            declared = [port for one in pod.containers for port in one.spec.get("ports", ())]
            named = {port["name"]: port["containerPort"] for port in declared if "name" in port}
            for port in ports:
                number = named.get(port["targetPort"], port["targetPort"])
                named |= {port.get("name", ""): number, port["port"]: number}
            return {"net": str(pod.folder / "net"), "ports": named}

        targets = {f"{pod.namespace}/pod/{pod.name}": target([pod], ()) for pod in self.pods()}
        for service in services:
            about, spec = service["metadata"], service["spec"]
            pods = self.pods(about["namespace"], spec["selector"]) if "selector" in spec else []
            name = f"{about['namespace']}/service/{about['name']}"
            targets[name] = target(pods, spec.get("ports", ()))
        return targets

    def _write_kubectl(self):
        """Put a kubectl on the PATH of the cluster that leaves only port-forward to a stand-in."""
        stand_in = [sys.executable, "-I", "-S", Path(__file__).with_name("port_forward.py")]
        script = self.folder / "bin" / "kubectl"
        script.parent.mkdir(parents=True)
        script.write_text(
            "#!/bin/sh\n"
            'case " $* " in *" port-forward "*)\n'
            f'  exec {shlex.join(map(str, [*stand_in, self.folder]))} "$@" ;;\n'
            "esac\n"
            f'exec {shlex.quote(programs.require("kubectl"))} "$@"\n'
        )
        script.chmod(0o755)
        self.cluster.first_in_path.append(script.parent)


def _replace(path, text):
    if not path.exists() or path.read_text() != text:
        path.with_suffix(".new").write_text(text)
        path.with_suffix(".new").replace(path)
