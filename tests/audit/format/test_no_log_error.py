"""The error for a folder without a log."""

from pathlib import Path

from sidecar.audit.format.no_log_error import NoLogError


def test_it_names_the_folder_and_says_which_one_to_give():
    error = NoLogError(Path("logs"))
    assert error.filename == "logs"
    assert "give the folder that audit.dir names" in error.strerror
