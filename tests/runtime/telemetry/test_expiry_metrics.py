"""The shipped expiry alerts, evaluated by promtool on the metrics that processes really have."""

import shutil
import subprocess

import pytest
import yaml

from sidecar.core.expiry import DAY_MS, HOUR_MS, Expiry, Kind
from sidecar.runtime.telemetry import expiry_metrics
from tests.support.paths import ROOT

RULES = ROOT / "deploy/prometheus/alerts.yaml"
SOON, DAY, OVER = "EpochgateExpiresSoon", "EpochgateExpiresWithinADay", "EpochgateExpired"
YEAR_MS = 365 * DAY_MS
CHANGE_MS = 300_000  # the clock of promtool starts at 0


def promtool(folder, tests):
    program = shutil.which("promtool")
    if program is None:
        pytest.skip("needs promtool (Debian: prometheus)")
    path = folder / "test.yaml"
    tests = [{"interval": "1m", **test} for test in tests]
    path.write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": tests}))
    done = subprocess.run(
        [program, "test", "rules", path], capture_output=True, text=True, check=False, timeout=60
    )
    assert done.returncode == 0, done.stdout + done.stderr


def scraped(life_ms, left_ms, kind=Kind.EPOCH, *, required=True):
    """Return the series of two pods for an entry that has `left_ms` left after five minutes."""
    end = CHANGE_MS + left_ms
    entry = Expiry(kind, "it", end - life_ms, end, "", "", required)
    return [
        {
            "series": '{}{{kind="{kind}",name="{name}",instance="{}"}}'.format(
                sample.name, pod, **sample.labels
            ),
            "values": f"{sample.value}+0x10",
        }
        for gauge in expiry_metrics.series([entry])
        for sample in gauge.family().samples
        for pod in "ab"
    ]


def firing(at, names):
    return {
        "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
        "eval_time": at,
        "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in names],
    }


def test_each_expiry_alert_begins_at_its_time_and_once_for_the_fleet(tmp_path):
    cases = [
        (scraped(YEAR_MS, 30 * DAY_MS), [], [SOON]),
        (scraped(YEAR_MS, DAY_MS), [SOON], [SOON, DAY]),
        (scraped(YEAR_MS, 0), [SOON, DAY], [OVER]),
        (scraped(DAY_MS, 6 * HOUR_MS), [], [SOON, DAY]),
        (scraped(YEAR_MS, DAY_MS, Kind.KEY, required=False), [SOON], [SOON]),
    ]
    promtool(tmp_path, [
        {"input_series": series, "promql_expr_test": [firing("4m", before), firing("6m", after)]}
        for series, before, after in cases
    ])  # fmt: skip


def test_an_alert_says_when_and_what_to_do(tmp_path):
    advice = {
        Kind.EPOCH: "Run `epochgate epoch renew`.",
        Kind.TRUST: "Run `epochgate trust renew`.",
        Kind.KEY: "Run `epochgate status` to see what to do.",
    }
    promtool(tmp_path, [{
        "input_series": scraped(YEAR_MS, 7 * DAY_MS, kind),
        "alert_rule_test": [{"eval_time": "5m", "alertname": SOON, "exp_alerts": [{
            "exp_labels": {"kind": kind.value, "name": "it", "severity": "warning"},
            "exp_annotations": {
                "summary": "it expires in 7d 0h 0m 0s", "description": text,
                "runbook_url": f"/user/runbooks/{SOON}.md",
            },
        }]}],
    } for kind, text in advice.items()])  # fmt: skip
