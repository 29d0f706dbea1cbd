"""Runs `epochgate run injector` on 127.0.0.1."""

import json
import os
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path


def review(pod, operation="CREATE"):
    request = {
        "uid": "705ab4f5", "kind": {"group": "", "version": "v1", "kind": "Pod"},
        "operation": operation, "namespace": "models", "object": pod,
    }  # fmt: skip
    return {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}


@dataclass
class Injector:
    process: subprocess.Popen
    log: Path
    port: int = 0
    status_port: int = 0

    def lines(self, event):
        complete = self.log.read_text().split("\n")[:-1]
        return [line for line in map(json.loads, complete) if line["event"] == event]

    def wait_for(self, event):
        for _ in range(3000):
            if found := self.lines(event):
                return found[0]
            try:
                self.process.wait(0.02)
            except subprocess.TimeoutExpired:
                continue
            break
        raise AssertionError(f"no line {event} in:\n{self.log.read_text()}")


@contextmanager
def running_injector(config):
    addresses = {f"EPOCHGATE_LISTEN__{port}": "127.0.0.1:0" for port in ("WEBHOOK", "STATUS")}
    log = config.with_suffix(".log")
    command = [sys.executable, "-m", "sidecar", "run", "injector", "--config", config]
    with (
        log.open("w") as output,
        subprocess.Popen(
            command, env=os.environ | addresses, stdout=output, stderr=output
        ) as child,
    ):
        try:
            injector = Injector(child, log)
            injector.port, injector.status_port = (
                int(injector.wait_for(event)["address"].rpartition(":")[2])
                for event in ("listening", "status_listening")
            )
            yield injector
        finally:
            child.kill()
