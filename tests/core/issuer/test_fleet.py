"""The fleet as one authority sees it, and the proofs for a beat."""

from typing import Any

import msgspec
import pytest

from sidecar.core import canonical
from sidecar.core.instant import NS_PER_MS, BootNs, Now
from sidecar.core.issuer import fleet
from sidecar.core.issuer.fleet import GONE_KEEPS, Fleet, FleetTree, Offer
from sidecar.core.log import merkle
from sidecar.core.objects import epoch, halt, report
from sidecar.core.objects.epoch import Epoch
from sidecar.core.objects.halt import NO_HALTS, OrderSet
from sidecar.core.objects.trust import Mark
from sidecar.runtime.host.signer import sign
from tests.core.issuer.fleet_updates import update
from tests.core.issuer_world import PEERS, World
from tests.support import builders
from tests.support.builders import NOW

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
UNDER = builders.trust_ref(TRUST)
HERE = Mark(seq=1, sha256=EPOCH.sha256)
KEEP_MS = 10_000


def name(number: int) -> str:
    return builders.report_body(number).instance


def raw(number: int = 1, **changes: Any) -> bytes:
    """Return a report of an instance that matches the current epoch."""
    return builders.report_bytes(number, **{"trust": UNDER, "epoch": HERE, **changes})


def counted_reports(made: Fleet) -> dict[str, int]:
    """Return name -> number of the current report."""
    return {member.name: member.report.body.seq for member in made.members}


def census(made: Fleet, current: Epoch = EPOCH, halts: OrderSet = NO_HALTS) -> FleetTree:
    return made.build_tree(current, UNDER, halts)


@pytest.fixture
def empty() -> Fleet:
    return Fleet("test", KEEP_MS)


# --- their logs


def head(size: int, root: str = "a", origin: str = "epochgate/test/pod") -> report.AuditHead:
    return report.AuditHead(origin=origin, size=size, root=root * 64)


def log_condition(made: Fleet, *heads: report.AuditHead | None) -> str:
    """Add reports with these checkpoints, and return the condition of the logs."""
    for number, one in enumerate(heads, start=1):
        update(made, [[raw(seq=number, audit=one)]], builders.now())
    return made.shrunk_logs


def test_a_log_that_grows_or_stays_equal_is_no_condition(empty: Fleet) -> None:
    assert log_condition(empty, None, head(3), head(3), None, head(9, "b"), None) == ""


@pytest.mark.parametrize(
    ("after", "says"),
    [
        (head(2), "2 records after 3"),
        (head(0), "0 records after 3"),
        (head(3, "b"), "different records up to number 3"),
    ],
)
def test_a_log_with_fewer_or_different_records_is_reported_with_its_instance(
    empty: Fleet, after: report.AuditHead, says: str
) -> None:
    assert log_condition(empty, head(3), after) == f"{name(1)}: {says}"


def test_new_records_do_not_end_the_condition(empty: Fleet) -> None:
    assert (
        log_condition(empty, head(5), head(1), head(4), head(9)) == f"{name(1)}: 4 records after 5"
    )


def test_an_older_report_that_is_served_again_is_no_shorter_log(empty: Fleet) -> None:
    update(empty, [[raw(seq=2, audit=head(5))]], builders.now())
    update(empty, [[raw(seq=1, audit=head(3))]], builders.now())
    assert empty.shrunk_logs == ""


def test_the_log_of_a_new_key_is_not_compared(empty: Fleet) -> None:
    assert log_condition(empty, head(5), head(1, origin="epochgate/test/other")) == ""


def test_a_restart_between_two_reports_does_not_hide_a_loss(empty: Fleet) -> None:
    """Restoring an older folder needs a restart of the sidecar."""
    update(empty, [[raw(boot_id="a" * 32, sent_at=NOW, audit=head(5))]], builders.now())
    update(empty, [[raw(boot_id="b" * 32, sent_at=NOW + 1, audit=head(2))]], builders.now(1))
    assert empty.shrunk_logs == f"{name(1)}: 2 records after 5"


