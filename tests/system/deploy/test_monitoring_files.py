"""Alert rules, dashboards and runbooks fit each other and the metrics of the code.

`tests/campaigns/monitoring/` runs the same queries against a real Prometheus.
"""

import re
import shutil
import subprocess

import pytest
import yaml

from sidecar.authority.issuer_driver import IssuerStatus
from sidecar.explain.alerts import ALERTS
from sidecar.runtime.host import clock
from sidecar.runtime.telemetry.authority_metrics import AuthorityMetrics
from sidecar.runtime.telemetry.metrics import Metrics
from tests.campaigns.monitoring import queries
from tests.support.paths import ROOT
from tests.test_docs import unknown_words
from tools import runbook_pages

PROMETHEUS, GRAFANA = ROOT / "deploy/prometheus", ROOT / "deploy/grafana"
RULES = runbook_pages.alert_rules()


@pytest.mark.campaign
@pytest.mark.parametrize("command", ["check config prometheus.yaml", "test rules alerts_test.yaml"])
def test_promtool_accepts_the_files(command):
    if shutil.which("promtool") is None:
        pytest.skip("needs promtool (Debian: prometheus)")
    done = subprocess.run(
        ["promtool", *command.split()], cwd=PROMETHEUS, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_each_alert_fires_in_a_test_of_promtool():
    tested = re.findall(r'alertname="(\w+)"', (PROMETHEUS / "alerts_test.yaml").read_text())
    assert set(tested) == set(RULES)


def test_each_alert_links_to_its_runbook_and_names_commands_that_exist():
    assert set(RULES) == {runbook.name for runbook in ALERTS}
    for name, rule in RULES.items():
        texts = rule["annotations"]
        assert texts["runbook_url"] == f"{{{{ $externalURL }}}}/user/runbooks/{name}.md"
        assert rule["labels"]["severity"] in ("warning", "critical")
        commands = re.findall(r"`(epochgate [^`]+)`", texts["description"])
        assert [line for line in commands if unknown_words(line)] == []


def test_queries_name_only_metrics_and_labels_that_exist():
    labels = {}
    for series in (*Metrics(clock.now).series(), *AuthorityMetrics(IssuerStatus()).series()):
        name = series.name + ("_bucket" if series.family().type == "histogram" else "")
        labels[name] = {"job", "instance", *getattr(series, "labels", ())}
    used = queries.selectors()
    assert len(used) > 40
    assert [name for name in used if name not in labels or used[name] - labels[name]] == []


def test_compose_gives_grafana_the_dashboards_and_the_address_of_prometheus():
    services = yaml.safe_load((ROOT / "deploy/compose/compose.yaml").read_text())["services"]
    mounts = {entry.split(":")[1]: entry.split(":")[0] for entry in services["grafana"]["volumes"]}
    provisioned = {
        path.parent.name: yaml.safe_load(path.read_text())
        for path in GRAFANA.glob("provisioning/*/*.yaml")
    }
    folder = provisioned["dashboards"]["providers"][0]["options"]["path"]
    assert mounts[folder] == "../grafana/dashboards"
    home = services["grafana"]["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]
    assert home in {f"{folder}/{name}.json" for name in queries.shipped_dashboards()}
    source = provisioned["datasources"]["datasources"][0]
    host, port = source["url"].removeprefix("http://").split(":")
    assert services[host]["ports"][0].endswith(f":{port}")
    scraped = yaml.safe_load((PROMETHEUS / "prometheus.yaml").read_text())
    assert source["jsonData"]["timeInterval"] == scraped["global"]["scrape_interval"]
