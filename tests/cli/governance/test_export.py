"""`epochgate governance export`, and the commands that read its output."""

import json

import pytest
from click.testing import CliRunner

from sidecar.cli.governance.commands import governance
from sidecar.core import canonical
from sidecar.core.issuer.state import IssuerState
from sidecar.core.peers import redis_keys
from tests.audit_report.builders import Authority, Pod
from tests.support import builders


@pytest.fixture
def authority(tmp_path):
    authority = Authority(tmp_path / "state")
    authority.issue_epoch(at=10)
    authority.issue_epoch(at=20, enforcement="observe")
    authority.order = authority.halt(at=30, requested_by="Ada")
    authority.write([Pod(tmp_path)], until=1000)
    return authority


def call(authority, *arguments):
    words = map(str, (*arguments, "--trust", authority.trust_file))
    return CliRunner().invoke(governance, list(words), catch_exceptions=False)


def export(authority, *more):
    out = authority.folder.with_name("export")
    return out, call(authority, "export", "--from", authority.folder, "-O", out, *more)


def test_an_export_has_no_key_and_shows_what_the_state_folder_does(authority):
    key = authority.folder / "governance" / "log.key"
    authority.signer.save(key)
    (authority.folder / "governance" / "00000001.jsonl").symlink_to(key)
    out, done = export(authority)
    assert (done.exit_code, done.stderr) == (0, "")
    assert key.read_bytes() not in [file.read_bytes() for file in out.rglob("*") if file.is_file()]
    rows = [row.split() for row in call(authority, "log", "--dir", out).stdout.splitlines()]
    assert (rows[2][5], rows[3][5], rows[4][7]) == ("enforced", "observed", "Ada")


def test_the_state_folder_of_the_first_release_has_its_orders_in_the_state_file(authority):
    (authority.folder / "signed" / f"{authority.order.sha256}.json").unlink()
    next(authority.folder.glob("instances/*")).unlink()
    state = IssuerState(authority.trust, "0" * 64, None)
    state.add_orders([authority.order])
    (authority.folder / "authority.json").write_bytes(state.encode())
    out, done = export(authority, "-o", "json")
    shown = json.loads(done.stdout)
    assert (shown["orders"], len(shown["warnings"])) == (1, 1)
    assert call(authority, "instances", "--governance", out).exit_code == 81


def test_missing_files_are_named_or_read_from_the_peers(authority, valkey):
    sha256 = canonical.digest(builders.POLICY)
    (authority.folder / "blobs" / sha256).write_bytes(b"damaged")
    out, done = export(authority)
    assert f"sha256:{sha256}" in done.stderr
    out.rename(out.with_name("first"))
    valkey.do("SET", redis_keys.blob_key("test", sha256), builders.POLICY)
    out, done = export(authority, "--peer", f"redis://127.0.0.1:{valkey.address().port}")
    assert ((out / "blobs" / sha256).read_bytes(), done.stderr) == (builders.POLICY, "")


def test_a_damaged_log_is_exported_with_status_80_and_no_folder_is_overwritten(authority):
    (authority.folder / "governance" / "00000000.jsonl").write_bytes(b"")
    out, done = export(authority)
    assert (done.exit_code, out.is_dir()) == (80, True)
    assert "is not empty" in export(authority)[1].stderr


def test_instances_are_shown_with_their_keys_and_the_times_without_a_list(authority, tmp_path):
    options = "instances", "--governance", authority.folder, "--until", "2027-01-15T08:01:00Z"
    done, pod = call(authority, *options), Pod(tmp_path)
    assert (done.exit_code, done.stdout.splitlines()[1].split()[0]) == (0, pod.instance)
    assert "no list covers 2027-01-15T08:00:01.000Z to 2027-01-15T08:01:00.000Z" in done.stderr
    shown = json.loads(call(authority, *options, "-o", "json").stdout)
    assert shown["instances"][0]["logs"][0]["vkey"] == str(pod.key)
    next(authority.folder.glob("instances/*")).write_bytes(b"{}")
    assert call(authority, *options).exit_code == 80
