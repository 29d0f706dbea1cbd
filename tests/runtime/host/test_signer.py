"""Private keys in files and behind programs."""

import errno
import json
import os
import shlex
import stat
import sys
from pathlib import Path
from typing import Any

import pytest

from sidecar.core import canonical, envelope
from sidecar.runtime.host import signer
from sidecar.runtime.host.signer import CommandSigner, FileSigner, KeyFileError, KeyFileRefusedError

SEED = bytes(range(32))


def saved(folder: Path) -> Path:
    path = folder / "beat.key"
    FileSigner(SEED).save(path)
    return path


def changed(folder: Path, **changes: Any) -> Path:
    path = saved(folder)
    path.write_bytes(canonical.encode({**json.loads(path.read_bytes()), **changes}) + b"\n")
    return path


def test_a_saved_key_can_be_loaded_and_is_private(tmp_path: Path) -> None:
    path = saved(tmp_path)
    assert path.stat().st_mode & 0o777 == 0o600
    loaded = signer.load(path)
    assert (loaded.key_id, loaded.public) == (FileSigner(SEED).key_id, FileSigner(SEED).public)
    assert loaded.sign(b"x") == FileSigner(SEED).sign(b"x")


def test_a_signature_is_valid_under_the_public_key() -> None:
    key = FileSigner(SEED)
    assert envelope.verify(key.public, b"message", key.sign(b"message"))


def test_the_first_test_vector_of_rfc_8032() -> None:
    seed = bytes.fromhex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60")
    key = FileSigner(seed)
    assert key.public.hex() == "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
    assert key.sign(b"").hex() == (
        "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e06522490155"
        "5fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b"
    )


def test_a_key_never_replaces_a_file(tmp_path: Path) -> None:
    path = saved(tmp_path)
    with pytest.raises(FileExistsError):
        FileSigner(bytes(32)).save(path)
    assert signer.load(path).key_id == FileSigner(SEED).key_id


def test_the_repr_does_not_contain_the_seed(tmp_path: Path) -> None:
    assert SEED.hex() not in repr(FileSigner(SEED))
    assert FileSigner(SEED).key_id[:16] in repr(FileSigner(SEED))


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o660, 0o644, 0o610])
def test_a_file_that_others_can_read_is_refused_with_a_solution(mode: int, tmp_path: Path) -> None:
    path = saved(tmp_path)
    path.chmod(mode)
    with pytest.raises(KeyFileRefusedError, match="chmod 600"):
        signer.load(path)


@pytest.mark.parametrize("mode", [0o600, 0o640, 0o660, 0o670])
def test_access_of_the_own_group_is_removed(tmp_path: Path, mode: int) -> None:
    """Kubernetes gives access to the group at each mount of a volume with `fsGroup`."""
    path = saved(tmp_path)
    path.chmod(mode)
    assert signer.load_own(path).key_id == FileSigner(SEED).key_id
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_access_of_the_own_group_is_accepted_if_modes_cannot_be_changed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    path = saved(tmp_path)
    path.chmod(0o660)
    monkeypatch.setattr(os, "fchmod", refuse)
    assert signer.load_own(path).key_id == FileSigner(SEED).key_id


@pytest.mark.parametrize("mode", [0o604, 0o644, 0o666])
def test_an_own_key_that_everyone_can_read_is_refused(tmp_path: Path, mode: int) -> None:
    path = saved(tmp_path)
    path.chmod(mode)
    with pytest.raises(KeyFileRefusedError, match="chmod 600"):
        signer.load_own(path)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a file away")
@pytest.mark.parametrize(("user", "group"), [(65534, -1), (-1, 65534), (65534, 65534)])
def test_a_key_of_another_user_or_group_is_refused_as_before(
    tmp_path: Path, user: int, group: int
) -> None:
    path = saved(tmp_path)
    path.chmod(0o640)
    os.chown(path, user, group)
    with pytest.raises(KeyFileRefusedError, match="others may read"):
        signer.load_own(path)
    assert stat.S_IMODE(path.stat().st_mode) == 0o640


def test_a_missing_key_is_a_key_file_error(tmp_path: Path) -> None:
    with pytest.raises(KeyFileError, match="cannot be read"):
        signer.load_own(tmp_path / "none")


@pytest.mark.skipif(os.geteuid() == 0, reason="root may read every file")
def test_an_unreadable_file_is_refused(tmp_path: Path) -> None:
    path = saved(tmp_path)
    path.chmod(0)
    with pytest.raises(KeyFileRefusedError, match="Permission denied"):
        signer.load(path)


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(KeyFileError, match=r"none\.key: cannot be read: No such file"):
        signer.load(tmp_path / "none.key")


@pytest.mark.parametrize(
    "changes",
    [
        {"seed": "00" * 32},
        {"public": "00" * 32},
        {"keyid": "00" * 32},
        {"type": "urn:epochgate:key:v2"},
    ],
)
def test_a_seed_of_another_public_key_is_refused(changes: dict[str, str], tmp_path: Path) -> None:
    with pytest.raises(KeyFileError, match="do not belong together"):
        signer.load(changed(tmp_path, **changes))


