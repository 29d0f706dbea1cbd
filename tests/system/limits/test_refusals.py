"""Commands refuse input of ten times a limit, and say which limit it exceeds."""

import io
import os
import resource
from pathlib import Path

import pytest

from sidecar import terminal
from sidecar.cli.main import main
from sidecar.runtime.config.problem import PROBLEMS_MAX
from sidecar.runtime.host import bounded_read
from sidecar.runtime.host.bounded_read import Limit, TooLargeError
from tests.audit.journals import make_journal
from tests.system.fuzz import budgets
from tests.system.limits.excess import EXCESSES


@pytest.fixture(autouse=True)
def _limited_memory():
    """A command that has lost its limit must not fill the memory of the machine from a device."""
    before = resource.getrlimit(resource.RLIMIT_DATA)
    budgets.limit_memory()
    yield
    resource.setrlimit(resource.RLIMIT_DATA, before)


@pytest.mark.parametrize("name", EXCESSES)
def test_a_command_refuses_ten_times_the_limit(name, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SystemExit) as ended:
        main(EXCESSES[name].prepare(tmp_path))
    printed = "".join(capsys.readouterr())
    assert EXCESSES[name].message in " ".join(printed.split())
    assert ended.value.code not in (terminal.OK, terminal.INTERNAL)
    assert printed.count("error:") <= PROBLEMS_MAX + 1


@pytest.mark.parametrize("name", ["checkpoint", "log.vkey", "base", "00000000.jsonl"])
@pytest.mark.parametrize("command", ["verify", "stats"])
def test_a_pipe_in_the_folder_of_a_log_is_not_opened(name, command, tmp_path, monkeypatch):
    make_journal(tmp_path, 2, 2)
    (tmp_path / name).unlink(missing_ok=True)
    os.mkfifo(tmp_path / name)
    plain = Path.open

    def open_unless_pipe(path, *arguments, **options):
        if path.is_fifo():
            pytest.fail("the command would wait for a writer")
        return plain(path, *arguments, **options)

    monkeypatch.setattr(Path, "open", open_unless_pipe)
    with pytest.raises(SystemExit) as ended:
        main(["audit", command, str(tmp_path)])
    assert ended.value.code != terminal.INTERNAL


def test_a_file_or_a_stream_of_exactly_the_limit_is_read(tmp_path):
    limit, file = Limit("a thing", bounded_read.MIB + 1), tmp_path / "file"
    content = os.urandom(limit.max_bytes)
    file.write_bytes(content)
    assert limit.read(file) == limit.read_stream(io.BytesIO(content), "pipe") == content
    with pytest.raises(TooLargeError, match="the limit for a thing"):
        limit.read_stream(io.BytesIO(content + b"x"), "pipe")


def test_a_file_above_the_limit_is_not_read_at_all(tmp_path, monkeypatch):
    monkeypatch.delattr(Limit, "read_stream")
    (tmp_path / "file").write_bytes(b"12345")
    with pytest.raises(TooLargeError):
        Limit("a thing", 4).read(tmp_path / "file")
