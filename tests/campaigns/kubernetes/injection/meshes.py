"""Other injectors, which change a pod in the ways that those of Istio and Linkerd do.

They are imitations: the real ones are not available to these tests.
"""

import base64
import copy
import json
import ssl
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.support.tls import Authority

LABEL = "test.example/mesh"
_NET_ADMIN = {"runAsUser": 0, "capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN", "NET_RAW"]}}
_PROBES = {"startupProbe": "startupz", "livenessProbe": "livez", "readinessProbe": "readyz"}
_FIELD_ORDER = ("path", "port", "host", "scheme", "service", "httpHeaders")


def _all_containers(pod):
    return pod["spec"].get("initContainers", []) + pod["spec"]["containers"]


def _put_in_front(pod, *containers):
    spec = pod["spec"]
    spec["initContainers"] = [*containers, *spec.get("initContainers", [])]
    spec.setdefault("volumes", []).append({"name": "mesh", "emptyDir": {}})


def variables(pod):
    """Add a variable to every container, as the identity webhooks of clouds do."""
    for container in _all_containers(pod):
        if "AWS_REGION" not in [one["name"] for one in container.get("env", ())]:
            container.setdefault("env", []).append({"name": "AWS_REGION", "value": "eu-1"})


def _rewrite(container, handler, path):
    """Send a probe or hook to Istio's proxy, and return the entry of Istio's list for it."""
    for field in handler.keys() & {"httpGet", "tcpSocket", "grpc"}:
        action = handler.pop(field)
        ports = {one.get("name"): one["containerPort"] for one in container.get("ports", ())}
        numbered = action | {"port": ports.get(action["port"], action["port"])}
        handler["httpGet"] = {"path": path, "port": 15020, "scheme": "HTTP"}
        if field == "httpGet":
            handler["httpGet"] = action | handler["httpGet"]
        return {path: {field: {key: numbered[key] for key in _FIELD_ORDER if key in numbered}}}
    return {}


def _as_go_writes(value):
    text = json.dumps(value, separators=(",", ":"), ensure_ascii=False)
    return text.translate({ord(char): f"\\u{ord(char):04x}" for char in "&<>"})


def istio(pod):
    originals = {}
    annotations = pod["metadata"].get("annotations", {})
    rewrites = annotations.get("sidecar.istio.io/rewriteAppHTTPProbers") != "false"
    for container in _all_containers(pod) if rewrites else ():
        for field, word in _PROBES.items():
            path = f"/app-health/{container['name']}/{word}"
            originals |= _rewrite(container, container.get(field, {}), path)
        for field, hook in container.get("lifecycle", {}).items():
            path = f"/app-lifecycle/{container['name']}/{field.lower()}z"
            originals |= _rewrite(container, hook, path)
    variables(pod)
    image = "docker.io/istio/proxyv2:1.28.0"
    probers = [{"name": "ISTIO_KUBE_APP_PROBERS", "value": _as_go_writes(originals)}]
    _put_in_front(
        pod,
        {"name": "istio-init", "image": image, "args": ["istio-iptables"],
         "securityContext": _NET_ADMIN},
        {"name": "istio-proxy", "image": image, "args": ["proxy", "sidecar"],
         "restartPolicy": "Always", "securityContext": {"runAsUser": 1337},
         "ports": [{"containerPort": 15090}], "env": probers if originals else [],
         "readinessProbe": {"httpGet": {"path": "/healthz/ready", "port": 15021}}},
    )  # fmt: skip


def linkerd(pod):
    variables(pod)
    init = {"name": "linkerd-init", "image": "cr.l5d.io/linkerd/proxy-init:v2.4.3"}
    _put_in_front(pod, init | {"securityContext": _NET_ADMIN})
    pod["spec"]["containers"].insert(0, {
        "name": "linkerd-proxy", "image": "cr.l5d.io/linkerd/proxy:edge-25.10.1",
        "securityContext": {"runAsUser": 2102}, "ports": [{"containerPort": 4143}],
        "livenessProbe": {"httpGet": {"path": "/live", "port": 4191}},
    })  # fmt: skip


MESHES = {"istio": istio, "linkerd": linkerd, "variables": variables}


def meshed(name, pod):
    """Return a pod after a command such as `istioctl kube-inject`."""
    pod = copy.deepcopy(pod)
    MESHES[name](pod)
    return pod


class _Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        pod = meshed(request["object"]["metadata"]["labels"][LABEL], request["object"])
        patch = json.dumps([{"op": "replace", "path": "/spec", "value": pod["spec"]}])
        review["response"] = {
            "uid": request["uid"], "allowed": True, "patchType": "JSONPatch",
            "patch": base64.b64encode(patch.encode()).decode(),
        }  # fmt: skip
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


# The label `test.example/order` of a pod -> the name of the configuration, by which the API server
# sorts webhooks, and whether the webhook is called again after others have changed the pod.
ORDERS = {
    "before": ("a-mesh", "Never"),
    "after": ("z-mesh", "Never"),
    "last": ("z-mesh-again", "IfNeeded"),
}


@contextmanager
def mesh_webhooks(api, folder):
    """Apply the mesh that a pod's label names, before or after the webhook of Epochgate."""
    ca = Authority(folder)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*ca.issue("mesh"))
    with ThreadingHTTPServer(("127.0.0.1", 0), _Webhook) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        client = {
            "url": f"https://127.0.0.1:{server.server_port}/",
            "caBundle": base64.b64encode(ca.file.read_bytes()).decode(),
        }
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
        kind = "MutatingWebhookConfiguration"
        try:
            for order, (name, again) in ORDERS.items():
                webhook = {
                    "name": "mesh.test.example", "admissionReviewVersions": ["v1"],
                    "sideEffects": "None", "reinvocationPolicy": again, "clientConfig": client,
                    "rules": [rule | {"operations": ["CREATE"]}],
                    "objectSelector": {"matchLabels": {"test.example/order": order}},
                }  # fmt: skip
                api.create({"kind": kind, "metadata": {"name": name}, "webhooks": [webhook]})
            yield
        finally:
            for name, _ in ORDERS.values():
                api.delete(kind, name)
            server.shutdown()
