"""Commands take what the user has left out from the context, if it is the user's own."""

import json
import os
import shutil

import pytest
from click.testing import CliRunner

from sidecar.cli.context import defaults, folder
from sidecar.cli.context.values import Values
from sidecar.cli.main import epochgate
from sidecar.cli.output import next_command
from sidecar.runtime.host.signer import FileSigner


def run(*words):
    return CliRunner().invoke(epochgate, [str(word) for word in words])


def domain(*options, before=()):
    return json.loads(run(*before, "trust", "export", *options).stdout)["domain"]


@pytest.fixture
def prod(tmp_path, monkeypatch):
    for name in ("prod", "other"):
        assert run("init", tmp_path / name).exit_code == 0
    monkeypatch.chdir(tmp_path / "prod" / "peers")
    return tmp_path / "prod"


def filled(line):
    """Return the defaults that a command line gets."""
    name, *rest = line.split()
    root = epochgate.make_context("epochgate", [])
    found = defaults.default_map(root, name, epochgate.get_command(root, name), rest)
    return found.get(rest[0], found) if rest else found


def test_the_nearest_context_is_used_and_named_on_standard_error(prod):
    result = run("trust", "export")
    assert json.loads(result.stdout)["domain"] == "prod"
    assert result.stderr == f"context: {prod}/.epochgate\n"


def test_the_option_comes_before_the_variable_and_the_variable_before_the_folder(prod, monkeypatch):
    monkeypatch.setenv("EPOCHGATE_CONTEXT", "../../other/.epochgate")
    assert domain() == "other"
    assert domain("--context", prod) == domain(before=("--context", prod)) == "prod"


def test_a_variable_of_the_configuration_comes_before_the_context(prod, monkeypatch):
    monkeypatch.setenv("EPOCHGATE_TRUST__FILE", str(prod.parent / "other/trust.json"))
    assert domain() == "other"


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("halt --reason x", {"config", "keys"}),
        ("halt --config=a.yaml", {"keys"}),
        ("halt --peer redis://a --key k", {"trust_file"}),
        ("epoch issue --dry-run", {"config"}),
        ("status", {"url"}),
        ("status --fleet", {"config"}),
        ("trust set --trust t.json", set()),
        ("check --config a.yaml", set()),
        ("audit lineage 1", {"folders"}),
        ("halt --help", set()),
    ],
)
def test_only_what_is_missing_is_filled_in(prod, line, names):
    assert set(filled(line)) == names


def test_a_complete_command_ignores_a_broken_context(prod):
    (prod / ".epochgate/context.yaml").write_text("authorty: x")
    assert run("trust", "export", prod / "trust.json").stderr == ""
    result = run("trust", "export")
    assert result.exit_code == 78
    assert "authorty" in result.stderr


def test_the_table_names_only_options_that_exist():
    for name, entries in defaults.DEFAULTS.items():
        command = epochgate
        for word in name.split():
            command = command.get_command(None, word)
        options = {option for parameter in command.params for option in parameter.opts}
        assert {"--context", *(entry.option for entry in entries)} <= options, name


@pytest.mark.parametrize("fault", ["another user", "mode of a git checkout"])
def test_a_context_that_is_not_private_runs_no_program(prod, monkeypatch, fault):
    with (prod / ".epochgate/context.yaml").open("a") as file:
        file.write(f"signers: {{halt: ['exec:sh -c \">{prod}/ran\"']}}\n")
    run("halt", "--reason", "x")
    (prod / "ran").unlink()
    shutil.copytree(prod / ".epochgate", prod.parent / ".epochgate")  # must not be used instead
    if fault == "another user":
        monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    else:
        (prod / ".epochgate").chmod(0o755)
    found, named = run("halt", "--reason", "x"), run("halt", "--reason", "x", "--context", prod)
    assert "the context is not used" in found.stderr
    assert "Missing option '--key'" in found.stderr
    assert named.exit_code == 77
    assert not (prod / "ran").exists()


def test_keys_are_found_by_their_role_and_new_ones_by_their_name(prod):
    (prod / "keys/on-call/halt-1.key").rename(prod / "keys/mine.key")
    (prod / "keys/offline/holder-1/root-1.key").rename(prod / "keys/halt-or-not.key")
    FileSigner(bytes(32)).save(prod / "keys/halt-9.key")
    (prod / "keys/halt-broken.key").write_text("x")
    found = Values(folder.read(prod / ".epochgate")).keys("halt")
    assert [name.rpartition("/")[2] for name in found] == ["mine.key", "halt-2.key", "halt-9.key"]


def test_a_next_command_repeats_typed_options_and_names_the_keys_that_are_missing():
    command = epochgate.get_command(None, "halts")
    with command.make_context("halts", ["--config", "a b.yaml"]) as running:
        printed = next_command.format_command("clear", keys=("resume", 2))
        assert printed.endswith("clear --config 'a b.yaml' --key RESUME_KEY_1 --key RESUME_KEY_2")
        running.meta[next_command.CONTEXT_KEYS] = lambda role: 2
        assert "--key" not in next_command.format_command("clear", keys=("resume", 2))
