"""Find the places in which the gate of a pod differs from what the injector adds.

deploy/helm/templates/admission/_gate.tpl makes the same comparison in the API server.
"""

import re
from collections.abc import Iterator
from typing import Any

from sidecar.kubernetes.checks.installation import Installation, admission_rules
from sidecar.kubernetes.checks.pod_fields import PROBES, Container, Pod, at, containers

_MESSAGE_PATH = "/dev/termination-log"


def differences(pod: Pod, injected: Pod, installation: Installation) -> Iterator[str]:
    """Yield each place that differs, as in `the image of the container epochgate`.

    Args:
        pod: A pod that has all containers of the gate.
        injected: The same pod after the injector has replaced them.
        installation: The settings of the chart.
    """
    found = {container["name"]: container for container in containers(pod)}
    wanted = installation.gate_containers(injected)
    for container in wanted:
        places = _container_differences(found[container["name"]], container, installation)
        yield from (f"{place} of the container {container['name']}" for place in places)
    volumes, own = (
        {v["name"]: _source(v) for v in at(p, "spec.volumes", ())} for p in (pod, injected)
    )
    for name in installation.gate_volumes:
        if volumes.get(name) != own[name]:
            yield f"the volume {name}"
    guarded = {
        "annotation": admission_rules()["guardedAnnotations"],
        "label": installation.template.labels,
    }
    for kind, keys in guarded.items():
        have, want = (at(one, f"metadata.{kind}s", {}) for one in (pod, injected))
        yield from (f"the {kind} {key}" for key in keys if have.get(key, "") != want[key])
    if [name for name in found if name in installation.template.container_names] != [
        c["name"] for c in wanted
    ]:
        yield "the list of its containers"


def _container_differences(
    found: Container, wanted: Container, installation: Installation
) -> Iterator[str]:
    fields = {"image": "the image", "command": "the command", "args": "the arguments"}
    for field in (*fields, "workingDir", "restartPolicy"):
        if (found.get(field) or None) != (wanted.get(field) or None):
            yield fields.get(field, field)
    if (found.get("terminationMessagePath") or _MESSAGE_PATH) != _MESSAGE_PATH:
        yield "terminationMessagePath"
    have, want = (_variables(one, wanted, installation) for one in (found, wanted))
    if found.get("envFrom") or have != want:
        yield "the variables"
    if found.get("volumeDevices") or _mounts(found, installation) != _mounts(wanted, installation):
        yield "the mounts"
    hooks = ("lifecycle.postStart", "lifecycle.stopSignal", "lifecycle.preStop.exec.command")
    if any(at(found, hook) != at(wanted, hook) for hook in hooks):
        yield "the hooks"
    lacks_probe = "startupProbe" in wanted and "startupProbe" not in found
    if lacks_probe or any(at(found, f"{probe}.exec") is not None for probe in PROBES):
        yield "the probes"
    defaults = {"privileged": False, "procMount": "Default"}
    context = defaults | found.get("securityContext", {})
    if any(context.get(key) != one for key, one in (defaults | wanted["securityContext"]).items()):
        yield "the securityContext"


def _variables(
    container: Container, wanted: Container, installation: Installation
) -> set[tuple[str, str, str]]:
    names = {entry["name"] for entry in wanted["env"]}
    free = installation.free_variables
    return {
        (entry["name"], "from", at(entry, "valueFrom.fieldRef.fieldPath", ""))
        if "valueFrom" in entry
        else (entry["name"], "=", "" if entry["name"] in free else entry.get("value", ""))
        for entry in container.get("env", ())
        if entry["name"] in names or re.search(admission_rules()["guardedVariables"], entry["name"])
    }


def _mounts(container: Container, installation: Installation) -> set[tuple[object, ...]]:
    folders = tuple(f"{path}/" for path in installation.values["mountPaths"])
    return {
        (
            mount["name"],
            mount["mountPath"],
            mount.get("readOnly", False),
            bool(mount.get("subPath") or mount.get("subPathExpr")),
        )
        for mount in container.get("volumeMounts", ())
        if mount["name"] in installation.gate_volumes
        or not re.search(admission_rules()["plainPath"], mount["mountPath"])
        or not f"{mount['mountPath']}/".startswith(folders)
    }


def _source(volume: dict[str, Any]) -> tuple[object, ...]:
    files = [
        (item.get("path"), at(item, "fieldRef.fieldPath"), item.get("mode"))
        for item in at(volume, "downwardAPI.items", ())
    ]
    secret = at(volume, "secret.secretName"), at(volume, "secret.items") or None
    return files, secret, "emptyDir" in volume
