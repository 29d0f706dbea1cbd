"""New deployments limit their audit logs, and have one digest key."""

import pytest
import yaml
from click.testing import CliRunner

from sidecar.audit.subjects import digest
from sidecar.cli.main import epochgate


@pytest.mark.parametrize("platform", ["local", "systemd", "compose", "kubernetes"])
def test_the_sidecar_has_a_budget_and_a_retention(tmp_path, monkeypatch, platform):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sidecar.deployment.local_fleet.processes.bind_error", lambda _: None)
    assert CliRunner().invoke(epochgate, f"init . --for {platform}").exit_code == 0
    audit = yaml.safe_load((tmp_path / "sidecar.yaml").read_text())["spec"]["audit"]
    assert audit["diskBudget"] == "8GiB"
    assert audit["retention"] == ("72h" if platform == "kubernetes" else "720h")
    if platform == "kubernetes":
        assert any("/readyz?local" in path.read_text() for path in tmp_path.rglob("*.yaml"))


@pytest.mark.parametrize("platform", ["local", "kubernetes", "helm"])
@pytest.mark.parametrize(
    ("option", "says"), [("", "closes the gate"), ("--when-full prune", "loses its oldest records")]
)
def test_a_full_log_keeps_its_records_unless_the_user_chooses_pruning(
    tmp_path, monkeypatch, platform, option, says
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sidecar.deployment.local_fleet.processes.bind_error", lambda _: None)
    result = CliRunner().invoke(epochgate, f"init . --for {platform} {option}")
    assert f"a full audit log {says}" in result.stdout
    written = "".join(path.read_text() for path in tmp_path.glob("*.yaml"))
    assert ("whenFull: prune" in written) == bool(option)


@pytest.mark.parametrize(
    ("platform", "file"),
    [("local", "sidecar.yaml"), ("systemd", "systemd/install.sh"), ("compose", "compose.yaml"),
     ("kubernetes", "kustomization.yaml"), ("helm", "README.md")],
)  # fmt: skip
def test_the_sidecars_get_one_digest_key(tmp_path, monkeypatch, platform, file):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sidecar.deployment.local_fleet.processes.bind_error", lambda _: None)
    assert CliRunner().invoke(epochgate, f"init . --for {platform}").exit_code == 0
    assert "passwords/digest-key" in (tmp_path / file).read_text()
    key = bytes.fromhex((tmp_path / "passwords/digest-key").read_text())
    printed = CliRunner().invoke(epochgate, "audit digest alice").stdout
    assert printed == f"{digest.make(key, 'subject', 'alice')}\n"
