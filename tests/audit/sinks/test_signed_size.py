"""The signed size of a log, and for how long it has been unknown."""

from pathlib import Path

from sidecar.audit.format import checkpoints
from sidecar.audit.sinks.signed_size import SignedSize
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.runtime.host.signer import FileSigner
from tests.audit.journals import KEY, ORIGIN, SIGNER, write_checkpoint
from tests.audit.sinks.parts import Clock


def sign(folder: Path, size: int, signer: FileSigner = SIGNER) -> None:
    checkpoints.write(
        folder, checkpoints.sign_checkpoint(Checkpoint(ORIGIN, size, bytes(32)), signer)
    )


def look(sealed: SignedSize) -> None:
    sealed.begin_reading()
    sealed.update(sealed.read())


def test_growth_is_reported_once_and_a_smaller_checkpoint_is_ignored(
    folder: Path, clock: Clock
) -> None:
    sealed, reported = SignedSize(folder, KEY, clock), list[int]()
    sealed.on_growth.append(reported.append)
    for size in (10, 10, 12, 11, 12, 13):
        sign(folder, size)
        look(sealed)
    assert reported == [10, 12, 13]
    assert sealed.size == 13


def test_a_log_that_does_not_exist_yet_has_size_zero(tmp_path: Path, clock: Clock) -> None:
    sealed = SignedSize(tmp_path / "none", KEY, clock)
    look(sealed)
    assert (sealed.size, sealed.problem) == (0, "")


def test_the_size_counts_as_unknown_from_the_first_failed_read(folder: Path, clock: Clock) -> None:
    sealed = SignedSize(folder, KEY, clock)
    look(sealed)
    sign(folder, 15, FileSigner(bytes(32)))
    clock.ms = 1000
    look(sealed)
    clock.ms = 4000
    assert sealed.problem
    assert sealed.unknown_ms(clock()) == 3000
    (folder / checkpoints.CHECKPOINT).unlink()
    (folder / checkpoints.CHECKPOINT).mkdir()
    look(sealed)
    assert sealed.unknown_ms(clock()) == 3000
    (folder / checkpoints.CHECKPOINT).rmdir()
    write_checkpoint(folder, [b"x"] * 12)
    look(sealed)
    assert (sealed.problem, sealed.unknown_ms(clock()), sealed.size) == ("", 0, 12)


def test_the_size_counts_as_unknown_while_a_read_hangs(folder: Path, clock: Clock) -> None:
    """The disk does not respond, so `update` is never called."""
    sealed = SignedSize(folder, KEY, clock)
    sealed.begin_reading()
    clock.ms = 500
    sealed.begin_reading()
    assert sealed.unknown_ms(clock()) == 500
