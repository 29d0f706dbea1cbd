"""The check `workloads` warns of options of servers that do not work together with the gate."""

import re

import pytest
import yaml

from sidecar.kubernetes.checks.pod_fields import entries, is_in_ranges
from sidecar.kubernetes.injector import injection
from tests.cli.check.pod_cases import EXCLUDE, GATED, put
from tests.cli.check.test_workloads import EXPLICIT, TEMPLATE, changed, model, namespace, problems
from tests.support.paths import ROOT

PODS_PAGE = (ROOT / "docs/kubernetes/pods.md").read_text()
STORE = "VLLM_ENABLE_RESPONSES_API_STORE"


def with_excluded(ports, **fields):
    pod = model(**fields)
    pod["metadata"]["annotations"] = {EXCLUDE: ports}
    return problems(pod, namespace(GATED, annotations={"epochgate.io/allow-exclude-ports": ports}))


def example():
    """Return the annotations of the namespace and of the pod in the manual."""
    text = re.search(r"## Exclude ports.*?```yaml\n(.*?)```", PODS_PAGE, re.DOTALL)[1]
    return [one["metadata"]["annotations"] for one in yaml.safe_load_all(text)]


def test_the_example_of_the_manual_opens_the_ports_of_ray_and_pytorch_but_no_server():
    permitting, excluding = example()
    ranges = entries(excluding[EXCLUDE])
    # Ray's head, PyTorch's rendezvous, and both ends of the ports that Linux gives to NCCL.
    assert [port for port in (6379, 29500, 32768, 60999) if not is_in_ranges(port, ranges)] == []
    gated = (8000, 8265, 10001, 11434, *TEMPLATE.reserved_ports)
    assert [port for port in gated if is_in_ranges(port, ranges)] == []
    (options,) = re.findall("`(--min-worker-port.*?)`", PODS_PAGE)
    pod = model(image="vllm", args=[f"ray start --head {options} && vllm serve a"])
    pod["metadata"]["annotations"] = excluding
    [found] = problems(pod, namespace(GATED, annotations=permitting)).splitlines()
    assert found.startswith("warning: Pod models/chat (a.yaml:1) is not gated on the ports")
    assert excluding[EXCLUDE] in str(injection.inject(pod, "redirect", TEMPLATE)["spec"])
    assert options in with_excluded(excluding[EXCLUDE], args=["ray start"])


def test_the_example_of_the_manual_fails_for_sglang_until_its_port_is_moved():
    ports = example()[1][EXCLUDE]
    assert "the port of the service itself, 30000" in with_excluded(ports, image="sglang")
    assert "failed" not in with_excluded(ports, image="sglang", args=["--port=8000"])


@pytest.mark.parametrize(
    ("command", "port"),
    [
        ("ulimit -n 65536; ray start --address=head:6379 --block", "10002"),
        ("ray start --max-worker-port 40000", "10002"),
        ("ray start --min-worker-port=60000 --max-worker-port='61000'", "61000"),
        ("ray start --min-worker-port=60000 --max-worker-port=0", "61000"),
        ("ray start --worker-port-list=40000,9000", "9000"),
        ("ray start --worker-port-list 40000,40001", None),
        ("ray start --min-worker-port 40000 --max-worker-port 40999; sleep 1", None),
        ("ray start --min-worker-port=0 --max-worker-port=0", None),
        ("ray start --min-worker-port=$FIRST --max-worker-port=$LAST", None),
        ("array start", None),
    ],
)
def test_a_port_of_the_workers_of_ray_that_is_not_excluded_is_a_warning(command, port):
    generated = [{"name": "KUBERAY_GEN_RAY_START_CMD", "value": command}]
    for fields in ({"command": ["bash", "-c", command]}, {"env": generated}):
        found = with_excluded("6379,32768-60999", **fields)
        assert re.findall(r"workers of Ray.* the port (\d+)", found) == ([port] if port else [])


def test_ray_within_one_pod_needs_no_excluded_port():
    assert problems(model(args=["ray start --head"]), namespace(GATED)) == ""


@pytest.mark.parametrize(
    ("fields", "is_on"),
    [
        ({"env": [{"name": STORE, "value": "1"}]}, True),
        ({"env": [{"name": STORE, "valueFrom": {"configMapKeyRef": {"name": "a"}}}]}, True),
        ({"env": [{"name": STORE, "value": "0"}]}, False),
        ({"command": ["sh", "-c", f"export {STORE}='1'; serve"]}, True),
        ({"command": ["sh", "-c", f"{STORE}=0 serve"]}, False),
        ({"command": ["sh", "-c", "serve --enable-response-store; true"]}, True),
    ],
)
def test_a_server_that_can_generate_in_the_background_is_a_warning(fields, is_on):
    for objects in ([model(**fields), namespace(GATED)], changed(EXPLICIT, put("model", **fields))):
        assert ("may go on generating during a halt" in problems(*objects)) == is_on


def test_the_check_finds_each_setting_for_background_work_that_the_manual_names():
    page = (ROOT / "docs/reference/ready-made.md").read_text()
    settings = re.findall(r"`(\S+)` for (?:vLLM|SGLang)", page)
    assert len(settings) == 2
    for setting in settings:
        assert setting.removesuffix("=1") in problems(model(args=[setting]), namespace(GATED))
