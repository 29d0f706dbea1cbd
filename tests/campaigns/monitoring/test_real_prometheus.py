"""A real Prometheus scrapes a real fleet, with the shipped alert rules and dashboard queries.

The fleet is first healthy, and then has one fault after another. The rules are used unchanged, so
an alert counts as soon as it is pending. `deploy/prometheus/alerts_test.yaml` tests how long each
alert stays pending.
"""

import contextlib
import json
import math
import os
import re
import shutil
import signal
import struct
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

import pytest
import yaml

from sidecar.deployment.local_fleet import processes
from sidecar.deployment.local_fleet.configuration import Timing
from sidecar.deployment.local_fleet.fleet import Fleet, running
from sidecar.deployment.local_fleet.peer import Peer
from sidecar.deployment.local_fleet.processes import HOST, Process
from tests.campaigns.monitoring import queries
from tests.support.paths import ROOT
from tools import runbook_pages

pytestmark = pytest.mark.short_lease

LIMIT_S = 90
LOOPBACK = urllib.request.build_opener(urllib.request.ProxyHandler({}))
CHAT, FORBIDDEN = "/v1/chat/completions", "/v1/forbidden"
# On a healthy fleet without denials, only these queries of the dashboards return nothing.
ONLY_WITH_FAULTS = re.compile(
    r"Firing alerts|Sidecars that deny all|Holds|Denials by reason|Failed reads|Conditions"
)


class Prometheus(Process):
    def __init__(self, folder):
        self.url, self.file = f"http://{HOST}:{processes.free_ports(1)[0]}", folder / "scrape.yaml"
        command = [
            "prometheus", f"--config.file={self.file}", f"--storage.tsdb.path={folder}/tsdb",
            f"--web.listen-address={self.url.removeprefix('http://')}",
            f"--web.external-url={self.url}", f"--web.user-assets={ROOT}/docs",
        ]  # fmt: skip
        super().__init__("prometheus", command, folder / "prometheus.log")

    def scrape(self, jobs):
        """Start with these targets: job -> instance -> address."""
        self.file.write_text(yaml.safe_dump({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(runbook_pages.RULES)],
            "scrape_configs": [{"job_name": job, "static_configs": [
                {"targets": [address], "labels": {"instance": name}}
                for name, address in targets.items()
            ]} for job, targets in jobs.items()],
        }))  # fmt: skip
        self.start()
        self.wait_for("its port", lambda: any("Server is ready" in one for one in self.lines()))

    def ask(self, path, **parameters):
        url = f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with LOOPBACK.open(url, timeout=LIMIT_S) as response:
            return json.load(response)["data"]

    def query(self, query):
        results = self.ask("query", query=query)["result"]
        return [one for one in results if math.isfinite(float(one["value"][1]))]

    def alerts(self):
        """Return the pending and firing alerts, after checking that their texts are complete."""
        alerts = self.ask("alerts")["alerts"]
        for alert in alerts:
            text = " ".join(alert["annotations"].values())
            assert not re.search(r"error expanding|<no value>|  |^ ", text), alert
        return alerts


class Monitored:
    """A fleet with two sidecars, requests, and a Prometheus."""

    def __init__(self, folder):
        self.fleet = fleet = Fleet(folder, "monitored", Timing(ttl=8000))
        self.sink = Peer(4, processes.free_ports(1)[0], folder)
        sinks = [{"name": "stream", "kind": "redis", "url": self.sink.entry["url"]}]
        self.main = fleet.add_sidecar("main", {"workers": 2, "audit": {"sinks": sinks}})
        tiny = {"segmentSize": "64KiB", "diskBudget": "1MiB"}
        self.clock = folder / "small.clock"
        self.clock.write_bytes(bytes(8))
        shifted = ["env", f"DRILL_CLOCK={self.clock}", f"PYTHONPATH={ROOT}", sys.executable]
        shifted += ["-m", "tests.system.drills.harness.shifted_clock"]
        self.small = fleet.add_sidecar("small", {"audit": tiny}, shifted)
        self.prometheus = Prometheus(folder)
        self.paths = [CHAT]
        self.unanswered = dict(queries.targets())

    def start(self):
        self.fleet.prepare()
        self.sink.start()
        self.fleet.start()
        self.fleet.wait_for_beat()
        for sidecar in self.fleet.sidecars:
            sidecar.start()
            sidecar.wait_until_listening()
            sidecar.wait_for("a permit", lambda sidecar=sidecar: post(sidecar, CHAT) == 200)
        facts = self.fleet.authority.facts()
        authority = next(one["address"] for one in facts if one["event"] == "status_listening")
        sidecars = {one.name: one.status_url.removeprefix("http://") for one in self.fleet.sidecars}
        self.prometheus.scrape({"sidecars": sidecars, "authorities": {"authority": authority}})

    def shift_clock(self, ms):
        with self.clock.open("r+b") as file:
            file.write(struct.pack("q", ms))

    def until(self, find_missing):
        """Send requests until nothing is missing."""
        deadline = time.monotonic() + LIMIT_S
        while missing := find_missing():
            assert time.monotonic() < deadline, missing
            for path in self.paths:
                post(self.main, path)
            time.sleep(0.1)  # Prometheus sends no event after a scrape

    def until_alerts(self, *names, exactly=False):
        wanted = {f"Epochgate{name}" for name in names}

        def wrong():
            active = {alert["labels"]["alertname"] for alert in self.prometheus.alerts()}
            # The small budget will rightly run out, and so may the disk of this machine.
            active -= {"EpochgateAuditBudgetRunningOut"} - wanted
            return wanted ^ active if exactly else wanted - active

        self.until(wrong)
        self.run_dashboards()

    def run_dashboards(self):
        """Run the queries that have had no result yet, and return those that still have none."""
        for name, target in list(self.unanswered.items()):
            for instance in ("main", "small"):
                results = self.prometheus.query(filled(target["expr"], instance))
                labels = re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", ""))
                assert all(set(labels) <= set(one["metric"]) for one in results), name
                if results:
                    self.unanswered.pop(name, None)
        return list(self.unanswered)


