"""The runbook of each alert in `deploy/prometheus/alerts.yaml`."""

from sidecar.explain.data_files import FOLDER
from sidecar.explain.runbook import read_runbooks

ALERTS = read_runbooks(FOLDER / "alerts.yaml")
