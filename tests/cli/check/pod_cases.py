"""Pods that the validating policy must refuse or admit.

The API server (tests/campaigns/kubernetes/admission) and `epochgate check --manifests` both get
this table. Each case changes a pod that has the gate already, as a person or another injector
could.
"""

import copy
from collections.abc import Callable
from dataclasses import dataclass

from sidecar.kubernetes.injector import injection

GATE, AGENT, INTERCEPT = "epochgate", "epochgate-agent", "epochgate-intercept"
GATED = {"epochgate.io/gate": "required"}
NAMESPACES = {
    "redirect": {"labels": GATED},
    "port": {"labels": GATED | {"epochgate.io/mode": "port"}},
    "limited": {
        "labels": GATED,
        "annotations": {
            "epochgate.io/services": "embed, chat",
            "epochgate.io/allow-exclude-ports": "6379, 32768-60999",
        },
    },
}


def plain_pod(labels=None, annotations=None):
    model = {"name": "model", "image": "example/model:1", "ports": [{"containerPort": 8000}]}
    metadata = {"name": "chat", "labels": labels or {"app": "chat"}}
    metadata |= {"annotations": annotations} if annotations else {}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": {"containers": [model]},
    }


@dataclass
class Case:
    """`refusal` is a part of the message, or None if the pod is admitted."""

    refusal: str | None
    changes: tuple[Callable[[dict], object], ...]
    namespace: str
    before: dict

    def pod(self, template):
        mode = injection.choose_mode(NAMESPACES[self.namespace]["labels"])
        pod = injection.inject(self.before, mode, template)
        for change in self.changes:
            change(pod)
        return copy.deepcopy(pod)


def case(refusal, *changes, namespace="redirect", **before):
    return Case(refusal, changes, namespace, plain_pod(**before))


def container(pod, name):
    spec = pod["spec"]
    return next(one for one in spec["initContainers"] + spec["containers"] if one["name"] == name)


def put(name, /, **fields):
    return lambda pod: container(pod, name).update(fields)


def drop(name, field):
    return lambda pod: container(pod, name).pop(field)


def secure(name, **fields):
    return lambda pod: container(pod, name).setdefault("securityContext", {}).update(fields)


def append(name, field, /, **entry):
    return lambda pod: container(pod, name).setdefault(field, []).append(entry)


def variable(of, name, value=None, **source):
    """Add a variable to a container, or replace it."""

    def change(pod):
        others = [one for one in container(pod, of).get("env", []) if one["name"] != name]
        entry = {"valueFrom": source} if source else {"value": value}
        container(pod, of)["env"] = [*others, {"name": name, **entry}]

    return change


def spec(**fields):
    return lambda pod: pod["spec"].update(fields)


def volume(name, **source):
    def change(pod):
        others = [one for one in pod["spec"]["volumes"] if one["name"] != name]
        pod["spec"]["volumes"] = [*others, {"name": name, **source}]

    return change


def mount(of, path):
    return volume("extra", emptyDir={}), append(of, "volumeMounts", name="extra", mountPath=path)


def first(*containers):
    def change(pod):
        pod["spec"]["initContainers"][:0] = copy.deepcopy(containers)

    return change


def last(**fields):
    return lambda pod: pod["spec"]["initContainers"].append({"name": "x", "image": "x", **fields})


def without(name):
    return lambda pod: pod["spec"]["initContainers"].remove(container(pod, name))


def metadata(kind, key, value):
    return lambda pod: pod["metadata"][kind].update({key: value})


def adding(*capabilities):
    return {"capabilities": {"add": list(capabilities)}}


def runs(*words):
    return {"exec": {"command": list(words)}}


