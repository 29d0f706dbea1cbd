"""The keys below `listen.authz`, and what they can be combined with."""

import jsonschema
import pytest
import yaml

from sidecar.gate import fd_limit
from sidecar.runtime.config import handover, json_schema
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.config.sections import Address, UnixAddress
from tests.runtime.config.builders import SIDECAR, write
from tests.runtime.config.test_check import refused, sidecar

pytestmark = pytest.mark.campaign

INBOUND = '{inbound: "127.0.0.1:17001"}'
ONLY_AUTHZ = SIDECAR.replace(INBOUND, '{authz: {http: "127.0.0.1:17003", grpc: "unix:g"}}')


def test_a_sidecar_needs_an_inbound_port_or_an_authz_port(tmp_path):
    proxy = sidecar(tmp_path, ONLY_AUTHZ).proxy
    assert proxy.inbound is None
    assert proxy.authz == {"http": Address("127.0.0.1", 17003), "grpc": UnixAddress(tmp_path / "g")}
    assert handover.unpack(handover.pack(proxy)) == proxy
    neither = SIDECAR.replace(INBOUND, "{mirror: false}")
    assert "unless listen.authz is set" in refused(tmp_path, neither)["spec.listen.inbound"]
    schema = jsonschema.Draft202012Validator(json_schema.schema("SidecarConfig"))
    assert schema.is_valid(yaml.safe_load(ONLY_AUTHZ))
    assert not schema.is_valid(yaml.safe_load(neither))


@pytest.mark.parametrize(
    ("variables", "key", "message"),
    [
        ({"WORKERS": "2"}, "listen.authz.grpc", "set workers: 1"),
        ({"WORKERS": "auto"}, "listen.authz.grpc", "set workers: 1"),
        ({"LISTEN__MIRROR": "true"}, "listen.mirror", "mode: observe"),
        ({"LISTEN__TRANSPARENT": "true"}, "listen.transparent", "needs listen.inbound"),
        ({"LISTEN__AUTHZ__HTTP": "unix:g"}, "listen.authz.grpc", "differ from listen.authz.http"),
        ({"LISTEN__STATUS": "127.0.0.1:17003"}, "listen.status", "differ from listen.authz.http"),
        ({"INTERCEPT__PORTS": "[17003]"}, "intercept.ports", "must not contain 17003"),
    ],
)
def test_a_combination_that_cannot_work_is_refused(tmp_path, variables, key, message):
    [(path, problem)] = refused(tmp_path, ONLY_AUTHZ, **variables).items()
    assert path == f"spec.{key}"
    assert message in problem


def test_keys_that_are_left_out_are_no_part_of_the_digest(tmp_path):
    settings = read_sidecar(write(tmp_path, SIDECAR), {}).origins
    assert [one.path for one in settings if "authz" in one.path] == []


def test_the_descriptors_suffice_for_the_connections_of_all_listeners():
    assert fd_limit.RESERVED + 4 * fd_limit.max_connections(4096, 0, 2) <= 4096
