"""A policy and a route table in YAML, and the errors that a changed file causes."""

from pathlib import Path

import pytest

from sidecar.policy.manifests import loader
from sidecar.policy.manifests.manifest import ResourceError

POLICY = """\
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: p}
spec:
  failurePolicy: Fail
  rules:
    - name: chat
      action: permit
      methods: [POST]
      paths: ["/v1/**"]
      headers: [{name: x-tier, value: "1"}]
      inFlight: cut
    - {name: rest, action: deny, paths: [/**]}
"""
ROUTES = """\
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: r}
spec:
  upstreams: {model: "127.0.0.1:8000", six: "[::1]:9"}
  routes: [{name: all, paths: [/**], upstream: model}]
  exempt: [{target: /health, upstream: six}]
"""


def found(file: Path, text: str, kind: str) -> list[str]:
    """Return the errors of a file, without its name; there must be some."""
    file.write_text(text)
    with pytest.raises(ResourceError) as caught:
        loader.load(file, kind)
    return [str(problem).removeprefix(f"{file}:") for problem in caught.value.problems]
