"""The files of a witness: checkpoints are stored, and other content is refused."""

import hashlib
from pathlib import Path

import pytest

from sidecar.authority import witness_store
from sidecar.authority.witness_store import WitnessedLog, WitnessStore
from sidecar.core.log import note
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.reason import ProtocolError, Reason
from tests.audit.journals import KEY, SIGNER

HEAD = Checkpoint(KEY.name, 5, bytes(32))
NAME = hashlib.sha256(KEY.name.encode()).hexdigest()


def cosigned(head: Checkpoint = HEAD) -> WitnessedLog:
    text = head.text()
    return WitnessedLog(KEY, note.assemble(text, KEY, SIGNER.sign(text.encode())).encode(), head)


def test_a_saved_checkpoint_is_loaded_by_the_next_process(tmp_path: Path) -> None:
    WitnessStore(tmp_path / "witness").save(cosigned())
    again = WitnessStore(tmp_path / "witness")
    assert again.known_logs == {NAME}
    assert again.load(NAME) == cosigned()


def test_a_log_that_was_never_cosigned_has_no_file(tmp_path: Path) -> None:
    assert WitnessStore(tmp_path).known_logs == set()


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"", b"x"), (b'"_type"', b'"type"'), (b":v1", b":v2"), (b"pod-1", b"pod-2"),
        (b"\\n5\\n", b"\\n6\\n"), (SIGNER.public.hex().encode(), b"00" * 32),
    ],
)  # fmt: skip
def test_a_damaged_file_is_an_error(tmp_path: Path, old: bytes, new: bytes) -> None:
    store = WitnessStore(tmp_path)
    store.save(cosigned())
    raw = store.path(NAME).read_bytes()
    changed = raw.replace(old, new, 1)
    assert changed != raw
    store.path(NAME).write_bytes(changed)
    with pytest.raises(ProtocolError) as caught:
        store.load(NAME)
    assert caught.value.reason is Reason.STATE_CORRUPT


def test_the_file_of_another_log_is_an_error(tmp_path: Path) -> None:
    store = WitnessStore(tmp_path)
    store.save(cosigned())
    other = witness_store.log_digest("epochgate/test/other")
    store.path(NAME).rename(store.path(other))
    with pytest.raises(ProtocolError) as caught:
        WitnessStore(tmp_path).load(other)
    assert caught.value.reason is Reason.STATE_CORRUPT


def test_the_number_of_logs_is_limited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(witness_store, "LOGS_MAX", 1)
    store = WitnessStore(tmp_path)
    assert store.has_room("another/log")
    store.save(cosigned())
    assert not store.has_room("another/log")
