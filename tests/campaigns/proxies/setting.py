"""Real proxies with the files of deploy/proxies, between a client, a real sidecar and a service."""

import contextlib
import json
import re
import signal
import sysconfig
import urllib.request

import yaml

from sidecar.deployment.local_fleet import fleet as local_fleet
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.processes import HOST, Process, free_ports, listens
from tests.campaigns.proxies import clients
from tests.campaigns.proxies.service import GRPC_SERVICE, Service
from tests.support import programs
from tests.support.paths import ROOT

EXAMPLES = ROOT / "deploy" / "proxies"
FILES = {
    "envoy-http": ["envoy/http.yaml"],
    "envoy-grpc": ["envoy/grpc.yaml"],
    "nginx": ["nginx/nginx.conf"],
    "caddy": ["caddy/Caddyfile"],
    "traefik": ["traefik/traefik.yaml", "traefik/dynamic.yaml"],
}
PROXIES = list(FILES)
ENVOYS = PROXIES[:2]
ONE_PROCESS = "daemon off; master_process off;"

# Edits of the examples: old text -> new text.
_ENVOY_OPEN = {"failure_mode_allow: false": "failure_mode_allow: true", "0.5s": "20s"}
_ENVOY_BODY = {"# with_request_body:": "with_request_body:"}
# The usual ways to keep a service available while its authorization service is down. The long
# timeout keeps a busy machine from turning a denial into a failure of the gate.
FAIL_OPEN = {
    "envoy-http": _ENVOY_OPEN,
    "envoy-grpc": _ENVOY_OPEN,
    "nginx": {
        "error_page 500 = @unavailable;": "error_page 500 502 503 504 = @open;",
        "location @denied {": "location @open { proxy_pass http://model; }\nlocation @denied {",
        "500ms": "20s",
    },
    "caddy": {
        "\troute {": "\thandle_errors {\nreverse_proxy 127.0.0.1:8000\n}\nroute {",
        "500ms": "20s",
    },
    "traefik": {
        "middlewares: [": "middlewares: [open, ",
        "  middlewares:\n": "  middlewares:\n    open:\n"
        "      errors: {status: [500-599], service: model}\n",
        "500ms": "20s",
    },
}
WITH_BODY = {
    "envoy-http": _ENVOY_BODY,
    "envoy-grpc": _ENVOY_BODY,
    "traefik": {"# forwardBody:": "forwardBody:", "# maxBodySize:": "maxBodySize:"},
}

ENCODED = "/v1/models/a%2Fb"  # no wildcard matches such a path
RULES = [
    {"name": "admin", "action": "deny", "paths": ["/v1/admin", f"/{GRPC_SERVICE}/Unload"]},
    {"name": "banned", "action": "deny", "paths": ["/**"],
     "headers": [{"name": "tenant", "value": "banned"}]},
    {"name": "post", "action": "permit", "methods": ["POST"],
     "paths": [clients.CHAT, f"/{GRPC_SERVICE}/*"]},
    {"name": "websocket", "action": "permit", "methods": ["GET"], "paths": ["/v1/realtime"],
     "headers": [{"name": "upgrade", "value": "websocket"}]},
    {"name": "get", "action": "permit", "methods": ["GET", "HEAD"],
     "paths": ["/v1/*", "/v1/models/*", ENCODED]},
]  # fmt: skip


def _command(kind, folder, file):
    if kind in ENVOYS:
        envoy = programs.require(f"{sysconfig.get_path('purelib')}/envoy/_bin/envoy")
        return [envoy, "-c", file, "--concurrency", "1", "--disable-hot-restart", "-l", "warn"]
    return [programs.require(kind), *{
        "nginx": ["-e", "stderr", "-p", folder, "-c", file, "-g", ONE_PROCESS],
        "caddy": ["run", "--config", file],
        "traefik": [f"--configFile={file}"],
    }[kind]]  # fmt: skip


