"""The keys of parent decisions and of the fence, as a configuration names their files."""

from pathlib import Path

import pytest

from sidecar.core.request.parent_decision import DecisionTokens, ParentClaim
from sidecar.gate import parent_keys
from sidecar.gate.fence_key import fence_key, fence_signer
from sidecar.gate.parent_keys import ParentKeyFile, load_parent_keys, make_tokens
from sidecar.gate.recording import audit_log
from sidecar.runtime.config.read import read_sidecar
from sidecar.runtime.host import credentials
from sidecar.runtime.process.start_error import StartError
from tests.runtime.config import builders
from tests.support.saved_forms import each_text_form

KEY, OTHER = bytes(range(32)), bytes(32)
HEX = KEY.hex()
ID = "0123456789abcdef-1"


def test_the_file_holds_the_key_in_hex(tmp_path: Path) -> None:
    path = tmp_path / "parent.key"
    path.write_text(KEY.hex() + "\n")
    assert load_parent_keys(path) == (KEY,)
    path.write_text(f"{KEY.hex()}\n{OTHER.hex()}\n")
    assert load_parent_keys(path) == (KEY, OTHER)


def test_without_a_file_there_are_no_keys_and_no_tokens(tmp_path: Path) -> None:
    assert load_parent_keys(None) == ()
    config = read_sidecar(builders.write(tmp_path, builders.SIDECAR), {}).config
    assert config.parent_key_file is None
    assert make_tokens((), config) is None


def test_the_path_is_relative_to_the_configuration(tmp_path: Path) -> None:
    text = builders.SIDECAR + "  parent: {keyFile: parent.key}\n"
    config = read_sidecar(builders.write(tmp_path, text), {}).config
    assert config.parent_key_file == tmp_path / "parent.key"


@pytest.mark.parametrize("text", [None, "", "00" * 31, "zz" * 32, "\n\n", f"{HEX}\n{HEX}\n{HEX}\n"])
def test_the_error_for_an_invalid_key_names_its_setting(tmp_path: Path, text: str | None) -> None:
    path = tmp_path / "parent.key"
    if text is not None:
        path.write_text(text)
    with pytest.raises(StartError, match=r"parent\.key: .*spec\.parent\.keyFile"):
        load_parent_keys(path)


def test_two_clocks_may_differ_by_twice_the_skew(tmp_path: Path) -> None:
    config = read_sidecar(builders.write(tmp_path, builders.SIDECAR), {}).config
    made = make_tokens([KEY], config)
    assert isinstance(made, DecisionTokens)
    ahead_ms = 2 * config.sync.skew_ms
    headers = [(b"parent-decision", made.make(ID, "permit", 10**12))]
    assert made.read_claim(headers, 10**12 - ahead_ms) == ParentClaim("permit", ID, 0)
    assert made.read_claim(headers, 10**12 - ahead_ms - 1).kind == "false"


async def test_a_replaced_file_is_used_without_a_restart_unless_it_is_invalid(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(credentials, "WAIT_S", 30)
    file = tmp_path / "parent.key"
    file.write_text(HEX)
    text = builders.SIDECAR + "  parent: {keyFile: parent.key}\n"
    config = read_sidecar(builders.write(tmp_path, text), {}).config
    made = make_tokens(load_parent_keys(file), config)
    keys = credentials.shared(ParentKeyFile(file))
    of_old, of_new = (DecisionTokens([key], 0).make(ID, "permit", 10**12) for key in (KEY, OTHER))

    async def verdicts():
        await keys.current()
        return [
            made.read_claim([(b"parent-decision", token)], 10**12).kind
            for token in (of_old, of_new)
        ]

    assert await verdicts() == ["permit", "false"]
    file.write_text(f"{HEX}\n{OTHER.hex()}\n")
    assert await verdicts() == ["permit", "permit"]
    assert made.make(ID, "permit", 10**12) == of_old
    file.write_text("")
    assert await verdicts() == ["permit", "permit"]
    file.write_text(OTHER.hex())
    assert await verdicts() == ["false", "permit"]
    assert made.make(ID, "permit", 10**12) == of_new


async def test_a_worker_that_starts_later_uses_the_current_file(tmp_path, monkeypatch):
    """Its configuration contains the keys from the start of the sidecar."""
    monkeypatch.setattr(credentials, "WAIT_S", 30)
    file = tmp_path / "parent.key"
    file.write_text(OTHER.hex())
    text = builders.SIDECAR + "  parent: {keyFile: parent.key}\n"
    config = read_sidecar(builders.write(tmp_path, text), {}).config
    made = make_tokens([KEY], config)
    await credentials.shared(ParentKeyFile(file)).current()
    assert made.make(ID, "permit", 0) == DecisionTokens([OTHER], 0).make(ID, "permit", 0)


def test_each_start_writes_a_new_key_to_the_file(tmp_path: Path) -> None:
    path = tmp_path / "fence.key"
    first, second = fence_key(path), fence_key(path)
    assert first is not None
    assert second is not None
    assert first != second
    assert path.read_text() == second.hex() + "\n"
    assert path.stat().st_mode & 0o777 == 0o640


def test_without_a_file_there_is_no_fence() -> None:
    assert fence_key(None) is None
    assert fence_signer(None) is None


def test_the_error_for_an_unwritable_key_names_its_setting(tmp_path: Path) -> None:
    with pytest.raises(StartError, match=r"spec\.fence\.keyFile"):
        fence_key(tmp_path / "missing" / "fence.key")


@each_text_form
def test_files_with_hex_keys_are_read_as_editors_save_them(tmp_path, save):
    key, path = bytes(range(32)), tmp_path / "key"
    path.write_bytes(save(key.hex() + "\n"))
    assert parent_keys.load_parent_keys(path) == (key,)
    assert audit_log.digest_key(tmp_path, path) == key