def filled(query, instance):
    """Return a query with the values that Grafana puts in."""
    query = query.replace("$job", ".*").replace("$__rate_interval", "1m")
    return query.replace('=~"$instance"', '=~".*"').replace("$instance", instance)


def post(sidecar, path):
    request = urllib.request.Request(sidecar.url + path, b'{"model": "m"}')
    try:
        with LOOPBACK.open(request, timeout=LIMIT_S) as response:
            response.read()
            return response.status
    except urllib.error.HTTPError as error:
        with contextlib.closing(error):
            return error.code


@pytest.fixture
def monitored(tmp_path):
    if shutil.which("prometheus") is None:
        pytest.skip("needs prometheus (Debian: prometheus)")
    made = Monitored(tmp_path)
    with (
        running(made.fleet),
        contextlib.closing(made.sink.client),
        processes.ending(made.sink, made.prometheus),
    ):
        made.start()
        yield made


def go_through_faults(monitored):
    fleet = monitored.fleet
    monitored.paths = [CHAT, *[FORBIDDEN] * 5]
    monitored.until_alerts("DenialsHigh")
    monitored.sink.end()  # its alert begins a minute later

    worker = next(one["pid"] for one in monitored.main.facts() if one["event"] == "worker_started")
    monitored.paths, paths = [], monitored.paths  # a stopped worker may have accepted a request
    os.kill(worker, signal.SIGSTOP)
    try:
        monitored.until_alerts("WorkerDown")
    finally:
        os.kill(worker, signal.SIGCONT)
    monitored.paths = paths

    fleet.peers[0].end()
    monitored.until_alerts("PeerDown", "QuorumAtRisk")

    # Only permits can fill the budget: denials beyond their share are counted together.
    assert any(post(monitored.small, CHAT) == 503 for _ in range(20_000))
    monitored.until_alerts("AuditDiskFull", "LocalHold", "GateClosed")

    monitored.shift_clock(3000)
    monitored.until_alerts("ClockWrong")

    fleet.upstream.end()
    monitored.paths = [CHAT] * 5
    monitored.until_alerts("UpstreamErrors")

    fleet.command(
        "halt", "--config", "authority.yaml", "--key", "trust/keys/halt-1.key", "--reason", "test"
    )
    monitored.until_alerts("HaltInForce")
    monitored.until(lambda: [one for one in monitored.run_dashboards() if "Firing" not in one])
    monitored.until_alerts("SinkBehind")

    fleet.peers[1].end()
    monitored.until_alerts("AuthorityCondition")
    fleet.peers[1].start()

    fleet.authority.end()
    monitored.until_alerts("TargetDown", "AuthorityMissing", "NoAuthority")


def test_dashboards_and_alerts_show_a_healthy_fleet_and_its_faults(monitored):
    prometheus = monitored.prometheus
    monitored.until(
        lambda: [name for name in monitored.run_dashboards() if not ONLY_WITH_FAULTS.search(name)]
    )
    for series, label in queries.variables():
        assert prometheus.ask(f"label/{label}/values", **{"match[]": filled(series, "")})
    monitored.until_alerts(exactly=True)

    go_through_faults(monitored)

    monitored.until(monitored.run_dashboards)
    for metric, labels in queries.selectors().items():
        found = prometheus.ask("series", **{"match[]": metric})
        assert any(labels <= set(series) for series in found), metric
    rules = [rule for group in prometheus.ask("rules")["groups"] for rule in group["rules"]]
    assert {rule["name"]: rule["health"] for rule in rules} == dict.fromkeys(
        runbook_pages.alert_rules(), "ok"
    )
    for alert in prometheus.alerts():
        with LOOPBACK.open(alert["annotations"]["runbook_url"], timeout=LIMIT_S) as page:
            assert page.read().decode().startswith(f"# {alert['labels']['alertname']}: ")
