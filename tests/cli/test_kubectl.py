"""What the user learns when kubectl or Helm fails."""

import pytest

from sidecar.cli import kubectl
from sidecar.terminal import CliError


@pytest.fixture
def script(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))

    def write(text):
        (tmp_path / "kubectl").write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / "kubectl").chmod(0o755)

    return write


def test_a_missing_program_is_named_with_its_page(script):
    script("")
    with pytest.raises(CliError, match=r"helm is not installed.*https://helm\.sh"):
        kubectl.run("version", program="helm")


def test_the_message_of_a_failure_has_no_log_lines(script):
    script("echo 'E1225 10:00:00 memcache.go:265] noise' >&2; echo 'error: refused' >&2; exit 1")
    with pytest.raises(CliError, match=r"^kubectl get: refused$"):
        kubectl.list_objects("pods")


def test_a_cluster_that_does_not_answer_ends_the_command(script):
    script("exec /bin/sleep 60")
    with pytest.raises(CliError, match="check that the cluster answers"):
        kubectl.run("get", timeout_s=0.05)


def test_objects_are_not_in_the_list_of_processes(script, tmp_path):
    script(f'echo "$*" > {tmp_path}/arguments; /bin/cat > {tmp_path}/input')
    kubectl.apply([{"kind": "Secret", "data": {"key": "c2VjcmV0"}}])
    assert "c2VjcmV0" in (tmp_path / "input").read_text()
    assert "c2VjcmV0" not in (tmp_path / "arguments").read_text()
