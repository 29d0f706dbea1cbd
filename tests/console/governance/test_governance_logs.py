"""Read a governance log from a public port, and refuse one that does not verify."""

import gzip

import pytest
from aiohttp.test_utils import TestServer

from sidecar.audit.format.checkpoints import sign_checkpoint
from sidecar.authority import governance_tiles, public_port
from sidecar.console.authorities import AuthorityStatus
from sidecar.console.governance.governance_logs import GovernanceLogs
from sidecar.core import canonical
from sidecar.core.issuer import governance
from sidecar.core.log import merkle, tiles
from sidecar.core.log.checkpoint import Checkpoint
from sidecar.core.objects.trust import LogHead, Role
from tests.support import builders

TRUST = builders.make_trust()
KEY = builders.signer(Role.LOG)
ORIGIN = governance.origin(builders.DOMAIN, KEY.key_id)
LINE = canonical.encode({
    "boot": "0" * 16, "detail": {"number": 1, "sha256": "a" * 64}, "inst": ORIGIN, "prev": "0" * 64,
    "seq": 0, "ts": 1, "type": "epoch", "v": 1,
})  # fmt: skip
ROOT = merkle.leaf_hash(LINE)


@pytest.mark.parametrize(
    ("line", "key", "announced", "result"),
    [
        (LINE, KEY, (1, ROOT.hex()), "verified"),
        (LINE, KEY, (2, "0" * 64), "verified"),
        (LINE, KEY, (1, "0" * 64), "failed"),
        (LINE.replace(b'"ts":1', b'"ts":2'), KEY, (1, ROOT.hex()), "failed"),
        (LINE, builders.signer(Role.LOG, 9), (1, ROOT.hex()), "failed"),
        (None, KEY, (1, ROOT.hex()), "unread"),
    ],
    ids=["sound", "behind the beat", "other history", "changed record", "other key", "no file"],
)
@pytest.mark.parametrize("pack", [bytes, gzip.compress], ids=["plain", "gzip"])
async def test_only_a_log_that_verifies_has_records(tmp_path, line, key, announced, result, pack):
    if line:
        file = tmp_path / tiles.path(tiles.ENTRIES, 0, 1)
        file.parent.mkdir(parents=True)
        file.write_bytes(pack(tiles.bundle([line])))
    note = sign_checkpoint(Checkpoint(ORIGIN, 1, ROOT), key).encode()
    head = LogHead(origin=ORIGIN, size=announced[0], root=announced[1])
    async with TestServer(public_port.build(governance_tiles.routes(tmp_path))) as server:
        url = f"http://127.0.0.1:{server.port}"
        status = AuthorityStatus(url, is_up=True, unverified_checkpoint=note)
        log = await GovernanceLogs().read(status, [TRUST], [head])
    assert (log.result, len(log.records)) == (result, result == "verified")
