"""The files that epochs name."""

from sidecar.authority.archive.named_blobs import fetch_named
from sidecar.core import canonical
from tests.console.governance.stored import StoredPeer
from tests.support import builders
from tests.support.entries import entry, policy_bytes, publish


async def test_the_files_of_entries_are_fetched_and_a_lost_one_is_left_out():
    trust, lost = builders.make_trust(), policy_bytes("lost")
    first = publish(trust, None, {"a": entry(policy_bytes("a")), "b": entry(lost)})
    second = publish(trust, first, {"a": entry(policy_bytes("new"))})
    peer = StoredPeer("p1")
    peer.values.update({key: raw for key, raw in second.objects.items() if raw != lost})
    found = await fetch_named([peer], trust, [first.epoch.predicate, second.epoch.predicate])
    blobs = [raw for key, raw in peer.values.items() if ":blob:" in key]
    assert found == {canonical.digest(raw): raw for raw in blobs}
