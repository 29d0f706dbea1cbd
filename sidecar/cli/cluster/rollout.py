"""Wait for the pods of the release, and replace outdated ones without closing a gate.

Kubernetes would replace all authorities and all peers at the same time, because each is a
StatefulSet of its own. The chart therefore leaves their pods alone (`OnDelete`).
"""

import time
from collections.abc import Callable
from dataclasses import dataclass

from sidecar import terminal
from sidecar.cli import kubectl
from sidecar.cli.kubectl import Object
from sidecar.cli.options import port_forward
from sidecar.core.instant import NS_PER_MS
from sidecar.runtime.host import clock
from sidecar.terminal import CliError

PEER, AUTHORITY = "epochgate-peer", "epochgate-authority"
POLL_S = 0.5
_NAME_LABEL = "app.kubernetes.io/name"


@dataclass(frozen=True, slots=True)
class Workload:
    """A StatefulSet or a Deployment of the release.

    Attributes:
        name: Its name.
        part: What it runs, such as `epochgate-peer`.
        problem: Why it is not ready; empty if it is.
        outdated_pod: Its pod, if that runs with earlier values and is not replaced by itself.
        is_observed: Whether Kubernetes has read its last change. Until then, no pod is outdated.
    """

    name: str
    part: str
    problem: str
    outdated_pod: str | None
    is_observed: bool


@dataclass(frozen=True, slots=True)
class Rollout:
    """The workloads in a namespace. Each wait lasts at most `timeout_s`."""

    namespace: str
    timeout_s: float

    def replace_failed_pods(self) -> None:
        """Replace the outdated pods that do not work anyway, as after a wrong image name."""
        for one in self._wait_for(lambda one: not one.is_observed):
            if one.outdated_pod and one.problem:
                self._delete(one.outdated_pod)

    def replace_outdated_pods(self) -> None:
        """Replace one outdated pod at a time, each when all others are ready."""
        while outdated := [one.outdated_pod for one in self.wait() if one.outdated_pod]:
            self._delete(outdated[0])

    def replace_peer(self, pod: str, why: str) -> None:
        """Replace the pod of a peer when all peers are ready, and wait for the new pod."""
        self.wait(PEER)
        self._delete(pod, why)
        self.wait(PEER)

    def wait(self, part: str | None = None) -> list[Workload]:
        """Wait until this part, or all, are ready; return all workloads.

        Raises:
            CliError: the time is over.
        """
        return self._wait_for(lambda one: bool(one.problem) and part in (None, one.part))

    def _wait_for(self, is_pending: Callable[[Workload], bool]) -> list[Workload]:
        deadline = clock.now().boot + self.timeout_s * 1000 * NS_PER_MS
        while True:
            workloads = self.read()
            waiting = [one for one in workloads if is_pending(one)]
            if not waiting or clock.now().boot >= deadline:
                break
            terminal.show_progress(f"waiting for {waiting[0].name}: {waiting[0].problem}")
            time.sleep(POLL_S)
        terminal.show_progress("")
        if waiting:
            problems = "; ".join(f"{one.name}: {one.problem}" for one in waiting)
            raise CliError(
                f"not ready after {self.timeout_s:.0f} s: {problems}. `kubectl --namespace "
                f"{self.namespace} describe pods` shows more. Correct the cause, and run this "
                f"command again",
                terminal.TIMED_OUT,
            )
        return workloads

    def read(self) -> list[Workload]:
        """Return the workloads as they are now."""
        return _read_workloads(
            kubectl.list_objects(
                "statefulsets,deployments,pods",
                f"--namespace={self.namespace}",
                "--selector=app.kubernetes.io/part-of=epochgate",
            )
        )

    def _delete(self, pod: str, why: str = "which runs with earlier values") -> None:
        terminal.print_text(f"Replacing the pod {pod}, {why}.")
        kubectl.run("delete", "pod", f"--namespace={self.namespace}", pod, timeout_s=self.timeout_s)
        # kubectl forwards to the pod that it chose at its start, and notices that this pod is gone
        # only by failing a connection.
        port_forward.close()


def _read_workloads(objects: list[Object]) -> list[Workload]:
    """Return the state of the StatefulSets and Deployments among the objects, peers first."""
    pods = [one for one in objects if one["kind"] == "Pod"]
    workloads = [_workload(one, pods) for one in objects if one["kind"] != "Pod"]
    return sorted(workloads, key=lambda one: (one.part != PEER, one.name))


def _workload(workload: Object, all_pods: list[Object]) -> Workload:
    metadata, spec, status = workload["metadata"], workload["spec"], workload.get("status", {})
    selector = spec["selector"]["matchLabels"].items()
    pods = [pod for pod in all_pods if selector <= pod["metadata"].get("labels", {}).items()]
    problems = [problem for pod in pods if (problem := _pod_problem(pod))]
    outdated = None
    is_observed = status.get("observedGeneration", 0) >= metadata["generation"]
    if not is_observed:
        problems.append("Kubernetes has not read the change yet")
    elif spec.get("updateStrategy", {}).get("type") == "OnDelete":
        for pod in pods:
            if pod["metadata"]["labels"]["controller-revision-hash"] != status["updateRevision"]:
                outdated = pod["metadata"]["name"]
    elif status.get("updatedReplicas", 0) < spec["replicas"]:
        problems.append("its pods are being replaced")
    if len(pods) < spec["replicas"]:
        problems.append("its pod does not exist yet")
    part = metadata["labels"].get(_NAME_LABEL, "")
    return Workload(metadata["name"], part, problems[0] if problems else "", outdated, is_observed)


def _pod_problem(pod: Object) -> str:
    status = pod.get("status", {})
    conditions = {one["type"]: one for one in status.get("conditions", ())}
    if "deletionTimestamp" in pod["metadata"]:
        return "its previous pod is ending"
    if conditions.get("Ready", {}).get("status") == "True":
        return ""
    if message := conditions.get("PodScheduled", {}).get("message"):
        return f"no node takes its pod: {message}"
    for one in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
        if waiting := one.get("state", {}).get("waiting"):
            return ": ".join(filter(None, (waiting.get("reason"), waiting.get("message"))))
    return "its pod is not ready"
