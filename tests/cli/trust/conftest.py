"""An operator who types commands in the folder of a fleet with real peers."""

import shlex

import pytest

from sidecar.core.objects.trust import Mark
from sidecar.core.peers import redis_keys
from sidecar.runtime.host import clock
from tests.cli.fleet import make_fleet
from tests.support import builders


class Operator:
    def __init__(self, fleet):
        self.fleet = fleet
        self.epoch = None

    def run(self, line, status=0):
        """Run a command; the word PEERS stands for --trust and --peer."""
        result = self.fleet.run(*shlex.split(line.replace("PEERS", shlex.join(self.fleet.peers()))))
        assert result.exit_code == status, result.output
        return result

    def sign(self, version):
        keys = "--key root-1.key --key root-2.key"
        return self.run(f"trust sign trust-{version}.draft.json --previous trust.json {keys}")

    def enact(self, version, options=""):
        self.sign(version)
        return self.run(f"trust publish trust-{version}.draft.json PEERS {options}")

    def put(self, *command):
        for server in self.fleet.servers:
            server.do(*command)

    def put_epoch(self):
        raw = builders.epoch_bytes(self.fleet.trust, self.epoch)
        self.epoch = builders.open_epoch(raw, self.fleet.trust)
        self.put("SET", redis_keys.epoch_key("test", self.epoch.sha256), raw)
        self.put("SET", redis_keys.head_key("test"), self.epoch.sha256)

    def put_running_fleet(self):
        """Store a beat of the first beat key and a report, and return the name of the instance."""
        self.put_epoch()
        now, name = clock.now().wall, builders.report_body(1).instance
        raw = builders.beat_bytes(self.fleet.trust, self.epoch, issued_at=now, ttl_ms=60_000)
        issuer = builders.open_beat(raw, self.fleet.trust).issuer
        self.put("SET", redis_keys.beat_key("test", issuer), raw)
        mark = Mark(seq=self.epoch.seq, sha256=self.epoch.sha256)
        report = builders.report_bytes(1, sent_at=now, epoch=mark)
        self.put("HSET", redis_keys.reports_key("test"), name, report)
        return name


@pytest.fixture
def operator(valkeys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Operator(make_fleet(tmp_path, valkeys))
