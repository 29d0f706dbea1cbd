"""`epochgate config check` before a deployment, and on the machine that runs the process."""

import os

import pytest

from sidecar.cli.main import main
from sidecar.core.objects.trust import Role
from tests.runtime.config.builders import AUTHORITY, SIDECAR, write
from tests.support import builders

WITH_PASSWORD = SIDECAR.replace('6380"}', '6380", passwordFile: password}')


@pytest.fixture
def config(tmp_path, capsys):
    """Run a `config` command on a text; return the exit status and standard error."""
    (tmp_path / "trust.json").write_bytes(builders.trust_bytes())

    def run(text, *options, command="check"):
        options += ("--offline",) * (command == "check")  # the example names no peers of this test
        with pytest.raises(SystemExit) as left:
            main(["config", command, str(write(tmp_path, text)), *map(str, options)])
        return left.value.code, capsys.readouterr().err

    return run


def test_a_password_of_another_machine_is_an_error_only_with_strict(config, tmp_path):
    status, said = config(WITH_PASSWORD)
    assert status == 0
    assert f"peers[1].passwordFile: {tmp_path}/password is not on this machine" in said
    assert config(WITH_PASSWORD, command="show") == (0, "")
    assert config(WITH_PASSWORD, "--strict")[0] == 78
    (tmp_path / "password").write_text("hunter2")
    assert config(WITH_PASSWORD, "--strict")[0] == 0


def test_a_password_file_that_exists_must_be_usable(config, tmp_path):
    (tmp_path / "password").write_text("user\nhunter2\n")
    assert config(WITH_PASSWORD)[0] == 78


def test_a_missing_state_folder_is_mentioned_but_not_created(config, tmp_path):
    assert "state does not exist; the process will create it" in config(SIDECAR)[1]
    (tmp_path / "state").mkdir()
    assert config(SIDECAR) == (0, "")


def test_a_state_folder_that_cannot_be_created_gets_a_warning(config, monkeypatch):
    access = os.access  # modes do not restrict root, so the refusal is simulated
    monkeypatch.setattr(os, "access", lambda path, mode: not mode & os.W_OK and access(path, mode))
    assert "is missing and cannot be created by this user" in config(SIDECAR)[1]


def test_a_file_in_place_of_the_state_folder_is_an_error(config, tmp_path):
    (tmp_path / "state").touch()
    status, said = config(SIDECAR)
    assert status == 78
    assert "state is a file" in said


def test_the_trust_file_is_compared_without_being_asked_for(config):
    assert "above the signed maximum" in config(SIDECAR.replace("ttl: 4s", "ttl: 5s"))[1]


def test_the_trust_option_stands_in_for_the_file_of_another_machine(config, tmp_path):
    short = SIDECAR.partition("    quorum")[0].replace("trust.json", "elsewhere/trust.json")
    assert config(short)[0] == 0
    assert config(short, "--trust", tmp_path / "trust.json")[0] == 0
    assert config(short + "    timeout: 1100ms\n", "--trust", tmp_path / "trust.json")[0] == 78


def test_key_files_are_checked(config, tmp_path):
    builders.signer(Role.BEAT).save(tmp_path / "beat.key")
    (tmp_path / "beat.key").chmod(0o644)
    assert "others may read this key" in config(AUTHORITY)[1]
    assert "is a private key file" in config(SIDECAR + "  parent: {keyFile: beat.key}\n")[1]


@pytest.mark.parametrize("command", ["check", "show"])
def test_a_misspelt_variable_is_printed(config, monkeypatch, command):
    monkeypatch.setenv("EPOCHGATE_SYNC_POLL", "1s")
    assert "warning: EPOCHGATE_SYNC_POLL: " in config(SIDECAR, command=command)[1]
