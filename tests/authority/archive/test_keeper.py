"""An authority writes earlier epochs and their files to a real peer that has lost them."""

from dataclasses import replace

import pytest

from sidecar.authority.archive import keeper
from sidecar.authority.archive.folder import ArchiveFolder
from sidecar.authority.archive.keeper import ArchiveKeeper
from sidecar.authority.evidence.folder import GovernanceFolder
from sidecar.core import canonical
from sidecar.core.peers.content_store import ContentStore
from sidecar.runtime.sync.redis_client import Peer
from tests.support import builders
from tests.support.entries import blob_key, entry, policy_bytes, publish

TRUST = builders.make_trust()
OLD, NEW = policy_bytes("old"), policy_bytes("new")
CHAIN = [publish(TRUST, None, {"embed": entry(OLD)})]
for _ in range(3):
    CHAIN.append(publish(TRUST, CHAIN[-1], {"embed": entry(NEW)}))


class Authority:
    def __init__(self, state_dir, server):
        self.store, self.epoch, self.errors = ContentStore(TRUST), None, []
        self.server, self.peer = server, Peer(server.address(), 5000)
        view = lambda: (TRUST, self.epoch, self.store)  # noqa: E731
        self.keeper = ArchiveKeeper(ArchiveFolder(state_dir), [self.peer], view, self.errors.append)
        self.keeper.load()

    async def adopt(self, published):
        for key, raw in published.objects.items():
            self.server.do("SET", key, raw)
            self.store.add(key, raw)
        self.epoch = published.epoch
        await self.keeper.save()


@pytest.fixture
async def start(tmp_path, valkey):
    started = []
    yield lambda: started.append(Authority(tmp_path, valkey)) or started[-1]
    for authority in started:
        authority.peer.close()


async def test_after_a_restart_an_empty_peer_gets_all_earlier_epochs_and_old_files(start, valkey):
    authority = start()
    await authority.adopt(CHAIN[0])
    await authority.adopt(CHAIN[3])  # two epochs were never current here
    valkey.do("FLUSHALL")
    authority = start()
    authority.epoch = CHAIN[3].epoch
    assert authority.store.missing_blobs(authority.epoch) == []
    await authority.keeper.refill()
    earlier = [valkey.do("GET", f"eg:{{test}}:epoch:{one.epoch.sha256}") for one in CHAIN]
    assert earlier == [*(one.raw for one in CHAIN[:3]), None]  # the issuer writes the current one
    assert valkey.do("GET", blob_key(OLD)) == OLD


async def test_the_files_of_an_epoch_that_was_never_current_here_are_kept(start, tmp_path):
    authority = start()
    await authority.adopt(CHAIN[3])
    assert GovernanceFolder(tmp_path).blob(canonical.digest(OLD)) is None
    await authority.keeper.complete()
    assert GovernanceFolder(tmp_path).blob(canonical.digest(OLD)) == OLD


async def test_epochs_that_no_peer_had_at_first_are_fetched_later(start, tmp_path, valkey):
    authority, key = start(), f"eg:{{test}}:epoch:{CHAIN[1].epoch.sha256}"
    objects = {name: raw for name, raw in CHAIN[3].objects.items() if name != key}
    await authority.adopt(replace(CHAIN[3], objects=objects))
    valkey.do("SET", key, CHAIN[1].raw)
    await authority.keeper.complete()
    assert set(GovernanceFolder(tmp_path).envelopes()) == {one.raw for one in CHAIN}


async def test_nothing_is_written_to_a_peer_that_has_the_history(start, valkey):
    authority = start()
    await authority.adopt(CHAIN[3])
    valkey.do("CONFIG", "RESETSTAT")
    await authority.keeper.refill()
    assert "cmdstat_set" not in valkey.do("INFO", "commandstats")


async def test_a_disk_error_is_reported_once_and_saving_goes_on_later(start, tmp_path):
    (tmp_path / "blobs").write_text("a file in place of the folder")
    authority = start()
    await authority.adopt(CHAIN[0])
    await authority.keeper.save()
    assert [type(error) for error in authority.errors] == [FileExistsError]
    (tmp_path / "blobs").unlink()
    await authority.keeper.save()
    assert OLD in ArchiveFolder(tmp_path).load().values()


@pytest.mark.parametrize("damage", [("DEL",), ("SET", "other bytes")])
async def test_a_peer_that_lacks_one_link_in_the_middle_gets_it(start, valkey, monkeypatch, damage):
    monkeypatch.setattr(keeper, "LINKS_CHECKED", 1)
    authority, key = start(), f"eg:{{test}}:epoch:{CHAIN[1].epoch.sha256}"
    await authority.adopt(CHAIN[3])
    valkey.do(damage[0], key, *damage[1:])
    for _ in CHAIN:
        await authority.keeper.refill()
    assert valkey.do("GET", key) == CHAIN[1].raw
