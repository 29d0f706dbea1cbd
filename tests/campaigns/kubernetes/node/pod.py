"""One pod on the node: it starts and ends its containers in the kubelet's order."""

import threading
import time
from contextlib import suppress
from datetime import UTC, datetime

from tests.campaigns.kubernetes.api import ApiError
from tests.campaigns.kubernetes.node import volumes
from tests.campaigns.kubernetes.node.container import Container, now


class Pod:
    """`pod["name"]` is a Container. `events` says what the node did, in order."""

    def __init__(self, node, item):
        self.node, self.api, self.item, self.spec = node, node.api, item, item["spec"]
        self.name, self.namespace = item["metadata"]["name"], item["metadata"]["namespace"]
        self.uid, self.labels = item["metadata"]["uid"], item["metadata"].get("labels", {})
        self.folder = node.folder / "pods" / f"{self.namespace}_{self.name}_{self.uid[:8]}"
        (self.folder / "etc").mkdir(parents=True)
        self.inits = [Container(self, c, init=True) for c in self.spec.get("initContainers", ())]
        self.mains = [Container(self, c, init=False) for c in self.spec["containers"]]
        self.containers = self.inits + self.mains
        self.lock = threading.Lock()  # no container starts after `ending` is set
        self.ending, self.gone = threading.Event(), threading.Event()
        self._changed = threading.Event()
        self.events, self.volumes, self.last_event = [], {}, 0
        self.first_ready_at = self.ending_at = None
        self._grace_seconds, self._initialized, self._reported = 0, False, {}
        self.address, self.network = node.network.attach(self.folder / "net")
        self.spec["nodeName"] = node.NAME
        item["status"] |= {
            "podIP": self.address, "podIPs": [{"ip": self.address}],
            "hostIP": node.network.ADDRESS, "hostIPs": [{"ip": node.network.ADDRESS}],
        }  # fmt: skip

    def __getitem__(self, name):
        return next(container for container in self.containers if container.name == name)

    @property
    def ready(self):
        return all(container.ready for container in self.containers)

    def note(self, event):
        self.events.append(event)
        self.last_event = time.monotonic()
        with (self.folder / "events").open("a") as file:
            file.write(f"{datetime.now(UTC):%T.%f} {event}\n")

    def changed(self):
        if self.first_ready_at is None and self.ready:
            self.first_ready_at = time.monotonic()
        self._changed.set()

    def end(self, grace_seconds):
        with self.lock:
            if not self.ending.is_set():
                self._grace_seconds, self.ending_at = grace_seconds, time.monotonic()
                self.ending.set()
        self.changed()

    def when_present(self, make, *arguments):
        """Return `make(...)` as soon as nothing is missing for it, or None if the pod ends."""
        while not self.ending.is_set():
            try:
                return make(*arguments)
            except volumes.MissingError as error:
                if f"waiting: {error}" not in self.events:
                    self.note(f"waiting: {error}")
                self.ending.wait(0.2)
        return None

    def run(self):
        binding = {"metadata": {"name": self.name}, "target": {"name": self.node.NAME}}
        try:
            path = self.api.path("Pod", self.name, self.namespace, "binding")
            self.api.request("POST", path, binding)
        except ApiError:  # it was deleted meanwhile
            self.end(0)
        supervisors = []
        try:
            self._start(supervisors)
            self._report_until(self.ending.is_set)
        finally:
            self.end(0)
            self._stop()
            for supervisor in supervisors:
                supervisor.join()
            self.node.network.detach(self.address)
            self._report(final=True)
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}}
            with suppress(ApiError):
                self.api.request("DELETE", self.api.path("Pod", self.name, self.namespace), options)
            self.gone.set()

    def _start(self, supervisors):
        places = (self.folder / "volumes", self.node.folder / "claims")
        for volume in self.spec.get("volumes", ()):
            made = self.when_present(volumes.prepare, self.api, self.item, volume, *places)
            self.volumes[volume["name"]] = made
        for container in self.inits:
            supervisors.append(self.node.thread(container.supervise))
            self._report_until(lambda c=container: c.started or c.ready or self.ending.is_set())
        self._initialized = not self.ending.is_set()
        supervisors += [self.node.thread(container.supervise) for container in self.mains]

    def _stop(self):
        """End the main containers together, and then the sidecars from the last to the first."""
        stops = []
        for index, container in enumerate(self.containers):
            after = self.containers[index + 1 :] if container.sidecar else ()
            stops.append(self.node.thread(container.stop, self._grace_seconds, after))
        self._report_until(lambda: all(c.ended.is_set() for c in self.containers))
        for stop in stops:
            stop.join()

    def _report_until(self, done):
        while not done():
            self._report()
            self._changed.wait(0.2)
            self._changed.clear()

    def _report(self, *, final=False):
        phase = "Running" if self._initialized else "Pending"
        if final:
            phase = "Succeeded" if all(c.exit_code == 0 for c in self.mains) else "Failed"
        before = {one["type"]: one for one in self._reported.get("conditions", ())}
        facts = {"PodScheduled": True, "Initialized": self._initialized}
        facts |= dict.fromkeys(("ContainersReady", "Ready"), self.ready)
        status = {key: self.item["status"][key] for key in ("podIP", "podIPs", "hostIP", "hostIPs")}
        status |= {
            "phase": phase,
            "initContainerStatuses": [container.status for container in self.inits],
            "containerStatuses": [container.status for container in self.mains],
            "conditions": [
                before[kind]
                if before.get(kind, {}).get("status") == str(fact)
                else {"type": kind, "status": str(fact), "lastTransitionTime": now()}
                for kind, fact in facts.items()
            ],
        }
        if status != self._reported:
            change = {"metadata": {"uid": self.uid}, "status": status}
            try:
                self.api.patch("Pod", self.name, change, self.namespace, subresource="status")
            except ApiError as error:
                self.note(f"the status was refused: {error}")
            self._reported = status

    def describe(self):
        """Return its events and the end of each container's log, for the report of a failure."""
        lines = [f"=== {self.namespace}/{self.name} at {self.address}"]
        with suppress(FileNotFoundError):
            lines += (self.folder / "events").read_text().splitlines()[-20:]
        for container in self.containers:
            lines.append(f"--- {container.name}, last failed probe: {container.failed_probes[-1:]}")
            lines += [line[:400] for line in container.log.splitlines()[-8:]]
        return "\n".join(lines)
