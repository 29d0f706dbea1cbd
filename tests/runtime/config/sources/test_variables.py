"""A variable that was meant for Epochgate is never ignored without a word."""

import pytest

from sidecar.runtime.config.read import read_sidecar
from tests.runtime.config.builders import SIDECAR, write


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("EPOCHGATE_SYNC_POLL", "SYNC__POLL"),
        ("EPOCHGATE_SYNC_POL", "SYNC__POLL"),
        ("EPOCHGATE_SPEC_SYNC_POLL", "SYNC__POLL"),
        ("EPOCHGATE_POLL", "SYNC__POLL"),
        ("epochgate_sync__poll", "SYNC__POLL"),
        ("EPOCHGATE_LOGLEVEL", "LOG__LEVEL"),
        ("EPOCHGATE_WORKER", "WORKERS"),
    ],
)
def test_a_name_that_resembles_a_key_gets_a_warning(tmp_path, name, meant):
    loaded = read_sidecar(write(tmp_path, SIDECAR), {name: "1s"})
    assert list(map(str, loaded.warnings)) == [
        f"{name}: this variable is ignored; did you mean EPOCHGATE_{meant}?"
    ]
    assert loaded.config.sync.poll_ms == 250


def test_variables_of_kubernetes_and_of_commands_get_no_warning(tmp_path):
    names = [
        "PORT", "SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_STATUS", "PORT_17001_TCP_ADDR",
        "INTERCEPT_PORT", "AUTHORITY_SERVICE_HOST", "CONTEXT", "TRACEBACK", "FENCE", "WORKERS",
    ]  # fmt: skip
    environment = {f"EPOCHGATE_{name}": "1" for name in names}
    assert read_sidecar(write(tmp_path, SIDECAR), environment).warnings == ()


def test_the_line_end_of_an_environment_file_is_not_part_of_the_value(tmp_path):
    environment = {"EPOCHGATE_REGION": "us-2\r", "EPOCHGATE_STATE__DIR": "other\n"}
    config = read_sidecar(write(tmp_path, SIDECAR), environment).config
    assert (config.region, config.state_dir.name) == ("us-2", "other")
