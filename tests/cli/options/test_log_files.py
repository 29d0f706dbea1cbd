"""A log that cannot be read to its end is an error, and never a shorter log."""

import gzip

import pytest

from sidecar.cli.options.log_files import open_text
from sidecar.terminal import CliError


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (gzip.compress(b"line\n" * 99, mtime=0)[:-9], "damaged or incomplete"),
        (b"PK\x03\x04", "unzip -p"),
    ],
)
def test_a_cut_or_unknown_archive_is_refused(tmp_path, content, message):
    (file := tmp_path / "log").write_bytes(content)
    with pytest.raises(CliError, match=f"^log: .*{message}"), open_text(file, "log", "-") as text:
        text.read()