RULES = adding("NET_ADMIN", "NET_RAW")
ISTIO_INIT = {
    "name": "istio-init", "image": "docker.io/istio/proxyv2:1.27.1",
    "args": ["istio-iptables", "-p", "15001"], "securityContext": {"runAsUser": 0, **RULES},
}  # fmt: skip
ISTIO_PROXY = {
    "name": "istio-proxy", "image": f"registry.istio.io/release/proxyv2@sha256:{'0' * 64}",
    "args": ["proxy", "sidecar"], "restartPolicy": "Always", "securityContext": {"runAsUser": 1337},
    "lifecycle": {"preStop": runs("sh", "-c", "sleep 5")}, "ports": [{"containerPort": 15090}],
}  # fmt: skip
LINKERD_INIT = {
    "name": "linkerd-init", "image": "cr.l5d.io/linkerd/proxy:edge-25.10.7",
    "command": ["/usr/lib/linkerd/linkerd2-proxy-init"], "securityContext": RULES,
}  # fmt: skip
LINKERD_PROXY = {
    "name": "linkerd-proxy", "image": "cr.l5d.io/linkerd/proxy:edge-25.10.7",
    "restartPolicy": "Always", "securityContext": {"runAsUser": 2102},
}  # fmt: skip
ISTIO = first(ISTIO_INIT, ISTIO_PROXY)
LOCALNET = "net.ipv4.conf.all.route_localnet"
OWN_NAME = "metadata.name"
SECRET = {"name": "epochgate-credentials"}
ACCOUNTS = "epochgate-accounts"
OTHER_PASSWORD = {"key": "embed", "path": "password"}
NOT_MESH = "capability NET_ADMIN of the container istio-init"
EXCLUDE = "epochgate.io/exclude-ports"
GATE_VARIABLES = "the variables of the container epochgate."
GATE_MOUNTS = "the mounts of the container epochgate."
GATE_CONTEXT = "the securityContext of the container epochgate."

ADMITTED = {
    "as injected": case(None),
    "as injected in port mode": case(None, namespace="port"),
    "istio": case(None, ISTIO),
    "istio in port mode": case(None, ISTIO, namespace="port"),
    "linkerd": case(None, first(LINKERD_INIT, LINKERD_PROXY), *mount("linkerd-init", "/run")),
    "probes that a mesh has rewritten": case(
        None, put(GATE, readinessProbe={"httpGet": {"path": "/app-health/x", "port": 15020}})
    ),
    "variables of other injectors": case(
        None, *(variable(of, name, "x") for of in (GATE, AGENT, INTERCEPT)
                for name in ("AWS_ROLE_ARN", "DD_ENV", "TZ", "HTTPS_PROXY", "ENVIRONMENT")),
        append(GATE, "env", name="POD_NAME", valueFrom={"fieldRef": {"fieldPath": OWN_NAME}}),
    ),
    "token of a cloud": case(None, *mount(GATE, "/var/run/secrets/eks.amazonaws.com/account")),
    "other resources": case(None, put(GATE, resources={"limits": {"memory": "1Gi"}})),
    "longer grace period": case(None, spec(terminationGracePeriodSeconds=900)),
    "init container after the gate": case(None, last()),
    "what GPU servers need": case(
        None, secure("model", runAsUser=0, **adding("IPC_LOCK", "cap_sys_nice")),
        spec(hostIPC=True), volume("weights", hostPath={"path": "/var/lib/models/.cache"}),
    ),
    "host port of a gated port": case(
        None, put("model", ports=[{"containerPort": 8000, "hostPort": 8000}])
    ),
    "another secret": case(None, volume("token", secret={"secretName": "token"})),
    "user of a mesh in port mode": case(None, secure("model", runAsUser=1337), namespace="port"),
    "listed name and ports": case(None, namespace="limited", annotations={EXCLUDE: "32768-60999"}),
}  # fmt: skip

