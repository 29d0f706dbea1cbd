import json
import ssl
import urllib.error
import urllib.request

import pytest

from sidecar.kubernetes.injector import config
from sidecar.kubernetes.injector.run import run_injector
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.process.start_error import StartError
from tests.kubernetes.injector.process import review, running_injector
from tests.kubernetes.injector.samples import TEMPLATE_TEXT, pod
from tests.support.tls import Authority
from tests.support.waiting import wait_until

CONFIG = """\
kind: InjectorConfig
spec:
  template: pod.yaml
  tls: {certFile: server.pem, keyFile: server.key}
  drain: {delay: 1m}
"""


@pytest.fixture
def file(tmp_path):
    (tmp_path / "pod.yaml").write_text(TEMPLATE_TEXT)
    (tmp_path / "injector.yaml").write_text(CONFIG)
    return tmp_path / "injector.yaml"


def call(url, body=None, ca=None):
    """Return the status and the text of a response; None if `ca` has not signed the certificate."""
    context = ssl.create_default_context(cafile=ca.file) if ca else None
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    )
    try:
        with opener.open(url, body and json.dumps(body).encode(), timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, ""
    except urllib.error.URLError as error:
        if not isinstance(error.reason, ssl.SSLCertVerificationError):
            raise
        return None


@pytest.mark.campaign
def test_it_takes_a_new_certificate_while_it_runs_and_serves_while_it_drains(file):
    first, second = Authority(file.parent, "first"), Authority(file.parent, "second")
    first.issue("server")
    with running_injector(file) as injector:
        status = f"http://127.0.0.1:{injector.status_port}"

        def ask(ca):
            return call(f"https://127.0.0.1:{injector.port}/inject/port", review(pod()), ca)

        assert "JSONPatch" in ask(first)[1]
        assert injector.wait_for("pod_injected")["pod"] == "chat"
        assert 'reviews_total{result="injected"} 1' in call(f"{status}/metrics")[1]
        assert call(f"{status}/readyz")[0] == 200

        (file.parent / "server.key").write_text("half written")
        assert ask(first)
        injector.wait_for("credentials_kept")
        assert ask(first)
        second.issue("server")
        wait_until(lambda: ask(second), "the new certificate", limit_s=20)
        assert not ask(first)

        injector.process.terminate()
        injector.wait_for("signal")
        assert call(f"{status}/readyz")[0] == 503
        assert ask(second)


async def test_it_does_not_start_without_a_certificate_or_a_template(file):
    with pytest.raises(StartError, match=r"spec\.tls: certFile .*server\.pem: cannot be read"):
        await run_injector(file)
    (file.parent / "pod.yaml").write_text("gate: {}")
    with pytest.raises(ConfigError, match=r"spec\.template: .*is not a pod template"):
        await run_injector(file)


def test_all_mistakes_of_a_configuration_are_named(file):
    file.write_text(CONFIG.replace("keyFile", "keyfile").replace("1m", "5"))
    with pytest.raises(ConfigError) as caught:
        config.read(file, {"EPOCHGATE_LISTEN__STATUS": "17011"})
    problems = {problem.path: problem for problem in caught.value.problems}
    assert problems.keys() == {
        "spec.tls.keyfile", "spec.tls.keyFile", "spec.drain.delay", "spec.listen.status",
    }  # fmt: skip
    assert "did you mean tls.keyFile?" in problems["spec.tls.keyfile"].message
    assert problems["spec.listen.status"].origin == "EPOCHGATE_LISTEN__STATUS"
