"""The copies of epochs and blobs in the state folder of an authority."""

from sidecar.authority.archive import folder as archive
from sidecar.authority.archive.folder import ArchiveFolder, Copy
from sidecar.authority.evidence.folder import GovernanceFolder
from sidecar.core import canonical
from tests.support import builders
from tests.support.entries import publish

FIRST = publish(builders.make_trust(), None, {})


def by_digest(*blobs):
    return {canonical.digest(raw): raw for raw in blobs}


def reopened(state_dir):
    folder = ArchiveFolder(state_dir)
    return folder, folder.load()


def test_a_blob_that_the_epoch_no_longer_names_moves_to_the_history(tmp_path):
    folder = ArchiveFolder(tmp_path)
    folder.save_blobs(1, by_digest(b"one", b"two"))
    folder.save_blobs(2, by_digest(b"two", b"three"))
    folder, blobs = reopened(tmp_path)
    assert blobs == by_digest(b"two", b"three")
    assert [folder.read(copy) for copy in folder.history] == [b"one"]


def test_a_damaged_blob_is_ignored_and_written_again(tmp_path):
    ArchiveFolder(tmp_path).save_blobs(1, by_digest(b"one", b"two"))
    (tmp_path / "blobs" / canonical.digest(b"one")).write_bytes(b"damaged")
    folder, blobs = reopened(tmp_path)
    assert blobs == by_digest(b"two")
    folder.save_blobs(1, by_digest(b"one", b"two"))
    assert reopened(tmp_path)[1] == by_digest(b"one", b"two")


def test_an_epoch_with_another_digest_is_forgotten(tmp_path):
    folder = ArchiveFolder(tmp_path)
    folder.save_epoch(1, FIRST.epoch.sha256, FIRST.raw)
    folder.save_epoch(2, "0" * 64, FIRST.raw)
    assert [folder.read(copy) for copy in list(folder.history)] == [FIRST.raw, None]
    assert folder.history == [Copy(1, "epoch", FIRST.epoch.sha256)]


def test_the_history_is_limited_in_epochs_and_in_bytes(tmp_path, monkeypatch):
    monkeypatch.setattr(archive, "LINKS_MAX", 3)
    monkeypatch.setattr(archive, "OLD_BLOBS_MAX_BYTES", 12)
    folder = ArchiveFolder(tmp_path)
    for seq in range(1, 7):
        folder.save_blobs(seq, by_digest(b"blob %d" % seq))
        folder.save_epoch(seq, FIRST.epoch.sha256, FIRST.raw)
        folder.prune(seq)
    history = reopened(tmp_path)[0].history
    assert [copy.seq for copy in history if copy.kind == "epoch"] == [3, 4, 5, 6]
    assert [folder.read(copy) for copy in history if copy.kind == "blob"] == [b"blob 4", b"blob 5"]
    # An auditor still finds all that has left the history.
    public = GovernanceFolder(tmp_path)
    blobs = by_digest(*(b"blob %d" % seq for seq in range(1, 7)))
    assert {sha256: public.blob(sha256) for sha256 in blobs} == blobs
    assert list(public.envelopes()) == [FIRST.raw] * 6
