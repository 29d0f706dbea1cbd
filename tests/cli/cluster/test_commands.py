"""`epochgate cluster install` with stand-ins for kubectl and Helm."""

import pytest
from click.testing import CliRunner

from sidecar.cli.cluster import first_epoch
from sidecar.cli.main import epochgate

STAND_IN = """#!/bin/sh
case "$*" in
  *--filename=-*|*--values=-*) /bin/cat > /dev/null;;
  "get namespace "*) echo '{"metadata": {"name": "models", "labels": {}}}';;
  "get configmap "*epochgate-namespace) echo '{"data": {}}';;
  "config current-context") echo trial;;
  *--ignore-not-found*) ;;
  *--output=json*) echo '{"items": []}';;
esac
"""


@pytest.fixture
def install(tmp_path, monkeypatch):
    for program in ("kubectl", "helm"):
        (tmp_path / program).write_text(STAND_IN)
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    folder = tmp_path / "prod"
    CliRunner().invoke(epochgate, ["init", str(folder), "--for", "helm", "--yes"])

    def run(*, epoch_keys, has_epoch):
        for key in sorted(folder.rglob("epoch-*.key"))[epoch_keys:]:
            key.unlink()
        monkeypatch.setattr(first_epoch, "exists", lambda _: has_epoch)
        return CliRunner().invoke(epochgate, ["cluster", "install", str(folder)])

    return run


@pytest.mark.parametrize("epoch_keys", [0, 1])
def test_without_a_first_epoch_the_status_says_that_the_installation_is_incomplete(
    install, epoch_keys
):
    done = install(epoch_keys=epoch_keys, has_epoch=False)
    assert done.exit_code == 75, done.output
    assert "no accounts and tokens" in done.stderr
    assert "epochgate epoch issue" in done.stderr
    assert "75: " in CliRunner().invoke(epochgate, ["cluster", "install", "--help"]).stdout


def test_once_the_epoch_is_signed_the_installation_needs_no_epoch_key(install):
    done = install(epoch_keys=0, has_epoch=True)
    assert done.exit_code == 0, done.output
    assert "Epochgate is running." in done.stdout
