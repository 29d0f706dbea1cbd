"""The proofs and removals that are written with a beat."""

from sidecar.core.issuer.fleet import Fleet, FleetTree
from sidecar.core.issuer.report_proofs import ReportProofs
from sidecar.core.objects.halt import NO_HALTS
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from tests.core.issuer.fleet_updates import update
from tests.support import builders

TRUST = builders.make_trust()
EPOCH = builders.make_epoch(TRUST)
KEY_ID = builders.signer(Role.BEAT).key_id
PROOFS, REPORTS = redis_keys.proofs_key("test", KEY_ID), redis_keys.reports_key("test")
BEAT = "ab" * 32


def census(*numbers: int) -> FleetTree:
    fleet = Fleet("test", 1000)
    update(fleet, [[builders.report_bytes(number) for number in numbers]], builders.now())
    return fleet.build_tree(EPOCH, builders.trust_ref(TRUST), NO_HALTS)


def test_the_proofs_of_a_beat_are_written_before_it() -> None:
    proofs, here = ReportProofs("test", KEY_ID), census(1, 2)
    flat = [part for proof in here.proofs(BEAT) for part in proof]
    assert proofs.proof_commands(here, BEAT) == (("HSET", PROOFS, *flat),)
    assert proofs.proof_commands(census(), BEAT) == ()


def test_proofs_of_an_earlier_process_are_removed_once_before_the_first_beat() -> None:
    proofs = ReportProofs("test", KEY_ID)
    assert proofs.cleanup_commands(()) == (("DEL", PROOFS),)
    proofs.proof_commands(census(1), BEAT)
    assert proofs.cleanup_commands(()) == ()


def test_the_proof_of_an_instance_that_left_is_removed_once() -> None:
    proofs = ReportProofs("test", KEY_ID)
    proofs.proof_commands(census(1, 2, 3), BEAT)
    proofs.proof_commands(census(2), BEAT)
    gone = sorted(builders.report_body(number).instance for number in (1, 3))
    assert proofs.cleanup_commands(()) == (("HDEL", PROOFS, *gone),)
    assert proofs.cleanup_commands(()) == ()


def test_an_instance_that_returned_keeps_its_proof() -> None:
    proofs = ReportProofs("test", KEY_ID)
    for numbers in ((1, 2), (2,), (1, 2)):
        proofs.proof_commands(census(*numbers), BEAT)
    assert proofs.cleanup_commands(()) == ()


def test_reports_of_dropped_instances_are_removed() -> None:
    proofs = ReportProofs("test", KEY_ID)
    proofs.proof_commands(census(), BEAT)
    assert proofs.cleanup_commands(("a", "b")) == (("HDEL", REPORTS, "a", "b"),)
