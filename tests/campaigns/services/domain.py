"""A real fleet under load whose services have policies of their own."""

import json
from contextlib import closing, contextmanager

from sidecar.deployment.local_fleet import configuration
from tests.system.drills.harness.drill import Drill
from tests.system.drills.harness.runner import start_forks


@contextmanager
def running_fleet(folder):
    """Yield a fleet that is not started yet. Afterwards, check that nothing was wrongly denied."""
    with closing(start_forks()) as forks, closing(Drill("services", folder, forks)) as fleet:
        yield fleet
        figures = fleet.figures(5)
    assert not figures.problems, figures.problems
    assert figures.requests > 0


def write_policy(fleet, name, *paths):
    """Write a policy that permits the load and GET for these paths, and return its file name."""
    rules = [
        {
            "name": "chat",
            "action": "permit",
            "methods": ["POST"],
            "paths": ["/v1/chat/completions"],
        },
        {"name": "read", "action": "permit", "methods": ["GET"], "paths": [f"/v1/{name}", *paths]},
    ]
    configuration.write(fleet.folder / f"{name}-policy.yaml", "GatePolicy", name, {"rules": rules})
    return f"{name}-policy.yaml"


def write_routes(fleet, name):
    """Write a route table whose only route has this name, and return its file name."""
    configuration.write(fleet.folder / f"{name}-routes.yaml", "RouteTable", name, {
        "upstreams": {"model": fleet.upstream_address},
        "routes": [{"name": name, "paths": ["/v1/**"], "upstream": "model"}],
    })  # fmt: skip
    return f"{name}-routes.yaml"


def policy_names(fleet):
    """Return the name of the policy that each sidecar enforces."""
    return [sidecar.status()["policy"]["name"] for sidecar in fleet.sidecars]


def read_json(fleet, *words):
    return json.loads(fleet.command(*words, "-o", "json").out)
