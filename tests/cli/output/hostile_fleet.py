"""A fleet whose texts all contain terminal commands, and a newline that forges a line."""

import asyncio
import io
import json
import shutil
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import yaml

from sidecar.authority.governance.governance_log import TILES, GovernanceLog
from sidecar.core.follower.state import FollowerState
from sidecar.core.issuer.events import Entry
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.gate.lease.marks_file import FILE as MARKS
from sidecar.runtime.telemetry import logs
from sidecar.runtime.telemetry.state import describe
from tests.audit import journals
from tests.cli.fleet import Fleet, make_fleet
from tests.runtime.config.builders import SIDECAR
from tests.runtime.telemetry.test_metrics import running
from tests.support import builders
from tests.support.valkey import ValkeyServer

FORGED = "forged"  # no line of output may begin with it
TEXT = f"\x1b[2J\x9b1m\u202e\n{FORGED}\t\r{FORGED}"
PATH = f"/v1/\x9b2J\u202e{FORGED}"  # as canonical JSON holds it, without escapes
UNKNOWN_KEY = json.dumps(TEXT) + ": 1\n"

POLICY = """\
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: p}
spec:
  failurePolicy: Fail
  rules: [{name: chat, action: permit, methods: [POST], paths: ["/v1/**"]}]
"""


class HostileFleet:
    """A fleet in a folder with a hostile name.

    Args:
        base: An empty folder.
        servers: Three peers that run.
    """

    def __init__(self, base: Path, servers: list[ValkeyServer]) -> None:
        self.folder = base / TEXT
        self.folder.mkdir()
        self.fleet: Fleet = make_fleet(self.folder, servers)
        self._write_configuration(servers)
        self._write_policies()
        self._write_audit_log()
        self._write_governance_log()
        self._write_evidence()
        self._write_signed_objects()
        for server in servers:
            report = builders.report_bytes(1, build=TEXT, state="running")
            server.do("HSET", redis_keys.reports_key("test"), "any", report)

    def path(self, *names: str) -> str:
        """Return the path of a file of the fleet."""
        return str(self.folder.joinpath(*names))

    def _write_configuration(self, servers: list[ValkeyServer]) -> None:
        peers = [{"id": f"r{at}", "url": f"redis://127.0.0.1:{one.port}/0"}
                 for at, one in enumerate(servers)]  # fmt: skip
        spec = {
            "trust": {"file": "trust.json"}, "state": {"dir": "."}, "keys": {"beat": "beat-1.key"},
            "beat": {"ttl": "4s"}, "peers": peers,
        }  # fmt: skip
        document = {"apiVersion": "epochgate.io/v1alpha1", "kind": "AuthorityConfig", "spec": spec}
        (self.folder / "authority.yaml").write_text(yaml.safe_dump(document))
        good = SIDECAR + "  intercept: {ports: [8000]}\n"
        (self.folder / "sidecar.yaml").write_text(good)
        (self.folder / "wrong-sidecar.yaml").write_text(good + "  " + UNKNOWN_KEY)

    def _write_policies(self) -> None:
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": TEXT, "namespace": TEXT}}
        pod["spec"] = {"containers": [{"name": TEXT, "image": "vllm"}]}
        (self.folder / "pod.json").write_text(json.dumps(pod))
        (self.folder / "policy.yaml").write_text(POLICY)
        (self.folder / "wrong-policy.yaml").write_text(POLICY + "  " + UNKNOWN_KEY)
        (self.folder / "commented.yaml").write_text(f"# \u202e{FORGED}\n" + POLICY)
        (self.folder / "type.json").write_text(json.dumps({"_type": TEXT}))

    def _write_audit_log(self) -> None:
        folder = self.folder / "audit"
        journals.make_journal(folder, records=4, signed=3)
        segment = folder / "00000000.jsonl"
        segment.write_bytes(segment.read_bytes().replace(b"/v1/chat", PATH.encode()))
        for name in ("good-audit", f"several-audits/a\x1b\n{FORGED}", "several-audits/other"):
            journals.make_journal(self.folder / name, records=4, signed=3)

    def _write_governance_log(self) -> None:
        async def write() -> None:
            log = logs.setup("error", io.StringIO(), lambda _: None)
            signer = builders.signer(Role.LOG)
            governance_log = GovernanceLog(self.folder / "governance", signer, "test", log)
            governance_log.write_start()
            entry = {"number": 1, "sha256": "0" * 64, "by": ["k" * 64], "reason": TEXT}
            governance_log._append(Entry("epoch", entry))
            governance_log.finish()
            await governance_log.run()
            governance_log._journal.close()

        asyncio.run(write())
        shutil.move(self.folder / "governance" / TILES, self.folder / "tiles")

    def _write_evidence(self) -> None:
        trust = builders.make_trust()
        state = FollowerState(trust, None)
        epoch = builders.make_epoch(trust)
        for interval_ms in (500, 501):
            raw = builders.beat_bytes(trust, epoch, seq=7, interval_ms=interval_ms)
            conflict = state.check_equivocation(builders.open_beat(raw, trust), raw)
        state.latch(conflict)
        (self.folder / MARKS).write_bytes(state.encode())

    def _write_signed_objects(self) -> None:
        """Publish an epoch and a halt, and write a draft of a trust document and two proofs."""
        config = ("--config", self.path("authority.yaml"))
        halt, epoch = (self.fleet.keys(role, 1, 2) for role in (Role.HALT, Role.EPOCH))
        files = ("--policy", self.path("policy.json"), "--routes", self.path("routes.json"))
        proof = self.path("proof.json")
        for arguments in (
            ("halt", "--reason", TEXT, "--by", TEXT, *halt, *config),
            ("epoch", "issue", *files, "--reason", TEXT, "--out", self.path("epoch.json"), *epoch,
             *config),
            ("trust", "set", "--expires", "30d", "--out", self.path("draft.json"), *config),
            ("proof", "get", self.path("good-audit"), "1", "-O", proof),
        ):  # fmt: skip
            done = self.fleet.run(*arguments)
            assert done.exit_code == 0, done.output
        renamed = (
            Path(proof).read_text().replace(journals.ORIGIN, f"epochgate/\x9b2J\u202e{FORGED}")
        )
        (self.folder / "renamed.json").write_text(renamed)


class HostileServer:
    """A status port that reports hostile text; below /raw it isn't HTTP at all."""

    def __init__(self) -> None:
        state = {**describe(running(), builders.now()), "reason": TEXT, "instance": TEXT,
                 "peers": {TEXT: {"result": TEXT, "problem": TEXT}}}  # fmt: skip

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                if self.path.startswith("/raw"):
                    self.wfile.write(f"{TEXT} {TEXT}\r\n\r\n".encode())
                    return
                body = json.dumps(state, ensure_ascii=False).encode()
                self.send_response(200)
                self.send_header("content-length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        self._server = HTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        self._thread = threading.Thread(target=self._server.serve_forever)
        self._thread.start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()