@pytest.mark.parametrize(
    "changes", [{"extra": 1}, {"seed": SEED.hex()[:-2]}, {"seed": SEED.hex().upper()}, {"type": 1}]
)
def test_other_fields_are_refused_without_quoting_the_seed(
    changes: dict[str, Any], tmp_path: Path
) -> None:
    with pytest.raises(KeyFileError, match="not an Epochgate key file") as error:
        signer.load(changed(tmp_path, **changes))
    assert SEED.hex()[:16] not in str(error.value)


@pytest.mark.parametrize("raw", [b"{}", b"\xff", b"x" * 10_000])
def test_other_bytes_are_refused(raw: bytes, tmp_path: Path) -> None:
    path = tmp_path / "x.key"
    path.write_bytes(raw)
    path.chmod(0o600)
    with pytest.raises(KeyFileError, match="not an Epochgate key file"):
        signer.load(path)


def test_an_envelope_has_one_signature_per_signer() -> None:
    other = FileSigner(bytes(32))
    sealed = envelope.parse(signer.sign("t", b"{}", FileSigner(SEED), other), 100)
    keys = {key.key_id: key.public for key in (FileSigner(SEED), other)}
    assert set(envelope.signed_by(sealed, keys)) == keys.keys()


# --- keys behind a program

DEVICE = """
import sys
from nacl.signing import SigningKey
key = SigningKey(bytes(range(32)))
if sys.argv[1:] == ["--public"]:
    print(bytes(key.verify_key).hex())
else:
    print(bytes(key.sign(sys.stdin.buffer.read()).signature).hex())
"""


def device(folder: Path, text: str = DEVICE) -> str:
    """Return a program that signs, in the form of the option --key."""
    path = folder / "device.py"
    path.write_text(text)
    return shlex.join([sys.executable, str(path)])


def test_a_program_can_sign_like_a_key_file(tmp_path: Path) -> None:
    key = CommandSigner(device(tmp_path))
    assert (key.key_id, key.public) == (FileSigner(SEED).key_id, FileSigner(SEED).public)
    message = bytes(range(256)) * 300  # any bytes, more than a pipe holds
    assert key.sign(message) == FileSigner(SEED).sign(message)
    sealed = envelope.parse(signer.sign("t", b"{}", key), 100)
    assert envelope.signed_by(sealed, {key.key_id: key.public}) == (key.key_id,)


def test_a_key_is_given_by_file_or_exec(tmp_path: Path) -> None:
    assert isinstance(signer.load_any(f"exec:{device(tmp_path)}"), CommandSigner)
    assert isinstance(signer.load_any(str(saved(tmp_path))), FileSigner)


def test_a_public_key_is_given_by_digits_or_by_its_private_key(tmp_path: Path) -> None:
    public = FileSigner(SEED).public
    for said in (public.hex(), str(saved(tmp_path)), f"exec:{device(tmp_path)}"):
        assert signer.load_public(said) == public


@pytest.mark.parametrize("said", ["00" * 32, "02" + "00" * 31, "ff" * 32])
def test_digits_that_are_no_public_key_are_refused(said: str) -> None:
    """Otherwise an unusable key would count for a threshold."""
    with pytest.raises(KeyFileError, match="no point of Ed25519"):
        signer.load_public(said)


def test_an_invalid_signature_of_a_program_is_never_returned(tmp_path: Path) -> None:
    key = CommandSigner(device(tmp_path, DEVICE.replace("sys.stdin.buffer.read()", "b'other'")))
    with pytest.raises(KeyFileError, match="does not match the public key"):
        key.sign(b"message")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("print('5eed' * 15)", "did not print 64 lower-case hex digits"),
        ("print('5EED' * 16)", "did not print 64 lower-case hex digits"),
        ("print('5eed' * 16, '5eed')", "did not print 64 lower-case hex digits"),
        ("raise SystemExit(3)", "ended with status 3"),
    ],
)
def test_unexpected_output_of_a_program_is_not_quoted(
    text: str, message: str, tmp_path: Path
) -> None:
    with pytest.raises(KeyFileError, match=message) as error:
        CommandSigner(device(tmp_path, text))
    assert "5eed" not in str(error.value).lower()


def test_a_program_that_does_not_answer_is_stopped(tmp_path: Path) -> None:
    with pytest.raises(KeyFileError, match=r"no answer within 0\.5 s"):
        CommandSigner(device(tmp_path, "import signal; signal.pause()"), timeout_s=0.5)


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("", "names no program"),
        ("'half", "cannot be split"),
        ("/nonexistent/device --pin 1234", "cannot be run: No such file"),
    ],
)
def test_a_program_that_cannot_be_run_is_named_without_its_arguments(
    command: str, message: str
) -> None:
    with pytest.raises(KeyFileError, match=message) as error:
        signer.load_any(f"exec:{command}")
    assert "1234" not in str(error.value)
