"""The archive on the status port."""

import io
import tarfile

import pytest
from aiohttp import web

from sidecar.authority.evidence import download, download_route
from sidecar.authority.evidence.folder import GovernanceFolder
from sidecar.core.reason import ProtocolError
from tests.audit_report.builders import Authority


async def test_the_archive_has_the_public_files_without_policies(tmp_path, aiohttp_client):
    authority = Authority(tmp_path / "state")
    authority.issue_epoch(at=10)
    app = web.Application()
    app.router.add_routes([download_route.route(authority.write())])
    raw = await (await (await aiohttp_client(app)).get(download.PATH)).read()
    download.unpack(io.BytesIO(raw), tmp_path / "copy")
    copy = GovernanceFolder(tmp_path / "copy")
    assert dict(copy.public_files()) == dict(GovernanceFolder(authority.folder).public_files())
    assert not (copy.path / "blobs").exists()
    with pytest.raises(ProtocolError, match="no complete archive"):
        download.unpack(io.BytesIO(raw[: -3 * tarfile.BLOCKSIZE]), tmp_path / "cut")


@pytest.mark.parametrize("name", ["../outside", "governance/tile/../../../outside"])
def test_a_file_with_another_name_is_refused(tmp_path, name):
    with pytest.raises(ProtocolError, match="foreign file"):
        download.unpack(io.BytesIO(tarfile.TarInfo(name).tobuf()), tmp_path / "copy")