class Proxy(Process):
    """A proxy whose files differ from the examples only in their ports, and in `edits`."""

    def __init__(self, kind, folder, ports, edits):
        self.kind, self.folder = kind, folder
        self.port, relay = free_ports(2)
        ports = {**ports, "8080": self.port, "8081": relay}
        folder.mkdir()
        texts = {name.split("/")[1]: (EXAMPLES / name).read_text() for name in FILES[kind]}
        for old, new in edits.items():
            assert any(old in text for text in texts.values()), f"{kind} has no {old!r}"
            texts = {name: text.replace(old, new) for name, text in texts.items()}
        for name, text in texts.items():
            (folder / name).write_text(_with_ports(text, ports))
        homes = [f"XDG_{name}_HOME={folder}" for name in ("DATA", "CONFIG")]
        command = ["env", "-C", folder, *homes, *_command(kind, folder, next(iter(texts)))]
        super().__init__(kind, command, folder.with_suffix(".log"))

    def send(self, *arguments, **options):
        return clients.send(self.port, clients.message(*arguments, **options))


def _with_ports(text, ports):
    text = text.replace("0.0.0.0", HOST)
    return re.sub(rf"\b({'|'.join(ports)})\b", lambda found: str(ports[found[0]]), text)


class Setting:
    """A fleet with one sidecar that answers proxies, and the service behind the proxies."""

    def __init__(self, folder, stack, **policy):
        self._folder, self._stack = folder, stack
        self._count = 0
        self.service = stack.enter_context(Service())
        http, grpc, self._status = free_ports(3)
        self._ports = {
            "17002": grpc, "17003": http, "17011": self._status,
            "8000": self.service.port, "8001": self.service.grpc_port,
        }  # fmt: skip
        self.fleet = fleet = local_fleet.Fleet(folder, "proxies", Timing(ttl=15_000))
        example = _with_ports((EXAMPLES / "sidecar.yaml").read_text(), self._ports)
        self.sidecar = fleet.add_sidecar("sidecar")
        self.sidecar.spec = {
            **self.sidecar.spec,
            "listen": yaml.safe_load(example)["spec"]["listen"],
        }
        stack.enter_context(local_fleet.running(fleet))
        fleet.prepare(keys=("beat",))
        fleet.write("policy", "GatePolicy", {"rules": RULES, **policy})
        fleet.write("routes", "RouteTable", {
            "upstreams": {"model": f"{HOST}:{self.service.port}"},
            "routes": [{"name": "model", "paths": ["/**", ENCODED], "upstream": "model"}],
            "exempt": [{"target": "/health", "upstream": "model"}],
        })  # fmt: skip
        for peer in fleet.peers:
            peer.start()
        fleet.command(*fleet.issue_command("policy.yaml"))
        fleet.authority.start()
        self.start_gate()

    def start_gate(self):
        self.sidecar.start()
        self.sidecar.wait_for("an open gate", self._is_open)

    def halt(self):
        key = ("--key", "trust/keys/halt-1.key")
        self.fleet.command("halt", "--config", "authority.yaml", *key, "--reason", "a test")
        self.sidecar.wait_for("a closed gate", lambda: not self._is_open())

    def start_proxies(self, edits=None):
        """Start each proxy as it is shipped, or those in `edits` with these changes."""
        proxies = {}
        for kind, changes in (edits or {kind: {} for kind in PROXIES}).items():
            self._count += 1
            proxy = Proxy(kind, self._folder / f"{kind}-{self._count}", self._ports, changes)
            proxy.start()
            self._stack.callback(proxy.end, signal.SIGKILL)
            proxy.wait_for("its port", lambda port=proxy.port: listens(port))
            proxies[kind] = proxy
        return proxies

    def wait_for_routes(self, proxies):
        """Wait until each proxy forwards; Traefik listens before it has read its routers."""
        for proxy in proxies.values():
            proxy.wait_for("its routes", lambda one=proxy: one.send("GET", "/health").status == 200)
        return proxies

    def decisions(self):
        """Return the decision records of the audit log by their ID."""
        out = self.fleet.command(
            "audit", "query", str(self.sidecar.state / "audit"), "--type", "decision", "-o", "json"
        )
        return {record["decision_id"]: record for record in map(json.loads, out.splitlines())}

    def _is_open(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{HOST}:{self._status}/v1/state", timeout=30) as response:
                return json.load(response)["state"] == "running"
        except OSError:
            return False


@contextlib.contextmanager
def running(folder, **policy):
    with contextlib.ExitStack() as stack:
        yield Setting(folder, stack, **policy)
