"""A small client for the Kubernetes API. A call takes milliseconds, where kubectl takes 100 ms.

Objects are plain dictionaries. A kind is named as in a manifest, for example `Deployment`.
"""

import http.client
import json
import socket
import ssl
import threading
import time
from contextlib import suppress
from urllib.parse import urlencode

_PATCH_TYPES = {
    "merge": "application/merge-patch+json",
    "strategic": "application/strategic-merge-patch+json",
    "json": "application/json-patch+json",
    "apply": "application/apply-patch+yaml",
}


class ApiError(Exception):
    """The API server refused a request. `message` is what kubectl would print."""

    def __init__(self, status, message):
        super().__init__(f"{status}: {message}")
        self.status, self.message = status, message


class Api:
    """One user's client. Threads may share it, because each has a connection of its own."""

    def __init__(self, port, certificate, token):
        self.port, self._token = port, token
        self._tls = ssl.create_default_context(cafile=certificate)
        self._local = threading.local()
        self._connections = []
        self._kinds = {}

    @property
    def warnings(self):
        """The warnings in the last answer that this thread got."""
        return self._local.warnings

    def _connect(self, timeout=60):
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self.port, context=self._tls, timeout=timeout
        )
        self._connections.append(connection)
        return connection

    def request(self, method, path, body=None, headers=None, **query):
        """Return the answer, decoded if it is JSON, or raise ApiError."""
        query = {name: value for name, value in query.items() if value is not None}
        headers = {
            "Authorization": f"Bearer {self._token}",
            "Content-Type": "application/json",
            **(headers or {}),
        }
        connection = getattr(self._local, "connection", None) or self._connect()
        self._local.connection = connection
        if time.monotonic() - getattr(self._local, "used", 0) > 60:
            connection.close()  # the server closes it after 90 idle seconds
        self._local.used = time.monotonic()
        try:
            sent = None if body is None else json.dumps(body)
            connection.request(method, f"{path}?{urlencode(query)}", sent, headers)
            response = connection.getresponse()
            answer = response.read().decode()
        except (OSError, http.client.HTTPException):
            connection.close()
            raise
        self._local.warnings = response.headers.get_all("Warning", [])
        if "json" in response.headers.get("Content-Type", ""):
            answer = json.loads(answer)
        if response.status >= 400:
            message = answer.get("message", answer) if isinstance(answer, dict) else answer
            raise ApiError(response.status, message)
        return answer

    def _discover(self):
        versions = ["v1"]
        for group in self.request("GET", "/apis")["groups"]:
            versions += [version["groupVersion"] for version in group["versions"]]
        for version in versions:
            root = "/api/v1" if version == "v1" else f"/apis/{version}"
            for found in self.request("GET", root)["resources"]:
                if "/" not in found["name"]:
                    entry = (version, root, found["name"], found["namespaced"])
                    self._kinds.setdefault(found["kind"], entry)

    def version_of(self, kind):
        """Return the `apiVersion` that this server prefers for a kind, or None if it has none."""
        if kind not in self._kinds:
            self._discover()
        return self._kinds.get(kind, [None])[0]

    def path(self, kind, name=None, namespace=None, subresource=None):
        if self.version_of(kind) is None:
            raise ApiError(404, f"the server has no kind {kind}")
        _, root, plural, namespaced = self._kinds[kind]
        scope = f"namespaces/{namespace}" if namespaced and namespace else None
        return "/".join(part for part in (root, scope, plural, name, subresource) if part)

    def _path_of(self, item, name, namespace, subresource=None):
        namespace = namespace or item["metadata"].get("namespace")
        return self.path(item["kind"], name, namespace, subresource)

    def create(self, item, namespace=None, *, dry_run=False, headers=None):
        """Return the object as the server stores it. Unknown fields are errors."""
        path = self._path_of(item, None, namespace)
        item = {"apiVersion": self.version_of(item["kind"]), **item}
        query = {"dryRun": "All" if dry_run else None, "fieldValidation": "Strict"}
        return self.request("POST", path, item, headers, **query)

    def apply(self, item, namespace=None, *, dry_run=False):
        """Create or change an object, as `kubectl apply --server-side` does."""
        path = self._path_of(item, item["metadata"]["name"], namespace)
        item = {"apiVersion": self.version_of(item["kind"]), **item}
        query = {"dryRun": "All" if dry_run else None, "fieldManager": "tests", "force": "true"}
        return self.request("PATCH", path, item, {"Content-Type": _PATCH_TYPES["apply"]}, **query)

    def refusal(self, item, namespace=None):
        """Return why the server would not create an object, or None if it would."""
        try:
            self.create(item, namespace, dry_run=True)
        except ApiError as error:
            return error.message
        return None

    def get(self, kind, name, namespace=None):
        """Return an object, or None if it does not exist."""
        try:
            return self.request("GET", self.path(kind, name, namespace))
        except ApiError as error:
            if error.status != 404:
                raise
            return None

    def list(self, kind, namespace=None, *, labels=None):
        """Return the objects of one namespace or of all. `labels` is a selector such as `a=b`."""
        return self.request("GET", self.path(kind, None, namespace), labelSelector=labels)["items"]

    def patch(
        self, kind, name, change, namespace=None, *, subresource=None, how="merge", dry_run=False
    ):
        """Change an object. `how` is `merge`, `strategic` or `json`."""
        path = self.path(kind, name, namespace, subresource)
        headers = {"Content-Type": _PATCH_TYPES[how]}
        return self.request("PATCH", path, change, headers, dryRun="All" if dry_run else None)

    def delete(self, kind, name, namespace=None, *, grace_seconds=None):
        """Delete an object if it exists."""
        path = self.path(kind, name, namespace)
        try:
            self.request("DELETE", path, gracePeriodSeconds=grace_seconds)
        except ApiError as error:
            if error.status != 404:
                raise

    def watch(self, kind):
        """Return a Watch of this kind in all namespaces."""
        connection = self._connect(timeout=None)
        headers = {"Authorization": f"Bearer {self._token}"}
        # Without a version, the server would wait for a notification that etcd 3.4 does not send.
        connection.request("GET", f"{self.path(kind)}?watch=1&resourceVersion=0", headers=headers)
        return Watch(connection)

    def close(self):
        while self._connections:
            self._connections.pop().close()


class Watch:
    """Pairs of `ADDED`, `MODIFIED` or `DELETED` and an object. Existing objects come first."""

    def __init__(self, connection):
        self._connection, self._socket = connection, connection.sock

    def __iter__(self):
        with (
            suppress(OSError, http.client.HTTPException),
            self._connection.getresponse() as response,
        ):
            for line in response:
                if line.endswith(b"\n"):
                    event = json.loads(line)
                    assert event["type"] != "ERROR", event["object"]
                    yield event["type"], event["object"]
        self._connection.close()

    def end(self):
        """End the iteration from another thread."""
        with suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # below TLS, which is in use
