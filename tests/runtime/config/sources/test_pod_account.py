"""A pod uses the account of its service if Kubernetes has given it the password."""

import pytest

from sidecar.core.objects import trust
from sidecar.runtime.config import fingerprint
from sidecar.runtime.config.problem import ConfigError
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.config.sources.pod_account import VARIABLE
from tests.support import builders

CONFIG = """\
apiVersion: epochgate.io/v1alpha1
kind: SidecarConfig
spec:
  service: set-by-the-injector
  region: eu
  trust: {file: trust.json}
  state: {dir: state}
  listen: {inbound: "127.0.0.1:17001"}
  sync:
    peers:
      - {id: a, url: "redis://a", username: reader, passwordFile: reader}
      - {id: b, url: "redis://b", username: reader, passwordFile: reader}
      - {id: c, url: "redis://c", username: reader, passwordFile: reader}
"""


@pytest.fixture
def read(tmp_path):
    """Read the configuration of a pod that has these files with passwords."""
    (tmp_path / "trust.json").write_bytes(builders.trust_bytes())
    (tmp_path / "sidecar.yaml").write_text(CONFIG)
    environment = {
        VARIABLE: str(tmp_path / "own"), "EPOCHGATE_SERVICE": "chat", "POD_NAMESPACE": "models",
    }  # fmt: skip

    def with_files(*names, files=True):
        for name in names:
            (tmp_path / name).write_text(f"password of {name}\n")
        return read_sidecar(tmp_path / "sidecar.yaml", environment, files=files)

    return with_files


def logins(loaded):
    return {(peer.username, peer.password) for peer in loaded.config.sync.peers}


def test_the_account_of_the_service_replaces_the_shared_one_and_the_digest_stays(read):
    shared, own = read("reader"), read("own")
    domain = trust.parse_unverified(builders.trust_bytes()).domain
    assert logins(shared) == {("reader", "password of reader")}
    assert logins(own) == {(f"{domain}/chat", "password of own")}
    assert fingerprint.digest(own.origins) == fingerprint.digest(shared.origins)


def test_a_pod_needs_no_shared_password(read):
    assert [password for _, password in logins(read("own"))] == ["password of own"]


def test_a_pod_without_any_password_names_the_command_that_creates_it(read):
    with pytest.raises(ConfigError, match="epochgate cluster credentials models --service chat"):
        read()
    assert read(files=False).config.service == "chat"


def test_the_token_of_the_service_replaces_only_the_shared_token_of_the_chart(read, tmp_path):
    sinks = "".join(
        f'      - {{name: {name}, kind: log-store, url: "http://s/", tokenFile: {name}}}\n'
        for name in ("log-store", "other")
    )
    (tmp_path / "sidecar.yaml").write_text(f"{CONFIG}  audit:\n    sinks:\n{sinks}")

    def token_files(*names):
        return [sink.token_file.name for sink in read(*names).config.audit.sinks]

    with pytest.raises(ConfigError, match=r"no token for the log store .* --service chat"):
        token_files("own", "other")
    assert token_files("log-store") == ["log-store", "other"]
    assert token_files("token") == ["token", "other"]
