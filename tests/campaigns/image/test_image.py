"""The image as the chart runs it: all roles, with a read-only root and without capabilities."""

import http.client
import io
import json
import os
import re
import shlex
import sys
import tarfile
import threading
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import trustme
import yaml

from sidecar.deployment.local_fleet import configuration
from tests.campaigns.image.build import QUICK_COMPILER, run
from tests.campaigns.image.containers import USER
from tests.support import programs
from tests.support.paths import ROOT
from tests.support.valkey import ValkeyServer

PYTHON = ["python", "-I", "-c"]
STATE = {"dir": "/var/lib/epochgate/state"}


def ask(port, path, method="GET"):
    """Return the status of the response, or None if nothing listens."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=20)) as connection:
        try:
            body = b'{"model": "m"}' if method == "POST" else None
            connection.request(method, path, body, {"Content-Type": "application/json"})
            return connection.getresponse().status
        except ConnectionError:
            return None


def output_of(container):
    assert container.wait() == 0, container.output
    return container.output


class Model(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.paths.append(self.path)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


@pytest.fixture
def config(tmp_path):
    """Return the folder that becomes /etc/epochgate, with keys and configurations."""
    folder = tmp_path / "etc"
    epochgate("trust", "init", "--domain=test", "--peers=1", f"--out={folder / 'trust'}")
    (folder / "token").write_text("token")
    peers, timing = [{"id": "a", "url": "redis://127.0.0.1:6379"}], configuration.Timing()
    sink = {"name": "store", "kind": "log-store", "url": "http://127.0.0.1:17015/v1/records"}
    sidecar = {
        "service": "chat", "state": STATE, "audit": {"sinks": [{**sink, "tokenFile": "token"}]},
        "listen": {"inbound": "0.0.0.0:17001", "status": "127.0.0.1:17011"},
        "intercept": {"ports": [8000]},
    }  # fmt: skip
    for name, kind, spec in (
        ("sidecar", "SidecarConfig", configuration.sidecar_spec("", peers, timing, sidecar)),
        ("authority", "AuthorityConfig",
         configuration.authority_spec("", peers, timing, {"state": STATE})),
        ("log-store", "LogStoreConfig", {"state": STATE, "tokenFile": "token"}),
    ):  # fmt: skip
        configuration.write(folder / f"{name}.yaml", kind, name, spec)
    for path in (folder, *folder.rglob("*")):
        os.chown(path, USER, USER)
    return folder


@pytest.fixture
def model(network, tmp_path):
    """Run a peer and a model in the pod's network, and return the paths that the model got."""
    with ExitStack() as running:
        peer = ValkeyServer(tmp_path / "peer")
        peer.port = 6379
        running.callback(peer.start().stop)
        server = running.enter_context(ThreadingHTTPServer(("127.0.0.1", 8000), Model))
        server.paths = []
        threading.Thread(target=server.serve_forever).start()
        running.callback(server.shutdown)
        yield server.paths


def epochgate(*words):
    return run(sys.executable, "-m", "sidecar", *words)


def code_digest(start, config, **options):
    command = ["epochgate", "measure", "--config=/etc/epochgate/sidecar.yaml", "-o", "json"]
    return json.loads(output_of(start(command=command, config=config, **options)))["code_sha256"]


def test_a_gate_permits_denies_and_leaves_its_log_in_the_store(start, config, model, tmp_path):
    authority, store = (
        start([role, "--config", f"/etc/epochgate/{role}.yaml"], config=config)
        for role in ("authority", "log-store")
    )
    sidecar = start(config=config, POD_NAMESPACE="models", POD_NAME="chat-1")
    policies = ROOT / "policies"
    epochgate(
        "epoch", "issue", f"--config={config / 'authority.yaml'}", "--yes",
        f"--policy={policies / 'openai.yaml'}", f"--routes={policies / 'openai.routes.yaml'}",
        *(f"--key={config}/trust/keys/epoch-{number}.key" for number in (1, 2)),
        f"--code-sha256={code_digest(start, config)}",
    )  # fmt: skip
    sidecar.until(lambda: ask(17001, "/v1/chat/completions", "POST") == 200)
    assert ask(17001, "/admin", "POST") == 403
    assert model == ["/v1/chat/completions"]
    assert b"chat" in sidecar.exec("epochgate", "status")
    # The preStop hook of a pod sends the signal in this way.
    sidecar.exec("sh", "-c", "kill -TERM 1")
    assert (sidecar.wait(), authority.stop()) == (0, 0)

    listed = store.exec("epochgate", "audit", "list", f"{STATE['dir']}/logs", "-o", "json")
    (log,) = json.loads(listed)["logs"]
    assert (log["pod"], log["state"]) == ("models/chat-1", ["ended"])
    packed = store.exec("epochgate", "audit", "pack", log["folder"])
    with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # not in Python 3.11.2
        archive.extractall(tmp_path / "fetched")
    verified = json.loads(epochgate("audit", "verify", tmp_path / "fetched", "-o", "json"))
    assert (verified["ended"]["permit"], verified["tail_records"]) == (1, 0)
    assert store.stop() == 0


