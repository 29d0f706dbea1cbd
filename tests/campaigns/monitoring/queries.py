"""Read the queries of the shipped dashboards and alert rules."""

import json
import re

from tools import dashboards, runbook_pages

SELECTOR = re.compile(r"\b((?:epochgate|process)_\w+)(?:\{([^}]*)\})?")


def shipped_dashboards():
    """Return the dashboards by the names of their files."""
    paths = sorted(dashboards.FOLDER.glob("*.json"))
    return {path.stem: json.loads(path.read_text()) for path in paths}


def targets():
    """Yield a name for messages and the target, for each query of each panel."""
    for name, dashboard in shipped_dashboards().items():
        for panel in dashboard["panels"]:
            for target in panel["targets"]:
                yield f"{name}: {panel['title']}: {target['refId']}", target


def variables():
    """Yield the series and the label of each variable that Grafana fills from Prometheus."""
    for dashboard in shipped_dashboards().values():
        for variable in dashboard["templating"]["list"]:
            if variable["type"] == "query":
                yield re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]).groups()


def selectors():
    """Return each metric of all queries, with the names of the labels that its selectors match."""
    queries = [rule["expr"] for rule in runbook_pages.alert_rules().values()]
    queries += [target["expr"] for _, target in targets()] + [one for one, _ in variables()]
    found = {}
    for metric, matchers in SELECTOR.findall(" ".join(queries)):
        found.setdefault(metric, set()).update(re.findall(r'(\w+)[=!~]+"', matchers))
    return found
