"""The files that a journal needs before its first record."""

from sidecar.audit.format import checkpoints
from tests.audit import journals
from tests.support import mounted


def test_an_existing_log_opens_on_a_full_disk_without_its_verifier_key(tmp_path):
    with mounted.small_disk(tmp_path / "disk") as disk:
        journals.make_journal(disk, 2, 2, 1000)
        (disk / checkpoints.VKEY).unlink()
        ballast = mounted.fill(disk)
        journals.open_journal(disk, 1000).close()
        assert checkpoints.read_vkey(disk) is None
        ballast.unlink()
        journals.open_journal(disk, 1000).close()
        assert checkpoints.read_vkey(disk) == journals.KEY
