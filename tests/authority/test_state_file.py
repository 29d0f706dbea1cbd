"""The state file: a missing file is a first start, a damaged one is an error, and it is locked."""

import os
import stat
from pathlib import Path

import pytest

from sidecar.authority.state_file import StateError, StateStore
from sidecar.core.issuer.state import IssuerState
from sidecar.core.objects.trust import Role
from tests.support import builders, rotation

KEY = builders.signer(Role.BEAT).key_id


def body() -> bytes:
    return IssuerState(builders.make_trust(), KEY, None).encode()


def test_first_start_has_no_state_and_saved_state_is_loaded(tmp_path: Path) -> None:
    store = StateStore(tmp_path / "new" / "folder")
    assert store.load("test") is None
    store.save(body())
    state = store.load("test")
    assert state is not None
    assert state.issuer == KEY
    assert stat.S_IMODE(store.path.stat().st_mode) == 0o600
    store.close()


@pytest.mark.parametrize("raw", [b"", b"{}", b"\x00" * 100, body()[:-1], body() + b"\n"])
def test_error_for_a_damaged_file_says_what_to_do(tmp_path: Path, raw: bytes) -> None:
    store = StateStore(tmp_path)
    store.path.write_bytes(raw)
    with pytest.raises(StateError, match=r"damaged.*new beat key"):
        store.load("test")
    store.close()


def test_unreadable_file_is_no_first_start(tmp_path: Path) -> None:
    store = StateStore(tmp_path)
    store.path.mkdir()
    with pytest.raises(StateError, match="cannot be read"):
        store.load("test")
    store.close()


def test_folder_of_another_process_is_refused_until_it_ends(tmp_path: Path) -> None:
    first = StateStore(tmp_path)
    with pytest.raises(StateError, match=f"another authority.*process {os.getpid()}"):
        StateStore(tmp_path)
    first.close()
    StateStore(tmp_path).close()


def test_folder_that_cannot_be_created_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(StateError, match="cannot be used"):
        StateStore(tmp_path / "file")


def test_failed_write_keeps_the_old_state(tmp_path: Path) -> None:
    store = StateStore(tmp_path)
    store.save(body())
    store.path.with_suffix(".new").mkdir()
    with pytest.raises(OSError, match="directory"):
        store.save(b"other")
    assert store.load("test") is not None
    store.close()


def test_state_of_another_domain_names_both_domains(tmp_path: Path) -> None:
    store = StateStore(tmp_path)
    store.save(body())
    with pytest.raises(StateError, match=r"json: it belongs to the domain test, not prod"):
        store.load("prod")
    store.close()


@pytest.mark.parametrize("version", [1, 2, 3, 4])
def test_state_of_other_root_keys_is_refused_with_both_versions(tmp_path: Path, version) -> None:
    """The state holds versions 2 and 3, and somebody has set up the fleet again since."""
    second = rotation.make_successor(builders.make_trust())
    state = IssuerState(second, KEY, None)
    state.add_trust(second, rotation.make_successor(second))
    pinned = builders.make_trust(issued_at=second.body.issued_at + 1)
    while pinned.version < version:
        pinned = rotation.make_successor(pinned)
    store = StateStore(tmp_path)
    store.save(state.encode())
    with pytest.raises(StateError, match=f"under version 3 .* contains version {version} "):
        store.trust_in_force(pinned, store.load("test"), "0" * 64, builders.NOW)
    store.close()
