"""The fields for gRPC and HTTP/2 change no other object, and no earlier release ignores them."""

import pytest

from sidecar.core import readable
from sidecar.deployment.local_fleet import configuration
from sidecar.terminal import BAD_DATA
from tests.campaigns.upgrade.operated_fleet import CONFIG, keys
from tests.campaigns.upgrade.releases import CURRENT, VERSIONS, before_third, released
from tests.campaigns.upgrade.test_models_and_tools import OLD_FORM, REQUESTS, RULES, ask, build
from tests.support.waiting import wait_until
from tests.system.drills.harness.fleet import DOMAIN

pytestmark = [pytest.mark.redis, pytest.mark.slow]

FORMAT_4 = "c9aa4371"  # the last commit of version 0.5.0
CHECK = "/grpc.health.v1.Health/Check"


def write(fleet, feature=None):
    """Write a policy and a route table that use one new feature, and return the options."""
    policy, upstream = OLD_FORM, fleet.upstream_address
    exempt = [{"target": "/health", "upstream": "model"}]
    if feature == "sources of models in gRPC":
        sources = [{"grpc": "/a.Service/Infer", "field": "1"}]
        policy = {"model": {"maxBytes": "1KiB", "sources": sources}, "rules": RULES}
    elif feature == "upstreams with HTTP/2":
        upstream = {"address": upstream, "protocol": "http2"}
    elif feature == "exempt gRPC methods":
        exempt.append({"target": CHECK, "protocol": "grpc", "upstream": "model"})
    configuration.write(fleet.folder / "next.yaml", "GatePolicy", "demo", policy)
    configuration.write(fleet.folder / "next.routes.yaml", "RouteTable", DOMAIN, {
        "upstreams": {"model": upstream},
        "routes": [{"name": "model", "paths": ["/v1/**"], "upstream": "model"}],
        "exempt": exempt,
    })  # fmt: skip
    return "--policy=next.yaml", "--routes=next.routes.yaml"


def test_the_ready_made_policies_of_format_4_keep_their_bytes_and_pass_its_cases(tmp_path):
    earlier = released(FORMAT_4, tmp_path, "sidecar", "policies")
    folder = earlier.folder / "policies"
    for name in ("vllm", "vllm.routes", "triton", "triton.routes", "litellm", "mcp"):
        built = build(CURRENT, folder / f"{name}.yaml")
        assert built == build(earlier, folder / f"{name}.yaml"), name
        assert all(readable.can_read("0.5.0", one) for one in readable.features_in([built]))
    CURRENT.run("policy", "test", *sorted(folder.glob("cases/*.yaml")), cwd=folder)


@before_third
def test_new_fields_are_refused_while_an_old_sidecar_runs_and_close_it_if_forced(operated, earlier):
    fleet, old = operated, operated.sidecar
    fleet.replace(fleet.authority, CURRENT)
    fleet.expect_answer("")
    instance = old.status()["instance"]
    wait_until(lambda: instance in fleet.use(CURRENT, "status", "--fleet"), "the old one reports")
    issue = ("epoch", "issue", *CONFIG, *keys("epoch"))
    for feature in ("sources of models in gRPC", "upstreams with HTTP/2", "exempt gRPC methods"):
        refused = fleet.run(*issue, *write(fleet, feature))
        said = " ".join(refused.err.split())
        assert refused.status == BAD_DATA, refused.text
        assert f"{instance} (version {VERSIONS[earlier.name]})" in said
        assert "0.6.0" in said
    fleet.expect_answer("")

    fleet.use(CURRENT, *issue, *write(fleet, "exempt gRPC methods"), "--force")
    wait_until(lambda: ask(old, *REQUESTS["other"]), "the old sidecar denies")
    fleet.expect_epoch(fleet.issue(CURRENT, *write(fleet)))
