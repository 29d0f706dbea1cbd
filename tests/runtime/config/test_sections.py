"""The sections of a configuration, and how another process gets them."""

import dataclasses
import json
from pathlib import Path

import pytest

from sidecar.runtime.config import handover, sections
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.config.sections import Address, PeerAddress
from tests.runtime.config import builders


def test_a_password_is_not_part_of_the_repr() -> None:
    assert "hunter2" not in repr(PeerAddress("r1", "h", 1, password="hunter2"))


def test_an_address_prints_as_it_is_written() -> None:
    assert str(Address("127.0.0.1", 80)) == "127.0.0.1:80"
    assert str(Address("::1", 80)) == "[::1]:80"


def test_a_configuration_is_the_same_after_packing_as_json(tmp_path: Path) -> None:
    config = read_sidecar(builders.write(tmp_path, builders.SIDECAR), {}).config
    there = json.loads(json.dumps(handover.pack(config)))
    assert handover.unpack(there) == config


def test_a_worker_gets_paths_of_credentials_and_not_their_content(tmp_path):
    (tmp_path / "token").write_text("hunter2")
    sink = "{name: s, kind: http, url: 'http://h', tokenFile: token}"
    text = f"{builders.SIDECAR}  audit: {{sinks: [{sink}]}}\n"
    config = read_sidecar(builders.write(tmp_path, text), {}).config
    packed = json.dumps(handover.pack(config))
    assert "hunter2" not in packed
    assert handover.unpack(json.loads(packed)).audit.sinks[0].secret_file.load() == "hunter2"


def test_unpacking_another_class_is_refused() -> None:
    with pytest.raises(ValueError, match="not a configuration section"):
        handover.unpack({"Popen": {"args": "true"}})


def test_every_section_can_be_unpacked() -> None:
    kinds = [kind for kind in vars(sections).values() if dataclasses.is_dataclass(kind)]
    assert len(kinds) > 5
    for kind in kinds:
        assert isinstance(kind, type)
        assert handover._CLASSES[kind.__name__] is kind
