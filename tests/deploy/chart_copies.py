"""The files that the chart shares with the rest of deploy/. `make docs` copies them.

Helm reads only files inside of a chart, and it prints a warning for each symbolic link.
"""

from tests.monitoring import dashboards
from tests.paths import ROOT

DEPLOY = ROOT / "deploy"
FOLDER = DEPLOY / "helm" / "generated"
SHARED = ("redis/redis.conf", "redis/render.sh", "redis/users.acl", "prometheus/alerts.yaml")


def wanted():
    """Return the text of each copy by its path."""
    copies = {FOLDER / name: (DEPLOY / name).read_text() for name in SHARED}
    return copies | {
        FOLDER / "grafana" / path.name: text for path, text in dashboards.wanted().items()
    }