# --- what counts


def test_each_instance_counts_once_however_many_peers_hold_its_report(empty: Fleet) -> None:
    update(empty, [[raw(1), raw(2)], [raw(2), raw(3)], []], builders.now())
    assert sorted(counted_reports(empty)) == sorted(name(number) for number in (1, 2, 3))
    assert empty.verified == 3


def test_the_same_bytes_are_verified_once(empty: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    calls: list[bytes] = []
    real = report.open_report

    def counting(held: bytes, domain: str) -> report.Report:
        calls.append(held)
        return real(held, domain)

    monkeypatch.setattr(report, "open_report", counting)
    for ms in range(3):
        update(empty, [[raw(1), b"rubbish"]] * 3, builders.now(ms))
    assert calls == [raw(1), b"rubbish"]


def test_a_newer_report_replaces_and_a_replayed_older_one_does_not(empty: Fleet) -> None:
    for number, held in ((1, 1), (3, 3), (2, 3)):
        update(empty, [[raw(seq=number)]], builders.now())
        assert counted_reports(empty) == {name(1): held}


def test_reports_of_one_process_are_ordered_by_number_and_not_by_date(
    empty: Fleet,
) -> None:
    update(empty, [[raw(seq=1, sent_at=NOW + 10**9)]], builders.now())
    update(empty, [[raw(seq=2, sent_at=NOW)]], builders.now())
    assert counted_reports(empty) == {name(1): 2}


def test_of_two_processes_the_later_one_counts(empty: Fleet) -> None:
    old, new = raw(boot_id="1" * 32, seq=900), raw(boot_id="2" * 32, sent_at=NOW + 1)
    update(empty, [[old], [new]], builders.now())
    assert counted_reports(empty) == {name(1): 1}
    update(empty, [[new], [old]], builders.now())
    assert counted_reports(empty) == {name(1): 1}


def test_a_new_process_with_an_earlier_date_counts_once_the_previous_one_is_silent(
    empty: Fleet,
) -> None:
    """With the freshness `nonce`, the clock of a sidecar may be wrong."""
    before = raw(boot_id="1" * 32, seq=900, sent_at=NOW + 1_000_000)
    update(empty, [[before]], builders.now())
    for ms, counts in ((1000, 900), (2000, 900), (2001, 3)):
        after = raw(boot_id="2" * 32, seq=ms // 1000 + ms % 2, sent_at=NOW)
        update(empty, [[before], [after]], builders.now(ms))
        assert counted_reports(empty) == {name(1): counts}


def test_a_copy_of_the_report_with_the_later_date_does_not_come_back(empty: Fleet) -> None:
    """The reports in the keys of pods are judged each time that they are read."""
    before = raw(boot_id="1" * 32, seq=900, sent_at=NOW + 1_000_000)
    after = raw(boot_id="2" * 32, seq=3, sent_at=NOW)
    for ms, read, counts in ((0, before, 900), (2001, after, 3), (2100, before, 3)):
        empty.take([[Offer(read, builders.report_body().service)]], builders.now(ms), 1)
        assert counted_reports(empty) == {name(1): counts}


def test_the_report_under_the_old_name_of_an_instance_is_removed(
    empty: Fleet,
) -> None:
    key = builders.instance_key()
    body = builders.report_body(instance=report.instance_name("other", key.key_id), seq=2)
    renamed = sign(report.PAYLOAD_TYPE, canonical.dump(body), key)
    update(empty, [[raw(1)], [renamed]], builders.now())
    assert list(counted_reports(empty)) == [body.instance]
    assert empty.take_unlisted() == (name(1),)


def test_invalid_reports_and_those_of_other_domains_are_ignored(empty: Fleet) -> None:
    foreign = raw(2, domain="other")
    update(empty, [[foreign, b"", b"\xff", builders.order_bytes(TRUST)]], builders.now())
    assert counted_reports(empty) == {}
    assert empty.verified == 0


def test_forged_reports_of_one_peer_are_checked_up_to_a_limit(empty: Fleet) -> None:
    rubbish = [b"%d" % number for number in range(20 * fleet.NEW_MAX)]
    looks = 0
    while not counted_reports(empty):
        update(empty, [[*rubbish, raw(1)]], builders.now())
        looks += 1
    assert 1 < looks <= 4
    other = Fleet("test", KEEP_MS)
    update(other, [rubbish, [raw(1)]], builders.now())
    assert counted_reports(other) == {name(1): 1}, "another peer is not delayed at all"


def test_a_flood_of_new_reports_is_verified_over_several_beats(
    empty: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Any client that can write to a peer can make reports, and each has to be verified."""
    monkeypatch.setattr(fleet, "NEW_MAX", 4)
    flood = [raw(number) for number in range(100, 120)]
    update(empty, [flood, [raw(1)]], builders.now())
    assert empty.verified == 3, "two for each peer, and the second had one"
    world, served = World(), set()
    world.down = set(PEERS[2:])
    for look in range(20):
        for number in range(10):
            world.put_report(number, seq=look + 2)
        before = counted_reports(world.issuer.fleet)
        world.must_beat()
        after = counted_reports(world.issuer.fleet)
        served |= {one for one in after if after[one] != before.get(one)}
    assert served >= {name(number) for number in range(10)}, "although all renew in every look"


def test_no_more_instances_than_a_reply_can_hold(
    empty: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fleet, "INSTANCES_MAX", 2)
    update(empty, [[raw(1), raw(2), raw(3)]], builders.now())
    update(empty, [[raw(1, seq=2)]], builders.now())
    assert sorted(counted_reports(empty).values()) == [1, 2], "those that are in are still renewed"


# --- who went silent


def test_an_instance_without_a_new_report_is_dropped_by_the_boot_clock(empty: Fleet) -> None:
    update(empty, [[raw(1), raw(2, sent_at=NOW + 10**9)]], builders.now())
    update(empty, [[raw(1, seq=2), raw(2, sent_at=NOW + 10**9)]], builders.now(KEEP_MS))
    assert len(counted_reports(empty)) == 2
    update(empty, [[raw(1, seq=2), raw(2, sent_at=NOW + 10**9)]], builders.now(KEEP_MS + 1))
    assert counted_reports(empty) == {name(1): 2}
    assert empty.take_unlisted() == (name(2),)
    assert empty.take_unlisted() == (), "said once"


def test_a_step_of_the_wall_clock_drops_no_instance(empty: Fleet) -> None:
    update(empty, [[raw(1)]], builders.now())
    update(empty, [[raw(1)]], Now(builders.now(1).boot, builders.now(10**9).wall))
    assert counted_reports(empty) == {name(1): 1}


def test_an_old_report_on_another_peer_does_not_return_a_dropped_instance(empty: Fleet) -> None:
    newest, older = raw(seq=9), raw(seq=8)
    update(empty, [[newest], [older]], builders.now())
    update(empty, [], builders.now(KEEP_MS + 1))
    for ms in range(KEEP_MS + 2, KEEP_MS + 6):
        update(empty, [[older]] if ms % 2 else [[newest]], builders.now(ms))
        assert counted_reports(empty) == {}
    update(empty, [[raw(seq=10)]], builders.now(KEEP_MS + 6))
    assert counted_reports(empty) == {name(1): 10}, "but it may come back"


def test_dropped_instances_are_remembered_for_a_limited_time(empty: Fleet) -> None:
    """A sidecar whose clock was far ahead is accepted some time after it was corrected."""
    update(empty, [[raw(sent_at=NOW + 10**9)]], builders.now())
    right = raw(boot_id="1" * 32)
    ms = 0
    while not any(member.report.body.boot_id == "1" * 32 for member in empty.members):
        ms += KEEP_MS // 2
        update(empty, [[right]] if ms % KEEP_MS else [], builders.now(ms))
    assert ms <= (GONE_KEEPS + 2) * KEEP_MS


# --- the tree


def test_an_empty_fleet_has_the_empty_root(empty: Fleet) -> None:
    found = census(empty)
    assert (found.summary.root, found.summary.size) == (merkle.EMPTY_ROOT.hex(), 0)
    assert (found.summary.expected, found.summary.diverged) == (0, 0)
    assert found.proofs("0" * 64) == []


@pytest.mark.parametrize("count", [1, 2, 3, 7, 8, 33])
def test_every_proof_leads_to_the_root_that_the_beat_names(empty: Fleet, count: int) -> None:
    update(empty, [[raw(number) for number in range(count)]], builders.now())
    found = census(empty)
    assert (found.summary.size, found.summary.expected, found.summary.diverged) == (count, count, 0)
    proofs = found.proofs("ab" * 32)
    assert [who for who, _ in proofs] == sorted(name(number) for number in range(count))
    for member, (who, written) in zip(found.members, proofs, strict=True):
        assert member.name == who
        proof = report.parse_proof(written)
        assert canonical.dump(proof) == written
        assert (proof.beat, proof.report) == ("ab" * 32, member.report.sha256)
        report.verify_proof(proof, found.summary.size, found.summary.root)


def test_an_instance_with_another_epoch_or_trust_document_differs(empty: Fleet) -> None:
    other = msgspec.structs.replace(UNDER, version=2)
    update(empty, [[
        raw(1), raw(2, epoch=None), raw(3, trust=other),
        raw(4, epoch=Mark(seq=1, sha256="0" * 64)), raw(5, epoch=Mark(seq=2, sha256=EPOCH.sha256)),
    ]], builders.now())  # fmt: skip
    assert census(empty).diverged == 4


def epoch_with_instances(*numbers: int) -> Epoch:
    ids = tuple(builders.instance_key(number).key_id for number in numbers)
    scope = epoch.Scope(services=(), regions=(), tenants=(), instances=ids)
    return builders.make_epoch(TRUST, scope=scope)


def test_if_the_epoch_lists_instances_all_of_them_are_expected(empty: Fleet) -> None:
    update(empty, [[raw(1), raw(2), raw(9, epoch=None)]], builders.now())
    found = empty.build_tree(epoch_with_instances(1, 2, 3), UNDER, NO_HALTS)
    assert [member.name for member in found.members] == sorted([name(1), name(2)])
    assert (found.summary.size, found.summary.expected) == (2, 3)
    assert len(empty.members) == 3, "people see who else reports"


def halted(value: str, kind: str = "instance", number: int = 1) -> halt.Order:
    scope = msgspec.convert({"kind": kind, "value": value}, halt.Scope)
    return builders.make_order(TRUST, scope=scope, number=number)


def test_only_halted_instances_are_left_out(empty: Fleet) -> None:
    update(empty, [[raw(1), raw(2)]], builders.now())
    order = halted(name(1))
    for orders in ([order], [order, halted(name(2), "service", 2)], [order, halted("x", number=3)]):
        found = census(empty, halts=NO_HALTS.union(orders))
        assert [member.name for member in found.members] == [name(2)]
    clear = builders.make_order(TRUST, clears=order.body.halt_id, number=4)
    assert census(empty, halts=NO_HALTS.union([order, clear])).summary.size == 2


def test_the_age_of_a_report_counts_from_when_it_was_first_seen(empty: Fleet) -> None:
    update(empty, [[raw(1, sent_at=0)]], builders.now())
    (member,) = empty.members
    assert member.age_ms(BootNs(builders.now(250).boot + NS_PER_MS // 2)) == 250
