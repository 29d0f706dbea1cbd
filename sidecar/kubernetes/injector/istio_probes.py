"""Restores the probes and hooks that Istio's injector has rewritten.

Istio would send them to the service through the gate. It leaves them alone if Epochgate's injector
has run first, so restoring them gives the same pod in both orders. This is the first part of rule 5
in deploy/helm/files/pod.yaml.
"""

import re
from collections.abc import Iterator

import msgspec

from sidecar.kubernetes.injector.template import Object

_PROXY = "istio-proxy"
_VARIABLE = "ISTIO_KUBE_APP_PROBERS"
_REWRITTEN_PATH = re.compile(r"/app-(health|lifecycle)/[a-z0-9-]+/[a-z]+")
# The admission policy has no JSON parser, and cannot read these characters.
_UNREADABLE = re.compile(r'["\\\x00-\x1f\u2028\u2029]')


class _Action(msgspec.Struct):
    port: int
    path: str = ""
    scheme: str = "HTTP"
    service: str | None = None


class _Original(msgspec.Struct, rename="camel"):
    http_get: _Action | None = None
    tcp_socket: _Action | None = None
    grpc: _Action | None = None


def restore(containers: list[Object]) -> None:
    """Put back the original handlers, and remove Istio's list of them if none needs it any more."""
    for proxy in containers:
        variables = proxy.get("env") or []
        text = "".join(one.get("value") or "" for one in variables if one["name"] == _VARIABLE)
        if proxy["name"] != _PROXY or not text:
            continue
        try:
            originals = msgspec.json.decode(text, type=dict[str, _Original])
        except msgspec.DecodeError:
            originals = {}
        restored = [
            _restore(handler, originals.get(handler["httpGet"]["path"], _Original()))
            for handler in _rewritten(containers)
        ]
        if restored and all(restored):  # a second injection finds none of them
            proxy["env"] = [one for one in variables if one["name"] != _VARIABLE]


def _rewritten(containers: list[Object]) -> Iterator[Object]:
    for container in containers:
        hooks = container.get("lifecycle") or {}
        probes = [container.get(f"{kind}Probe") for kind in ("startup", "liveness", "readiness")]
        for handler in filter(None, (*probes, hooks.get("postStart"), hooks.get("preStop"))):
            if _REWRITTEN_PATH.fullmatch((handler.get("httpGet") or {}).get("path") or ""):
                yield handler


def _restore(handler: Object, original: _Original) -> bool:
    action = original.http_get or original.tcp_socket or original.grpc
    if action is None or _UNREADABLE.search(action.path + (action.service or "")):
        return False
    if original.http_get:  # Istio leaves the host and the headers in the handler
        handler["httpGet"] |= {"path": action.path, "port": action.port, "scheme": action.scheme}
        return True
    del handler["httpGet"]
    if original.tcp_socket:
        handler["tcpSocket"] = {"port": action.port}
    else:
        handler["grpc"] = {"port": action.port, "service": action.service or ""}
    return True
