"""The command `epochgate`: exit codes, one-line errors, lazy imports."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import click
import pytest

import sidecar.cli.main
from sidecar import terminal
from sidecar.cli.main import main
from sidecar.core.reason import ProtocolError, Reason
from sidecar.runtime.config.problem import ConfigError, Problem
from sidecar.runtime.host.signer import KeyFileError, KeyFileRefusedError


def status(*arguments: str) -> int:
    with pytest.raises(SystemExit) as left:
        main(arguments)
    code = left.value.code
    assert isinstance(code, int)
    return code


@pytest.fixture
def command(monkeypatch: pytest.MonkeyPatch) -> Callable[[Exception], None]:
    """Replace `epochgate status` by a command that raises a given error."""

    def fails_with(error: BaseException) -> None:
        @click.command()
        def failing() -> None:
            raise error

        monkeypatch.setattr(sidecar.cli.main, "_planted", failing, raising=False)
        monkeypatch.setitem(sidecar.cli.main.COMMANDS, "status", ("sidecar.cli.main:_planted", ""))

    return fails_with


def test_no_arguments_print_help_and_where_to_start(capsys: pytest.CaptureFixture[str]) -> None:
    assert status() == 0
    out = capsys.readouterr().out
    assert "epochgate demo  " in out
    assert all(name in out for name in sidecar.cli.main.COMMANDS)


def test_version_is_the_package_version(capsys: pytest.CaptureFixture[str]) -> None:
    assert status("--version") == 0
    assert sidecar.__version__ in capsys.readouterr().out


@pytest.mark.parametrize("arguments", [("nope",), ("--nope",), ("explain", "--nope")])
def test_wrong_usage_is_64_and_one_line(
    arguments: tuple[str, ...], capsys: pytest.CaptureFixture[str]
) -> None:
    assert status(*arguments) == 64
    out, err = capsys.readouterr()
    assert (out, err.count("\n")) == ("", 1)
    assert err.startswith("error: ")
    assert "--help" in err


@pytest.mark.parametrize(
    ("error", "code", "says"),
    [
        (terminal.CliError("peer: r1; start it", 69), 69, "peer: r1; start it"),
        (ProtocolError(Reason.SIG_INVALID, "by nobody"), 65, "EG601"),
        (KeyFileError("k: seed and key differ"), 65, "seed and key differ"),
        (KeyFileRefusedError("k: others may read"), 77, "others may read"),
        (PermissionError(13, "Permission denied", "/x"), 77, "/x: Permission denied"),
        (FileNotFoundError(2, "No such file", "/x"), 1, "/x: No such file"),
        (KeyboardInterrupt(), 130, "interrupted"),
        (RuntimeError("two\nlines"), 70, "RuntimeError: two lines"),
    ],
)
def test_each_kind_of_failure_has_its_exit_code_and_one_line(
    error: BaseException,
    code: int,
    says: str,
    command: Callable[[BaseException], None],
    capsys: pytest.CaptureFixture[str],
) -> None:
    command(error)
    assert status("status") == code
    line = capsys.readouterr().err.lstrip("\n")  # click ends the line that shows ^C
    assert line.startswith("error: ")
    assert says in line
    assert line.count("\n") == 1


def test_a_wrong_configuration_lists_every_problem(
    command: Callable[[BaseException], None], capsys: pytest.CaptureFixture[str]
) -> None:
    command(ConfigError([Problem("spec.a", "is wrong", "f:1:2"), Problem("spec.b", "is missing")]))
    assert status("status") == 78
    assert capsys.readouterr().err == (
        "error: f:1:2: spec.a: is wrong\nerror: spec.b: is missing\n"
    )


def test_an_internal_error_shows_its_traceback_only_when_asked(
    command: Callable[[BaseException], None],
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    command(RuntimeError("x"))
    monkeypatch.setenv("EPOCHGATE_TRACEBACK", "1")
    assert status("status") == 70
    assert "Traceback" in capsys.readouterr().err


def test_the_list_of_commands_imports_none_of_them() -> None:
    code = (
        "import sys, sidecar.cli.main\n"
        "try:\n    sidecar.cli.main.main([])\n"
        "except SystemExit:\n    pass\n"
        "slow = ('rich', 'sidecar.audit.format.segments')\n"
        "print([m for m in sys.modules if m.startswith('sidecar.cli.') or m in slow])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.splitlines()[-1] == "['sidecar.cli.main']"


def test_the_commands_for_epochs_start_without_aiohttp():
    """Its import reads all certificates of the system twice."""
    code = "import sys, sidecar.cli.epoch.commands; print('aiohttp' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "False\n"


def test_a_closed_pipe_causes_no_traceback(tmp_path: Path) -> None:
    done = subprocess.run(
        f"{sys.executable} -m sidecar explain | head -n 1",
        shell=True,
        capture_output=True,
        text=True,
        check=True,
    )
    assert "Traceback" not in done.stderr
    assert "Exception" not in done.stderr


def test_a_running_process_imports_nothing_of_the_command_line() -> None:
    """A sidecar doesn't need the terminal libraries and their memory."""
    code = (
        "import sys, sidecar.roles\n"
        "print([m for m in sys.modules if m.startswith(('sidecar.cli.main', 'click', 'rich'))])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.strip() == "[]"


@pytest.mark.parametrize("typed", ["stauts", "STATUS"])
def test_a_misspelt_command_gets_a_suggestion(typed, capsys):
    assert status(typed) == 64
    assert "did you mean 'status'" in capsys.readouterr().err


def test_each_problem_of_a_policy_has_a_line_of_its_own(tmp_path, capsys):
    (tmp_path / "policy.yaml").write_text("kind: GatePolicy\nspec: {a: 1, b: 2}")
    assert status("policy", "check", str(tmp_path / "policy.yaml"))
    lines = capsys.readouterr().err.splitlines()
    assert len(lines) > 1
    assert all(line.count("error: ") == 1 for line in lines)


def test_the_commands_are_listed_under_headings(capsys):
    assert status("--help") == 0
    out = capsys.readouterr().out
    assert "\nDiagnose:\n  check  " in out
    assert "\nStop and resume:\n  halt  " in out
    for name in ("check", "status", "explain", "wait", "halt-check"):
        assert "?" in next(line for line in out.splitlines() if line.startswith(f"  {name} "))


@pytest.mark.parametrize("words", ["", "halt", "epoch", "epoch issue", "policy replay", "run"])
def test_help_is_a_command_too(words, capsys):
    assert status(*words.split(), "--help") == 0
    wanted = capsys.readouterr().out
    assert status("help", *words.split()) == 0
    assert capsys.readouterr().out == wanted


def test_version_is_a_command_too(capsys):
    assert (status("--version"), status("version")) == (0, 0)
    first, second = capsys.readouterr().out.splitlines()
    assert first == second


@pytest.mark.parametrize(
    ("typed", "named"),
    [
        ("resume", "epochgate clear"),
        ("logs -f", "epochgate audit tail"),
        ("keys", "epochgate trust"),
        ("upgrade", "docs/deploy/upgrade.md"),
        ("halt list", "epochgate halts"),
        ("help resume", "epochgate clear"),
        ("help stauts", "'status'"),
        ("help epoch nope", "epochgate epoch --help"),
    ],
)
def test_a_command_that_does_not_exist_names_the_right_one(typed, named, capsys):
    assert status(*typed.split()) == 64
    assert named in capsys.readouterr().err
