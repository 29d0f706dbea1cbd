"""The digest of a configuration: the same for the same settings, however they are written."""

import hashlib
import json
from pathlib import Path

from sidecar.core import canonical
from sidecar.core.log import record
from sidecar.runtime.config.fingerprint import ADDED, CHANGED, digest, recorded
from sidecar.runtime.config.keys import SIDECAR_FIELDS
from sidecar.runtime.config.read import Setting, read_sidecar
from tests.runtime.config.builders import SIDECAR, write

FIRST_RELEASE = "ddff6aa762b47f392bae61e60f51b645857b28636f6d831afb99b2342e9f28c9"


def of(folder: Path, text: str = SIDECAR, **variables: str) -> str:
    named = {f"EPOCHGATE_{key}": value for key, value in variables.items()}
    return digest(read_sidecar(write(folder, text), named).origins)


def test_the_digest_covers_what_config_show_prints(tmp_path: Path) -> None:
    origins = read_sidecar(write(tmp_path, SIDECAR), {}).origins
    shown = {item.path: item.value for item in origins if item.path not in ADDED}
    assert "spec.sync.peers[0].url" in shown
    shown["spec.warmConnections"] = "4"
    text = json.dumps(shown, sort_keys=True, separators=(",", ":"))
    assert of(tmp_path) == hashlib.sha256(text.encode()).hexdigest()


def test_an_upgrade_does_not_change_the_digest(tmp_path: Path) -> None:
    """An epoch may demand it. This one was printed by the first release, commit 3ee06c2."""
    text = SIDECAR.replace("trust.json", "/etc/trust.json").replace("dir: state", "dir: /state")
    assert of(tmp_path, text) == FIRST_RELEASE
    assert of(tmp_path, text, LISTEN__HALF_CLOSE="true") != FIRST_RELEASE


def test_the_defaults_that_are_left_out_are_those_in_force() -> None:
    defaults = {f"spec.{field.path}": field.show(field.default) for field in SIDECAR_FIELDS}
    assert {path: defaults[path] for path in ADDED} == ADDED
    assert {path: defaults[path] for path in CHANGED} == {p: now for p, (now, _) in CHANGED.items()}


def test_comments_and_the_order_of_keys_do_not_change_the_digest(tmp_path: Path) -> None:
    before = of(tmp_path)
    assert of(tmp_path, f"# comment\n{SIDECAR}  workers: 1\n") == before, "the default, written out"
    assert of(tmp_path, SIDECAR.replace("ttl: 4s", "ttl: 4000ms")) == before
    assert of(tmp_path, SIDECAR.replace("ttl: 4s", "ttl: 9s"), SYNC__TTL="4s") == before
    assert of(tmp_path, SIDECAR.replace("name: test", "name: other")) == before


def test_each_setting_matters_and_so_does_a_variable(tmp_path: Path) -> None:
    found = {
        of(tmp_path),
        of(tmp_path, SIDECAR.replace("ttl: 4s", "ttl: 5s")),
        of(tmp_path, SYNC__POLL="100ms"),
        of(tmp_path, SIDECAR.replace("6380", "6390")),
        of(tmp_path, f"{SIDECAR}  integrity: {{files: [{{name: m, path: /m}}]}}\n"),
    }
    assert len(found) == 5


def test_passwords_and_the_image_are_left_out(tmp_path: Path) -> None:
    text = SIDECAR.replace('6380"}', '6380", passwordFile: password}')
    (tmp_path / "password").write_text("one")
    before = of(tmp_path, text)
    (tmp_path / "password").write_text("two")
    assert of(tmp_path, text) == before != of(tmp_path)
    assert of(tmp_path, text, INTEGRITY__IMAGE_DIGEST="sha256:1") == before


def test_the_start_record_names_settings_but_not_the_path_of_a_sink(tmp_path: Path) -> None:
    """Some receivers take their token as a part of the path."""
    origins = read_sidecar(write(tmp_path, SIDECAR), {"EPOCHGATE_AUDIT__RETENTION": "72h"}).origins
    sink = Setting("spec.audit.sinks[0].url", "https://receiver/v1/token", "file")
    settings = recorded([*origins, sink])["settings"]
    assert settings["spec.audit.retention"] in ("72h", "3d")
    assert settings[sink.path].startswith("https://receiver/(path ")
    assert "token" not in settings[sink.path]


def test_any_settings_fit_into_a_record() -> None:
    fields = recorded(Setting(f"spec.x[{n}]", '\udc80"' * 900, "file") for n in range(200))
    assert len(canonical.encode(fields)) < record.MAX_BYTES - 2000
    assert len(fields["settings"]) + fields["settings_left_out"] == 200
