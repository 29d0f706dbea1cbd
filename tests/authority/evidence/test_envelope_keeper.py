"""Trust documents and orders stay in the state folder after the issuer has dropped them."""

from sidecar.authority.evidence.envelope_keeper import EnvelopeKeeper
from sidecar.authority.evidence.folder import GovernanceFolder
from tests.support import builders


async def test_envelopes_are_written_once_the_disk_works_and_then_stay(tmp_path):
    raw, errors = builders.trust_bytes(), []
    held = [raw]
    keeper = EnvelopeKeeper(tmp_path, lambda: held, errors.append)
    (tmp_path / "signed").touch()
    await keeper.save()
    await keeper.save()
    (tmp_path / "signed").unlink()
    await keeper.save()
    held.clear()
    await keeper.save()
    assert (list(GovernanceFolder(tmp_path).envelopes()), len(errors)) == ([raw], 1)
