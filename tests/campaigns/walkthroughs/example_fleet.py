"""The folder and the running fleet that the examples of the docs and of `--help` assume."""

import json
import re
import shutil

from sidecar.core import canonical
from sidecar.deployment.local_fleet import configuration
from sidecar.deployment.local_fleet.processes import valkey_server
from sidecar.deployment.scaffold import policies, specs
from sidecar.policy.manifests.loader import load_policy
from sidecar.runtime.config.sections import Address
from tests.campaigns.walkthroughs.terminal import Terminal
from tests.support.paths import ROOT

AUDIT = "/var/lib/epochgate/audit"
GOVERNANCE = "state/authority-1"
PEER_PORTS = (6379, 6380, 6381)
REQUEST = "curl -si http://127.0.0.1:17001/v1/models"
# Files that the example of one command writes for that of another.
HANDED_ON = {"epoch.json", "proof.json"}
# The test is root in its namespaces, and is itself in the place of the pod.
STAND_INS = """
sudo() { "$@"; }
kubectl() { while [ "$1" != -- ]; do shift; done; shift; "${@/#\\/etc\\/epochgate/.}"; }
"""


class ExampleFleet:
    """Three peers, an authority that is also a witness, a sidecar and a service."""

    def __init__(self, base):
        self.terminal = Terminal(base, isolated=True)
        self._folder = base / "fleet"
        self._pids = {}

    def start(self):
        self._write_files()
        run = self.terminal.run
        run(f"{STAND_INS}\nset -o pipefail; mount -t tmpfs none /var/lib && cd fleet")
        for port in PEER_PORTS:
            run(f"{valkey_server()} --bind 127.0.0.1 --port {port} --save '' &")
        self.terminal.serve_chat(8000)
        run("epochgate trust init --domain prod --out . --witness-keys 1")
        for role in ("authority", "sidecar"):
            self._pids[role] = int(run(f"epochgate run {role} --config {role}.yaml >&- & echo $!"))
        run("epochgate epoch issue --policy policy.yaml --routes routes.yaml")
        response = self.terminal.until(REQUEST, "decision: permit")
        self._headers = dict(re.findall(r"^x-epochgate-(\S+): (.*)", response, re.MULTILINE))
        self._files = {path.name for path in self._folder.iterdir()} | HANDED_ON
        return self

    def _write_files(self):
        (self._folder / ".epochgate").mkdir(mode=0o700, parents=True)
        context = re.search(r"```yaml\n([^`]*)", (ROOT / "docs/context.md").read_text())[1]
        (self._folder / ".epochgate/context.yaml").write_text(context)
        logged = 'INFO:     127.0.0.1:4711 - "GET /v1/models HTTP/1.1" 200 OK\n'
        (self._folder / "access.log").write_text(logged)
        shutil.copytree(ROOT / "policies", self._folder / "policies")
        for name, text in policies.files("openai", Address("127.0.0.1", 8000)).items():
            with_receipts = text.replace("  rules:", "  audit: {receipts: true}\n  rules:")
            (self._folder / name).write_text(with_receipts)
        peers = specs.peer_entries([f"redis://127.0.0.1:{port}" for port in PEER_PORTS], "", None)
        authority = specs.authority(1, peers, 17012, 17013)
        authority["keys"] = {role: f"keys/{role}-1.key" for role in ("beat", "log", "witness")}
        sidecar = specs.sidecar("chat", "eu", peers, specs.INBOUND, 17011) | {
            "state": {"dir": "/var/lib/epochgate"},
            "audit": {"witnesses": [{"url": "http://127.0.0.1:17013"}]},
            "intercept": {"ports": [9100]},
            "drain": {"delay": "0s"},
        }
        configuration.write(self._folder / "authority.yaml", "AuthorityConfig", "prod", authority)
        configuration.write(self._folder / "sidecar.yaml", "SidecarConfig", "prod", sidecar)

    def prepare(self, command):
        """Bring about what a command presupposes, and return it with its values filled in."""
        run = self.terminal.run
        if role := re.match(r"epochgate run (\w+)", command):
            self.terminal.end(self._pids[role[1]])
        if "intercept check" in command and "unshare" not in command:
            run("epochgate intercept install")
        if command == "epochgate clear":
            self._halt()
        if re.search("proof |audit (export|prove)", command):  # a witnessed checkpoint is needed
            self.terminal.until(
                f"epochgate proof get {AUDIT} {self._headers['decision-id']} -O ../proof.json && "
                f"epochgate proof verify ../proof.json --key-file {AUDIT}/log.vkey "
                "--trust trust.json && echo ready", "ready\n",
            )  # fmt: skip
        if re.search("audit (verify .*--governance|report)", command):
            listed = f"epochgate audit verify {AUDIT} --governance {GOVERNANCE} --trust trust.json"
            self.terminal.until(listed, "verdict: complete")
        values = {
            "GOVERNANCE_FOLDER": lambda: GOVERNANCE,
            "DIGEST_KEY_FILE": lambda: "/var/lib/epochgate/digest.key",
            "IDS_FILE": self._decision_ids,
            "AUDIT_FOLDER|PLANNER_LOG|SEARCH_LOG": lambda: AUDIT,
            "LOG_KEY_FILE": lambda: f"{AUDIT}/log.vkey",
            "AUTHORITY_URL": lambda: "http://127.0.0.1:17013",
            "MODEL_FOLDER": lambda: "policies",
            "DECISION_ID": lambda: self._headers["decision-id"],
            "RECEIPT": lambda: self._headers["receipt"],
            "HALT_ID|EVIDENCE": self._halt,
            "KEYID": lambda: json.loads((self._folder / "keys/epoch-3.key").read_text())["keyid"],
            "POLICY_DIGEST": lambda: canonical.digest(load_policy(self._folder / "policy.yaml")),
            "OLD": lambda: "trust.json",
            "NEW": self._next_trust,
            "CODE": lambda: "EG102",
        }
        for names, value in values.items():
            command = re.sub(rf"\b({names})\b", lambda _, value=value: value(), command)
        return command

    @staticmethod
    def outside(command):
        """Let `up` create a context of its own, because this folder has that of the fleet."""
        command = command.removeprefix("kubectl exec POD -c epochgate -- ")
        return f"env EPOCHGATE_CONTEXT=../gate {command}" if "epochgate up" in command else command

    def _next_trust(self):
        self.terminal.run("epochgate trust renew --out next.json && epochgate trust sign next.json")
        return "next.json"

    def _decision_ids(self):
        (self._folder / "ids.txt").write_text(self._headers["decision-id"] + "\n")
        return "ids.txt"

    def _halt(self):
        return re.search(r"halt_id: (\w+)", self.terminal.run("epochgate halt --reason test"))[1]

    def remove_new_files(self):
        """Remove what earlier examples wrote, since each reader starts with one of them."""
        for path in self._folder.iterdir():
            if path.name not in self._files:
                shutil.rmtree(path) if path.is_dir() else path.unlink()

    def close(self):
        self.terminal.close()