ALTERED = {
    "no gate": case("lacks the init container epochgate.", without(GATE)),
    "no agent": case("lacks the init container epochgate-agent", without(AGENT), namespace="port"),
    "no rules": case("lacks the init container epochgate-intercept", without(INTERCEPT)),
    "image": case("the image of the container epochgate.", put(GATE, image="example/other:1")),
    "command": case("the command of the container epochgate-i", put(INTERCEPT, command=["true"])),
    "arguments": case("the arguments of the container epochgate-a", put(AGENT, args=["--help"])),
    "folder": case("workingDir of the container", put(GATE, workingDir="/var/run/secrets")),
    "restart": case("restartPolicy of the container", put(INTERCEPT, restartPolicy="Always")),
    "file over code": case("terminationMessagePath", put(GATE, terminationMessagePath="/opt/a.py")),
    "other service": case(GATE_VARIABLES, variable(GATE, "EPOCHGATE_SERVICE", "embed")),
    "variable twice": case(
        GATE_VARIABLES, append(GATE, "env", name="EPOCHGATE_SERVICE", value="a")
    ),
    "configuration key": case(GATE_VARIABLES, variable(GATE, "EPOCHGATE_TRUST__FILE", "/a")),
    "library": case(GATE_VARIABLES, variable(GATE, "LD_PRELOAD", "/var/run/secrets/a.so")),
    "search path": case("variables of the container epochgate-i", variable(INTERCEPT, "PATH", "/")),
    "variables from a map": case(
        GATE_VARIABLES, put(GATE, envFrom=[{"configMapRef": {"name": "a"}}])
    ),
    "other addresses": case(
        GATE_VARIABLES,
        variable(GATE, "EPOCHGATE_POD_ADDRESSES", fieldRef={"fieldPath": "metadata.name"}),
    ),
    "unlisted exclusion": case(
        "variables of the container epochgate-i",
        variable(INTERCEPT, "EPOCHGATE_POD_EXCLUDE", "8000"),
    ),
    "port that the gate lacks": case(
        GATE_VARIABLES, append("model", "ports", containerPort=9000), namespace="port"
    ),
    "mount over code": case(GATE_MOUNTS, *mount(GATE, "/opt/epochgate")),
    "mount through dots": case(GATE_MOUNTS, *mount(GATE, "/var/run/secrets/../../../opt")),
    "mount beside a listed path": case(GATE_MOUNTS, *mount(GATE, "/var/run/secrets-a")),
    "part of a volume": case(
        GATE_MOUNTS, lambda pod: container(pod, GATE)["volumeMounts"][0].update(subPath="a")
    ),
    "credentials in the agent": case(
        "the mounts of the container epochgate-agent",
        append(AGENT, "volumeMounts", mountPath="/var/run/secrets/a", **SECRET),
    ),
    "hook at the start": case(
        "the hooks of", lambda pod: container(pod, GATE)["lifecycle"].update(postStart=runs("sh"))
    ),
    "hook at the end": case("the hooks of", put(AGENT, lifecycle={"preStop": runs("sh")})),
    "probe with a command": case("the probes of", put(GATE, livenessProbe=runs("sh"))),
    "service does not wait": case("the probes of", drop(AGENT, "startupProbe"), namespace="port"),
    "gate as root": case(GATE_CONTEXT, secure(GATE, runAsUser=0)),
    "gate with capabilities": case(GATE_CONTEXT, secure(GATE, **RULES)),
    "gate without a context": case(GATE_CONTEXT, drop(GATE, "securityContext")),
    "own configuration": case(
        "the volume epochgate-config", volume("epochgate-config", configMap={"name": "a"})
    ),
    "own credentials": case(
        "the volume epochgate-credentials",
        volume("epochgate-credentials", secret={"secretName": "a"}),
    ),
    "password of another service": case(
        "the volume epochgate-accounts",
        volume(ACCOUNTS, secret={"secretName": ACCOUNTS, "items": [OTHER_PASSWORD]}),
    ),
    "all passwords": case(
        "the volume epochgate-accounts", volume(ACCOUNTS, secret={"secretName": ACCOUNTS})
    ),
    "shared state": case(
        "the volume epochgate-state",
        volume("epochgate-state", persistentVolumeClaim={"claimName": "a"}),
    ),
    "own trust": case(
        "annotation epochgate.io/trust", metadata("annotations", "epochgate.io/trust", "")
    ),
    "own peers": case(
        "annotation epochgate.io/config", metadata("annotations", "epochgate.io/config", "a")
    ),
    "no service label": case(
        "the label epochgate.io/service",
        lambda pod: pod["metadata"]["labels"].pop("epochgate.io/service"),
    ),
    "reversed": case("the list of its", lambda pod: pod["spec"]["initContainers"].reverse()),
    "name of the gate": case("the list of its", last(name=INTERCEPT), namespace="port"),
}  # fmt: skip

