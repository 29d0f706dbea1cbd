"""`init` asks only a service that the user has named on this machine for its models."""

import pytest

from tests.cli.init.test_commands import run  # noqa: F401, a fixture
from tests.deployment.scaffold.scripted_service import cards, scripted_service

# ruff: noqa: F811, the tests take this fixture


@pytest.mark.parametrize("options", ["", "--for helm", "--service a,b"])
def test_the_model_is_named_or_the_user_is_told_to_name_it(run, tmp_path, options):
    with scripted_service(cards("llamacpp", "mine")) as service:
        said = run(f"init . --policy llama-cpp --port {service.address.port} {options}").stdout
    table = (tmp_path / "routes.yaml").read_text()
    if options:
        assert not service.seen
        assert "#   onlyModel:" in table
        assert "Name your model in routes.yaml" in said
    else:
        assert 'onlyModel: {name: "mine"}' in table
        assert "Models: mine, whatever a request names" in said
    assert run("policy test cases.yaml").exit_code == 0


def test_the_usual_port_is_not_asked(run, monkeypatch):
    monkeypatch.setattr("sidecar.deployment.scaffold.probe.send", None)
    assert "Models: not listed" in run("init . --policy ollama").stdout
