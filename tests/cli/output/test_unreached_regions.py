"""Count the failures of a repair together with those of a write."""

from sidecar.cli.output.unreached_regions import Reach, add_repair
from sidecar.core.objects.trust import Quorum

QUORUM = Quorum(n=3, r=2, w=2)


def test_a_single_region_keeps_the_results_and_the_json_of_its_write():
    written = dict.fromkeys("abc", "ok")
    results = add_repair(written, dict.fromkeys("ab", "timeout"), QUORUM)
    assert (results, Reach(results, QUORUM, 2).as_json()) == (written, {})


def test_a_peer_that_stored_the_write_but_was_not_repaired_counts_as_unreached():
    written = {**dict.fromkeys("abcde", "ok"), "f": "refused"}
    results = add_repair(written, {"e": "timeout"}, QUORUM)
    assert Reach(results, QUORUM, 2).unreached == ["e", "f"]