WAYS_AROUND = {
    "host network": case("Remove hostNetwork", spec(hostNetwork=True)),
    "shared processes": case("Remove shareProcessNamespace", spec(shareProcessNamespace=True)),
    "processes of the host": case("and hostPID", spec(hostPID=True)),
    "no name": case("needs the name of the service", lambda pod: pod["metadata"].pop("labels")),
    "unlisted name": case("permit the service other", namespace="limited", labels={"app": "other"}),
    "exclusion": case("does not permit 8000 in", annotations={EXCLUDE: "8000"}),
    "other exclusion": case(
        "permit 637 in", namespace="limited", annotations={EXCLUDE: "6379,637"}
    ),
    "user in the pod": case("user 17117 of the pod", spec(securityContext={"runAsUser": 17117})),
    "user in the model": case(
        "user 17117 of the container model", secure("model", runAsUser=17117)
    ),
    "user in an init container": case("user 17117", last(securityContext={"runAsUser": 17117})),
    "user in a mesh": case("user 17117", ISTIO, secure("istio-init", runAsUser=17117)),
    "user of a mesh": case("user 1337 of the container model", secure("model", runAsUser=1337)),
    "privileged": case("container model is privileged", secure("model", privileged=True)),
    "privileged mesh": case(
        "istio-init is privileged", ISTIO, secure("istio-init", privileged=True)
    ),
    **{
        name: case(f"capability {name} of the container model", secure("model", **adding(name)))
        for name in ("NET_ADMIN", "NET_RAW", "SYS_ADMIN", "SYS_TIME", "ALL", "cap_net_admin")
    },
    "mesh with more": case("capability BPF", ISTIO, secure("istio-init", **adding("BPF"))),
    "mesh with a shell": case(NOT_MESH, ISTIO, put("istio-init", command=["sh"])),
    "mesh with a similar image": case(
        NOT_MESH, ISTIO, put("istio-init", image="docker.io/istio/proxyv2-a:1")
    ),
    "mesh with a library": case(NOT_MESH, ISTIO, variable("istio-init", "LD_PRELOAD", "/run/a")),
    "mesh with other programs": case(NOT_MESH, ISTIO, *mount("istio-init", "/usr/local/bin")),
    "mesh with a hook": case(
        "capability NET_ADMIN of the container istio-proxy", ISTIO, secure("istio-proxy", **RULES)
    ),
    "name of a mesh": case("has the name of a mesh", ISTIO, put("istio-proxy", image="example/a")),
    "before the gate": case(
        "init container x would run before", first({"name": "x", "image": "x"})
    ),
    "before the agent": case(
        "init container x would run before",
        lambda pod: pod["spec"]["initContainers"].insert(1, {"name": "x", "image": "x"}),
        namespace="port",
    ),
    "state": case(
        "container model mounts a volume of the gate",
        append("model", "volumeMounts", name="epochgate-state", mountPath="/a"),
    ),
    "secret as a volume": case(
        "from the volume a", volume("a", secret={"secretName": SECRET["name"]})
    ),
    "passwords in a volume": case(
        "from the volume a", volume("a", secret={"secretName": ACCOUNTS})
    ),
    "passwords as variables": case(
        "from the container model", put("model", envFrom=[{"secretRef": {"name": ACCOUNTS}}])
    ),
    "secret in a projection": case(
        "from the volume a", volume("a", projected={"sources": [{"secret": SECRET}]})
    ),
    "secret for a driver": case(
        "from the volume a", volume("a", csi={"driver": "a", "nodePublishSecretRef": SECRET})
    ),
    "secret as variables": case(
        "from the container model", put("model", envFrom=[{"secretRef": SECRET}])
    ),
    "secret in the agent": case(
        "from the container epochgate-agent",
        variable(AGENT, "A", secretKeyRef={"key": "reader", **SECRET}),
    ),
    **{
        f"host path {path}": case("hostPath of the volume a", volume("a", hostPath={"path": path}))
        for path in ("/", "/var/lib/", "/proc/1", "/run/containerd/containerd.sock",
                     "/var//lib/./kubelet/pods")
    },
    "host port of the gate": case(
        "port 17011 is not gated", put(GATE, ports=[{"containerPort": 17011, "hostPort": 80}])
    ),
    "host port of an excluded port": case(
        "port 40000 is not gated", append("model", "ports", containerPort=40000, hostPort=80),
        namespace="limited", annotations={EXCLUDE: "6379,32768-60999"},
    ),
    "loopback from outside": case(
        f"sysctl {LOCALNET}",
        spec(securityContext={"sysctls": [{"name": LOCALNET, "value": "1"}]}),
    ),
}  # fmt: skip

CASES = ADMITTED | ALTERED | WAYS_AROUND