def test_the_agent_starts_and_ends(start):
    agent = start(["agent"], EPOCHGATE_POD_MODE="redirect", EPOCHGATE_POD_ADDRESSES="127.0.0.1")
    agent.until(lambda: ask(17014, "/started") == 200)
    assert agent.stop() == 0


def test_the_injector_starts_with_the_template_of_the_chart(start, config):
    rendered = run(
        programs.require("helm"), "template", "epochgate", ROOT / "deploy" / "helm",
        "--set=domain=test", f"--set-file=trust={config}/trust/trust.json",
        "--kube-version=1.34.0", "--show-only=templates/injection/template.yaml",
    )  # fmt: skip
    (config / "pod.yaml").write_text(yaml.safe_load(rendered)["data"]["pod.yaml"])
    trustme.CA().issue_cert("localhost").private_key_and_cert_chain_pem.write_to_path(
        config / "tls.pem"
    )
    spec = {
        "template": "pod.yaml", "tls": {"certFile": "tls.pem", "keyFile": "tls.pem"},
        "drain": {"delay": "0ms"},
    }  # fmt: skip
    configuration.write(config / "injector.yaml", "InjectorConfig", "injector", spec)
    injector = start(["injector", "--config", "/etc/epochgate/injector.yaml"], config=config)
    injector.until(lambda: ask(17011, "/readyz") == 200)
    assert injector.stop() == 0


# Builds are fixtures of the module, so that they run before a test enters the pod's network.
@pytest.fixture(scope="module")
def target(docker, image):
    docker.terminal.run("docker build --target intercept -t intercept .")
    return docker.open("intercept")


@pytest.fixture(scope="module")
def again(docker):
    docker.terminal.run("docker build --no-cache -t again .")
    return docker.open("again")


def test_both_targets_install_the_rules_with_net_admin_alone(target, start, config):
    for path in (config, *config.rglob("*")):
        os.chown(path, 0, 0)
    file = "--config=/etc/epochgate/sidecar.yaml"
    options = {"config": config, "EPOCHGATE_LISTEN__TRANSPARENT": "true"}
    assert start(["install", file], image=target, **options).wait() == 77
    options["capabilities"] = ["NET_ADMIN"]
    output_of(start(command=["epochgate", "intercept", "install", file], user=0, **options))
    output_of(start(["check", file], image=target, **options))


def test_the_image_has_grpc_and_compiled_code_but_no_pip(start):
    code = """
import importlib.util, json, os
import sidecar.gate.ext_authz.grpc_server, sidecar.gate.proxy.exchange as exchange
tools = [name for name in ("pip", "setuptools", "ensurepip") if importlib.util.find_spec(name)]
print(os.getuid(), exchange.__file__.endswith(".so"), os.path.exists(json.__cached__), tools)
"""
    assert output_of(start(command=[*PYTHON, code])) == f"{USER} True True []\n"


def test_the_image_has_labels_and_the_chart_but_no_debug_symbols(image):
    root, settings = image
    assert settings["Labels"]["org.opencontainers.image.licenses"] == "Apache-2.0"
    (packages,) = (root / "opt/epochgate/lib").glob("python*/site-packages")
    assert (packages / "epochgate_files/deploy/helm/Chart.yaml").exists()
    libraries = list(packages.rglob("*.so"))
    assert libraries
    assert [path for path in libraries if b".debug_info\0" in path.read_bytes()] == []


def test_the_compile_step_gives_the_same_files_twice(docker, image):
    """Repeats this step of the Dockerfile with full optimisation, but for only one module."""
    docker.terminal.run("docker build --target build -t build .")
    steps = re.findall(
        r"^RUN (.*)", (ROOT / "Dockerfile").read_text().replace("\\\n", ""), re.MULTILINE
    )
    (step,) = (step for step in steps if "pip wheel" in step)
    script = f"""set -e
        rm -rf {QUICK_COMPILER} mypyc dist build
        find . -name '*.so' -not -path './tools/*' -delete
        sed -i '\\|^  "sidecar/.*py",$|{{/clock/!d}}' pyproject.toml
        ({step}) >/dev/null
        python -m zipfile -e dist/*.whl unpacked
        find unpacked -name '*.so' -exec sha256sum {{}} + | sort
    """
    command = f"docker run --rm build sh -c {shlex.quote(script)}"
    first, second = (docker.terminal.run(command) for _ in range(2))
    assert "sidecar/runtime/host/clock." in first
    assert first == second


@pytest.mark.skipif("not os.environ.get('EG_TEST_REBUILD')", reason="set EG_TEST_REBUILD=1")
def test_a_second_full_build_has_the_same_code_digest(again, start, config):
    assert code_digest(start, config, image=again) == code_digest(start, config)
