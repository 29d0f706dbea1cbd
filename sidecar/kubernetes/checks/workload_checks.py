"""The check `workloads`: which pods would pass without a gate, and which would be refused."""

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal

from sidecar.core.wording import list_few_names
from sidecar.deployment.finding import Finding
from sidecar.deployment.inventory import Inventory, table_at, tables_at, text_at
from sidecar.kubernetes.checks import (
    certificates,
    installation,
    listeners,
    own_sidecar,
    pod_rules,
    resource_limits,
    server_options,
    unknown_objects,
    workload,
)
from sidecar.kubernetes.checks.installation import TRUST_ANNOTATION, Installation
from sidecar.kubernetes.checks.namespaces import Namespace, Namespaces
from sidecar.kubernetes.checks.pod_fields import (
    SHAPE_ERRORS,
    Pod,
    at,
    containers,
    is_in_ranges,
    repository,
    words,
)
from sidecar.kubernetes.checks.workload import Workload
from sidecar.kubernetes.injector import injection, names, pod_shape, resources
from sidecar.kubernetes.injector.template import Mode

GATED_BY = f"{names.PREFIX}gated-by"
_LABEL = f"{names.GATE_LABEL}={names.GATE_REQUIRED}"
_KNOWN_OWNERS = ("ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "Job")
_ALL_ADDRESSES = "0.0.0.0"  # noqa: S104, only searched for
_RAY_PORT = 6379
_TLS = re.compile(r"(^|[-/])(https|tls|grpcs|wss)($|-)", re.IGNORECASE)
_ISTIO_CONTAINERS = ("istio-proxy", "istio-init", "istio-validation")
# The pods and templates that have one value of such a label are parts of one workload.
_GROUP_LABELS = (
    "leaderworkerset.sigs.k8s.io/name",
    "serving.knative.dev/configuration",
    "ray.io/cluster",
)
_RESTART = "Replace the pod, for example with `kubectl rollout restart`."
_VALIDATE = "Correct it; `kubectl apply --dry-run=server` gives the details."


@dataclass(frozen=True, slots=True)
class _Verdict:
    """What is said about one workload. Workloads with equal verdicts may share a line."""

    result: Literal["ok", "warning", "failed", "unknown", "skipped"]
    text: str
    advice: str = ""


_GATED = _Verdict("ok", "admitted with the gate")
_OWN_SIDECAR = _Verdict("ok", "gated by a sidecar of their own")
_OTHER = _Verdict("ok", "not gated, and no inference server was recognised in them")


def _explained(prefix: str, message: str, *, is_fatal: bool = True) -> _Verdict:
    """Return a verdict from a message whose first sentence is the reason."""
    reason, _, advice = message.partition(". ")
    text = f"{prefix}: {reason[:1].lower()}{reason[1:]}"
    return _Verdict("failed" if is_fatal else "warning", text, advice or _VALIDATE)


def workloads(inventory: Inventory) -> Iterator[Finding]:
    """No inference pod passes without a gate, and Kubernetes refuses no gated pod."""
    release, namespaces = installation.find(inventory), Namespaces(inventory)
    sound: dict[_Verdict, set[str]] = defaultdict(set)
    problems: dict[tuple[_Verdict, str], list[Workload]] = defaultdict(list)
    found = list(workload.find(inventory))
    for one in found:
        check = _WorkloadCheck(one, namespaces.get(one.document.namespace), release, inventory)
        owners = (
            tables_at(one.document.value, "metadata", "ownerReferences") if one.is_running else []
        )
        owner = text_at(owners[0], "uid") if owners else ""
        for verdict in check.verdicts():
            if verdict.result != "ok":
                problems[verdict, owner or one.title].append(one)
            elif verdict == _OTHER and one.labels.get("app.kubernetes.io/part-of") == "epochgate":
                continue  # authorities and peers would fill the line
            elif one.is_complete and (not owner or text_at(owners[0], "kind") not in _KNOWN_OWNERS):
                sound[verdict].add(one.document.title)
    templates = [(verdict, group[0]) for (verdict, _), group in problems.items()]
    for (verdict, _), (first, *rest) in problems.items():
        if not any(verdict == same and _is_made_from(first, other) for same, other in templates):
            more = (
                f", like {len(rest)} more of the same owner," if rest and first.is_running else ""
            )
            subject = f"{first.title}{more}"
            subject = f"{subject.removesuffix(',')}:" if verdict.result == "unknown" else subject
            yield Finding(verdict.result, f"{subject} {verdict.text}", verdict.advice)
    gated = [one for one in found if namespaces.get(one.document.namespace).is_gated]
    yield from _shared_names([one for one in gated if not pod_shape.check_shape(one.pod)])
    yield from unknown_objects.findings(inventory, found)
    yield from certificates.findings(inventory, namespaces)
    for verdict in (_GATED, _OWN_SIDECAR, _OTHER):
        if verdict in sound:
            yield Finding("ok", f"{verdict.text}: {list_few_names(sound[verdict])}")


def _shared_names(gated: list[Workload]) -> Iterator[Finding]:
    """Warn of workloads that get the same service from labels that were meant for other uses."""
    users: dict[str, set[str]] = defaultdict(set)
    for one in gated:
        document = one.document
        owners = tables_at(document.value, "metadata", "ownerReferences")
        if one.is_running and owners and text_at(owners[0], "kind") in _KNOWN_OWNERS:
            continue
        service = injection.service_of(one.pod)
        others = {key: value for key, value in one.labels.items() if key != names.SERVICE_LABEL}
        # Each running pod has our label, also if the injector has only copied another one.
        is_copied = injection.service_of({"metadata": {"labels": others}}) == service
        if service and is_copied and (one.is_running or others == one.labels):
            groups = [one.labels[key] for key in _GROUP_LABELS if key in one.labels]
            name = next(iter([*groups, *(text_at(o, "name") for o in owners)]), document.name)
            users[service].add(f"{document.namespace}/{name}".lstrip("/"))
    for service, sharing in users.items():
        if len(sharing) > 1:
            yield Finding(
                "warning",
                f"these workloads all get the service name {service}, so they share one account, "
                f"one policy and one halt: {list_few_names(sharing)}",
                f"Name the service of each with the pod label {names.SERVICE_LABEL}.",
            )


def _with_istio_image(pod: Pod, release: Installation) -> Pod:
    """Return a pod with the image that Istio's injector puts in the place of `auto`."""
    image = next((one for one in release.values["meshImages"] if "istio" in one), "auto")
    filled = {
        key: [
            one | {"image": image}
            if one["name"] in _ISTIO_CONTAINERS and one.get("image") == "auto"
            else one
            for one in pod["spec"][key]
        ]
        for key in ("initContainers", "containers")
        if key in pod["spec"]
    }
    return pod | {"spec": pod["spec"] | filled}


def _is_made_from(pod: Workload, template: Workload) -> bool:
    return (
        pod.is_running
        and template.document.kind != "Pod"
        and pod.document.namespace == template.document.namespace
        and bool(template.labels)
        and workload.is_selected(pod.labels, {"matchLabels": template.labels})
    )


class _WorkloadCheck:
    """Finds the verdicts about one pod or template."""

    def __init__(
        self, one: Workload, namespace: Namespace, release: Installation, inventory: Inventory
    ) -> None:
        self._workload, self._pod = one, one.pod
        self._namespace, self._release, self._inventory = namespace, release, inventory

    def verdicts(self) -> list[_Verdict]:
        if problem := pod_shape.check_shape(self._pod):
            return [_Verdict("failed", f"is not valid: {problem}", _VALIDATE)]
        try:
            if not self._namespace.is_gated:
                return list(self._without_label())
            return list(self._admitted() if self._workload.is_running else self._to_be_admitted())
        except SHAPE_ERRORS:
            text = "is not valid: a field is missing or has the wrong type"
            return [_Verdict("failed", text, _VALIDATE)]

    def _to_be_admitted(self) -> Iterator[_Verdict]:
        if not self._workload.is_complete:
            return  # `unknown_objects` names it
        pod, release = _with_istio_image(self._pod, self._release), self._release
        release = release if release.is_found else release.with_values_of(pod)
        try:
            injected = injection.inject(pod, self._mode, release.template)
        except injection.PodRefusedError as error:
            yield _explained("would be refused", str(error))
            return
        written, repaired = (
            next(pod_rules.faults(one, injected, self._namespace, release), None)
            for one in (pod, injected)
        )
        is_own = own_sidecar.find_gate(pod) is not None and not self._has_injected_gate()
        has_gate = bool(release.gate_containers(pod)) and not is_own
        # Without the chart's objects, a pod without a gate is taken to be meant for the injector.
        is_injected = release.has_injector or not (release.is_found or has_gate)
        admitted = injected if is_injected else pod
        if fault := repaired if is_injected else written:
            yield _explained("would be refused", fault.message)
        elif refused := list(resource_limits.refusals(self._workload, admitted, self._inventory)):
            yield from (_explained("would be refused", one) for one in dict.fromkeys(refused))
        elif refusal := self._reported_refusal():
            yield _Verdict("failed", f"cannot create pods: {refusal}", "Remove this cause.")
        elif is_own:
            text = "has a sidecar of its own, although its namespace injects the gate"
            yield _Verdict("warning", text, "Remove that sidecar, and the probes that lead to it.")
        elif has_gate and written:
            prefix = "relies on the injector to replace its gate"
            yield _explained(prefix, written.message, is_fatal=False)
        else:
            yield from list(self._weaknesses(injected, self._mode)) or [_GATED]

    @property
    def _mode(self) -> Mode:
        return injection.choose_mode(self._namespace.labels)

    def _reported_refusal(self) -> str:
        """Return why the controller of a workload could not create its last pod."""
        for condition in tables_at(self._workload.document.value, "status", "conditions"):
            is_failure = condition.get("type") == "ReplicaFailure" and condition["status"] == "True"
            if is_failure and self._workload.document.is_live:
                return text_at(condition, "message")
        return ""

    def _admitted(self) -> Iterator[_Verdict]:
        if self._has_injected_gate():
            yield from list(self._injected_gate_problems()) or [_GATED]
        elif gate := own_sidecar.find_gate(self._pod):
            text = "is older than the label, and has a sidecar of its own"
            yield from self._own_sidecar_problems(gate) or [_Verdict("warning", text, _RESTART)]
        else:
            text = "passes ungated: it is older than the label or the policies"
            yield _Verdict("failed", text, _RESTART)

    def _has_injected_gate(self) -> bool:
        has_trust = TRUST_ANNOTATION in table_at(self._pod, "metadata", "annotations")
        return has_trust and bool(self._release.gate_containers(self._pod))

    def _injected_gate_problems(self) -> Iterator[_Verdict]:
        """Yield the problems of a pod that keeps the mode and the values that it was given."""
        pod, current = self._pod, self._release.template
        release = self._release.with_values_of(pod)
        started = [container["name"] for container in release.gate_containers(pod)]
        mode: Mode = "redirect" if current.intercept["name"] in started else "port"
        try:
            injected = injection.inject(pod, mode, release.template)
        except injection.PodRefusedError as error:
            yield _explained("may pass ungated", str(error))
            return
        image, wanted = release.template.gate["image"], current.gate["image"]
        is_found = self._release.is_found
        if is_found and repository(image) != repository(wanted):
            yield _Verdict("failed", f"may pass ungated: its gate has the image {image}", _RESTART)
            return
        # The containers of another version may differ from those that this version knows.
        is_other_version = is_found and image != wanted
        for fault in pod_rules.faults(pod, injected, self._namespace, release):
            if not (is_other_version and fault.rule == "alteredGate"):
                yield _explained("may pass ungated", fault.message)
                return
        if is_other_version or (is_found and release.template.annotations != current.annotations):
            text = "has another image, configuration or trust document than the chart"
            yield _Verdict("warning", text, _RESTART)
        for status in at(pod, "status.ephemeralContainerStatuses", ()):
            if at(status, "state.running") is not None:
                text = f"can be reached ungated from its debug container {status['name']}"
                yield _Verdict("warning", text, "End the process of that container.")
        yield from self._weaknesses(pod, mode)

    def _weaknesses(self, pod: Pod, mode: Mode) -> Iterator[_Verdict]:
        """Yield what the policy admits, although it is probably a mistake."""
        excluded = pod_rules.excluded_ports(pod)
        yield from self._exclusion_problems(excluded)
        yield from self._ray_worker_ports(excluded)
        yield from self._background_work()
        yield from self._tls_ports(pod, excluded)
        if resources.is_guaranteed(self._pod) and not resources.is_guaranteed(pod):
            advice = "Make requests equal limits in the chart's values sidecar.resources and "
            text = "loses the class Guaranteed"
            yield _Verdict("warning", text, f"{advice}sidecar.agentResources.")
        for container in pod["spec"]["containers"]:
            name = container["name"]
            if name in self._release.template.mesh_proxies:
                continue
            if at(container, "lifecycle.preStop.exec"):
                text = f"may lose requests when it ends, because {name} has its own preStop command"
                yield _Verdict("warning", text, "Let the command wait for the drain of the gate.")
            says_all = container.get("ports") and _ALL_ADDRESSES in " ".join(words(container))
            is_exposed = workload.is_server(container) and not listeners.is_on_loopback(container)
            if mode == "port" and (says_all or is_exposed):
                yield _Verdict(
                    "warning",
                    f"may not start or may pass ungated, because {name} listens on all addresses",
                    "In this namespace, let it listen on 127.0.0.1, as with "
                    f"`{listeners.loopback_setting(container)}`.",
                )
        declared = [
            str(p["containerPort"]) for one in containers(pod) for p in one.get("ports", ())
        ]
        known = [*declared, *excluded, *map(str, self._release.template.reserved_ports)]
        for service, port in (
            self._workload.service_ports(self._inventory) if mode == "port" else ()
        ):
            if not is_in_ranges(port, known):
                yield _Verdict(
                    "failed",
                    f"passes ungated: the Service {service} leads to the undeclared port {port}",
                    "In this namespace, only declared ports are gated. Add it as a containerPort.",
                )

    def _exclusion_problems(self, excluded: list[str]) -> Iterator[_Verdict]:
        if ports := ",".join(map(str, self._excluded_serving_ports(excluded))):
            text = f"passes ungated: it excludes the port of the service itself, {ports}"
            yield _Verdict("failed", text, f"Take it out of {names.EXCLUDE_ANNOTATION}.")
        elif excluded:
            advice = (
                "Make sure that no inference is served there, or close them by a NetworkPolicy."
            )
            yield _Verdict("warning", f"is not gated on the ports {','.join(excluded)}", advice)
        elif self._workload.spans_pods():
            yield _Verdict(
                "warning",
                "spans several pods, which cannot reach each other through the gate",
                f"List their ports for Ray or NCCL in the annotation {names.EXCLUDE_ANNOTATION}, "
                "and set services.NAME.multiNode in the chart.",
            )

    def _ray_worker_ports(self, excluded: list[str]) -> Iterator[_Verdict]:
        # Without excluded ports, Ray runs within one pod, or `_exclusion_problems` has warned.
        for container in containers(self._pod) if excluded else ():
            if port := server_options.gated_ray_worker_port(container, excluded):
                yield _Verdict(
                    "warning",
                    "has workers of Ray that other pods cannot reach, because the container "
                    f"{container['name']} gives them the port {port}, which is not excluded",
                    f"Start Ray with `{server_options.RAY_WORKER_OPTIONS}`, and list these ports "
                    f"in {names.EXCLUDE_ANNOTATION}.",
                )

    def _background_work(self) -> Iterator[_Verdict]:
        for container in containers(self._pod):
            if setting := server_options.response_store(container):
                yield _Verdict(
                    "warning",
                    "may go on generating during a halt, because the container "
                    f"{container['name']} has {setting}, which permits background responses",
                    "Remove this setting, or cancel such responses at the server when you halt.",
                )

    def _excluded_serving_ports(self, excluded: list[str]) -> list[int]:
        """Return the excluded ports that are those of the service itself."""
        template = self._release.template
        ours = (*template.container_names, *template.mesh_proxies)
        others = [one for one in containers(self._pod) if one["name"] not in ours]
        servers = [one for one in others if workload.is_server(one)]
        serving = {port for one in servers for port in listeners.serving_ports(one)}
        declared = {
            port["containerPort"]
            for one in servers or others
            for port in one.get("ports", ())
            if port.get("protocol", "TCP") == "TCP" and "metrics" not in port.get("name", "")
        } - {_RAY_PORT}
        named = {port for one in servers or others for port in listeners.named_ports(one)}
        if all(is_in_ranges(port, excluded) for port in declared | named):
            serving |= declared | named
        return sorted(port for port in serving if is_in_ranges(port, excluded))

    def _tls_ports(self, pod: Pod, excluded: list[str]) -> Iterator[_Verdict]:
        if at(pod, "metadata.annotations", {}).get(names.TLS_SECRET_ANNOTATION):
            return
        declared = [port for one in containers(pod) for port in one.get("ports", ())]
        said = [(port["containerPort"], port.get("name", "")) for port in declared]
        plain = {number for number, name in said if name == "http"}  # a load balancer ends TLS
        said += [
            (number, text_at(entry, "appProtocol") or text_at(entry, "name"))
            for _, number, entry in self._workload.service_entries(self._inventory)
        ]
        for port in sorted({number for number, name in said if _TLS.search(name)} - plain):
            if not is_in_ranges(port, excluded):
                yield _Verdict(
                    "warning",
                    f"seems to serve TLS on the port {port}, but its gate has no certificate",
                    f"Name one in the annotation {names.TLS_SECRET_ANNOTATION}, as "
                    "docs/deploy/tls.md says.",
                )

    def _own_sidecar_problems(self, gate: Pod) -> list[_Verdict]:
        given = self._workload, gate, self._inventory, self._release
        return [_explained("may pass ungated", one) for one in own_sidecar.ways_around(*given)] or [
            replace(_explained("cannot tell whether it passes ungated", one), result="unknown")
            for one in own_sidecar.doubts(*given)
        ]

    def _without_label(self) -> Iterator[_Verdict]:
        one, advice = self._workload, self._how_to_label()
        if self._has_injected_gate():
            text = f"has the gate, but nothing requires it: {self._lack_of_label()}"
            yield from list(self._injected_gate_problems()) or [_Verdict("warning", text, advice)]
        elif gate := own_sidecar.find_gate(self._pod):
            problems = [*self._own_sidecar_problems(gate), *self._background_work()]
            yield from problems or [_OWN_SIDECAR]
        elif proxy := text_at(self._pod, "metadata", "annotations", GATED_BY):
            yield _Verdict(
                "skipped", f"has no gate of its own, and says that it is gated by {proxy}"
            )
        elif one.has_inference_server() or names.SERVICE_LABEL in one.labels:
            yield _Verdict("failed", f"passes ungated: {self._lack_of_label()}", advice)
        elif names.GATE_LABEL in one.labels | table_at(one.document.value, "metadata", "labels"):
            text = f"passes ungated: {names.GATE_LABEL} works only as a label of the namespace"
            yield _Verdict("failed", text, advice)
        elif one.serves_with_accelerator():
            text = f"has a GPU and a port, and passes ungated: {self._lack_of_label()}"
            yield _Verdict("warning", text, advice)
        elif doubt := one.doubt():
            text = f"cannot tell whether it serves inference ungated, because {doubt}"
            yield _Verdict("unknown", text, f"Gate it if it does. {advice}")
        else:
            yield _OTHER

    def _lack_of_label(self) -> str:
        if self._namespace.is_defined:
            return f"its namespace lacks the label {_LABEL}"
        return f"nothing shows that its namespace has the label {_LABEL}"

    def _how_to_label(self) -> str:
        name = self._namespace.name
        if self._workload.document.is_live:
            return f"Run `kubectl label namespace {name} {_LABEL}`, and restart its workloads."
        if self._namespace.is_defined:
            return f"Add the label to the Namespace {name}."
        option = "" if name else "name it with --namespace, and "
        return (
            f"If the namespace has the label, {option}add its manifest, --cluster or "
            "--assume-labelled. Otherwise add the label."
        )
