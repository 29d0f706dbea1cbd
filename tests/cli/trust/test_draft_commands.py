"""`epochgate trust rotate`, `revoke`, `add-key`, `set-threshold` and `set`."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from sidecar.authority.signing import trust_draft
from sidecar.cli.main import epochgate, main
from sidecar.core.objects.trust import Role, RoleKeys, TrustBody
from sidecar.runtime.host import clock, signer
from sidecar.terminal import BAD_DATA, USAGE
from tests.cli.fleet import make_fleet
from tests.support import builders
from tests.support.builders import DAY_MS

EDITS = ["rotate", "revoke", "add-key", "set-threshold", "set", "renew"]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    make_fleet(tmp_path, [])
    return tmp_path


def run(folder: Path, *arguments: object) -> Result:
    """Run a command that edits the draft in `folder`."""
    more = ["--trust", folder / "trust.json", "--out", folder / "draft.json"]
    return CliRunner().invoke(epochgate, ["trust", *(str(part) for part in [*arguments, *more])])


def done(folder: Path, *arguments: object) -> TrustBody:
    """Run a command that edits the draft, and return the contents of the draft."""
    result = run(folder, *arguments)
    assert result.exit_code == 0, result.output
    draft = trust_draft.read((folder / "draft.json").read_bytes())
    assert not draft.signatures
    return draft.body


def ids(body: TrustBody, role: Role) -> set[str]:
    held: RoleKeys = getattr(body.roles, role.value)
    return set(held.keyids)


def old(role: Role, *numbers: int) -> set[str]:
    return {builders.signer(role, number).key_id for number in numbers}


def test_role_gets_new_keys_whose_secrets_stay_in_their_files(folder: Path) -> None:
    before = clock.now().wall
    options = ["--role", "beat", "--generate", 2, "--out-keys", folder / "new"]
    result = run(folder, "rotate", *options, "--not-after", "30d")
    assert result.exit_code == 0, result.output
    body = trust_draft.read((folder / "draft.json").read_bytes()).body
    files = sorted((folder / "new").iterdir())
    assert [file.name for file in files] == ["beat-v2-1.key", "beat-v2-2.key"]
    for file in files:
        key = signer.load(file)  # refuses a file that others may read
        assert key.key_id in ids(body, Role.BEAT)
        end = body.keys[key.key_id].not_after or 0
        assert before + 30 * DAY_MS <= end <= clock.now().wall + 30 * DAY_MS
        assert json.loads(file.read_text())["seed"] not in result.output
    assert ids(body, Role.BEAT) > old(Role.BEAT, 1, 2)
    short = " ".join(key[:16] for key in sorted(old(Role.BEAT, 1, 2)))
    assert f"These old beat keys stay valid: {short.replace(' ', ', ')}" in result.output
    assert f"epochgate trust revoke {short} --reason replaced --trust " in result.output


def test_replace_revokes_the_old_keys_in_the_same_version(folder: Path) -> None:
    public = builders.signer(Role.HALT, 9).public.hex()
    body = done(folder, "rotate", "--role", "halt", "--new-key", public, "--replace")
    assert ids(body, Role.HALT) == old(Role.HALT, 9)
    assert {item.keyid for item in body.revoked} == old(Role.HALT, 1, 2)


def test_renew_extends_only_keys_that_would_expire_earlier(folder: Path) -> None:
    done(folder, "set", "--beat-not-after", "20h")
    assert "role beat is valid only until" in run(folder, "renew").stderr
    now = clock.now().wall
    done(folder, "renew", "--keys", "30d")
    body = done(folder, "renew", "--keys", "2d", "--expires", "90d")
    days = {
        name: (key.not_after - now) // DAY_MS for name, key in body.keys.items() if key.not_after
    }
    assert days == dict.fromkeys(old(Role.BEAT, 1, 2), 30)
    assert (body.expires - now) // DAY_MS == 90


def test_retire_removes_only_the_given_key(folder: Path) -> None:
    (gone,) = old(Role.ROOT, 2)
    public = builders.signer(Role.ROOT, 9).public.hex()
    body = done(folder, "rotate", "--role", "root", "--retire", gone[:12], "--new-key", public)
    assert ids(body, Role.ROOT) == old(Role.ROOT, 1, 3, 9)
    assert body.revoked == ()


def test_threshold_changes_with_the_keys(folder: Path) -> None:
    keys = [
        part
        for n in (7, 8, 9)
        for part in ("--new-key", builders.signer(Role.EPOCH, n).public.hex())
    ]
    body = done(folder, "rotate", "--role", "epoch", *keys, "--replace", "--threshold", 3)
    assert (ids(body, Role.EPOCH), body.roles.epoch.threshold) == (old(Role.EPOCH, 7, 8, 9), 3)


def test_revoked_key_leaves_and_is_named(folder: Path) -> None:
    (gone,) = old(Role.EPOCH, 1)
    body = done(folder, "revoke", gone[:8], "--reason", "laptop stolen")
    assert ids(body, Role.EPOCH) == old(Role.EPOCH, 2, 3)
    assert [(item.keyid, item.reason) for item in body.revoked] == [(gone, "laptop stolen")]


def test_add_key_keeps_the_other_keys(folder: Path) -> None:
    builders.signer(Role.HALT, 9).save(folder / "halt-9.key")
    body = done(folder, "add-key", "--role", "halt", "--new-key", folder / "halt-9.key")
    assert ids(body, Role.HALT) == old(Role.HALT, 1, 2, 9)


def test_threshold_is_set(folder: Path) -> None:
    assert done(folder, "set-threshold", "--role", "resume", 3).roles.resume.threshold == 3


def test_set_changes_only_the_given_values(folder: Path) -> None:
    before = trust_draft.read((folder / "trust.json").read_bytes()).body
    body = done(
        folder, "set", "--peers", 5, "--read-quorum", 3, "--write-quorum", 3, "--ttl-max", "2s",
        "--drift", "100ppm", "--expires", "30d", "--beat-not-after", "24h",
    )  # fmt: skip
    assert (body.quorum.n, body.quorum.r, body.quorum.w) == (5, 3, 3)
    assert (body.limits.ttl_max_ms, body.limits.drift_ppm) == (2000, 100)
    assert body.limits.skew_max_ms == before.limits.skew_max_ms
    now = clock.now().wall
    assert now + 29 * DAY_MS < body.expires <= now + 30 * DAY_MS
    for key in ids(body, Role.BEAT):
        assert now < (body.keys[key].not_after or 0) <= now + DAY_MS
    assert (body.roles, body.revoked) == (before.roles, ())


def test_without_options_a_document_is_renewed(folder: Path) -> None:
    before = trust_draft.read((folder / "trust.json").read_bytes()).body
    body = done(folder, "set")
    assert body.expires - body.issued_at == before.expires - before.issued_at
    assert body.issued_at >= before.issued_at


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (["rotate", "--role", "beat"], USAGE, "no new keys"),
        (["rotate", "--role", "beat", "--generate", 1], USAGE, "--out-keys"),
        (["rotate", "--role", "beat", "--new-key", "00" * 32], BAD_DATA, "no point of Ed25519"),
        (["rotate", "--role", "beat", "--new-key", "nowhere.key"], BAD_DATA, "nowhere.key"),
        (["rotate", "--role", "king", "--new-key", "x"], USAGE, "king"),
        (["revoke", "abcd", "--reason", "x"], BAD_DATA, "at least 8 digits"),
        (["revoke", "0" * 12, "--reason", "x"], BAD_DATA, "no key of version 2"),
        (["set-threshold", "--role", "epoch", 4], BAD_DATA, "fewer keys than its threshold"),
        (["set", "--read-quorum", 1], BAD_DATA, "use --read-quorum 2 --write-quorum 2"),
        (["set", "--drift", "2"], USAGE, "--drift 2"),
        (["set", "--ttl-max", "1ms"], BAD_DATA, "--ttl-max: must be"),
        (["revoke", builders.signer(Role.ROOT).key_id, "--reason", "x" * 513], BAD_DATA, "512"),
    ],
)
def test_an_invalid_edit_writes_nothing(
    folder: Path,
    capsys: pytest.CaptureFixture[str],
    arguments: list[object],
    code: int,
    message: str,
) -> None:
    more = ["--trust", folder / "trust.json", "--out", folder / "draft.json"]
    with pytest.raises(SystemExit) as ended:
        main(["trust", *(str(part) for part in [*arguments, *more])])
    error = capsys.readouterr().err
    assert (ended.value.code, error.count("\n")) == (code, 1), error
    assert message in error
    assert not (folder / "draft.json").exists()


def test_no_keys_are_written_for_an_invalid_draft(folder: Path) -> None:
    options = ["--role", "beat", "--generate", 1, "--out-keys", folder / "new", "--threshold", 4]
    assert run(folder, "rotate", *options).exit_code == BAD_DATA
    assert not (folder / "new").exists()
    (folder / "new").mkdir()
    (folder / "new" / "beat-v2-1.key").write_text("mine")
    assert run(folder, "rotate", *options[:-2]).exit_code == USAGE
    assert (folder / "new" / "beat-v2-1.key").read_text() == "mine"
    assert not (folder / "draft.json").exists()


@pytest.mark.parametrize("command", EDITS)
def test_help_ends_with_an_example(command: str) -> None:
    result = CliRunner().invoke(epochgate, ["trust", command, "--help"])
    assert f"    epochgate trust {command}" in result.output.split("Example:")[1]
