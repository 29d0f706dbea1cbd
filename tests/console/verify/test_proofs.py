"""The browser's verdict on a proof is that of `epochgate proof verify`, at the expected link."""

import json
import random
from collections import Counter
from pathlib import Path

import pytest

from sidecar.cli.proof import SAVED_MAX_BYTES
from tests.console.verify import logs
from tests.console.verify import proof_cases as cases
from tests.console.verify.command import compare, run_browser, run_command
from tests.console.verify.proof_cases import Proof
from tests.support import builders

pytestmark = pytest.mark.campaign

OLD = Path(__file__).parent / "3ee06c2"  # written by `demo` and `proof get` of that commit
SIMPLE, ROTATED = logs.governance(), logs.governance(is_rotated=True, has_entries=True)
DECISION = 12


@pytest.fixture
def draw():
    return random.Random(17)


@pytest.fixture(scope="module")
def simple(tmp_path_factory):
    folder = logs.write_log(tmp_path_factory.mktemp("simple") / "audit", SIMPLE, 21)
    return Proof(logs.get_proof(folder, DECISION), SIMPLE.chain[0].raw)


@pytest.fixture(scope="module")
def rotated(tmp_path_factory):
    folder = logs.write_log(tmp_path_factory.mktemp("rotated") / "audit", ROTATED, 37)
    return Proof(logs.get_proof(folder, DECISION), ROTATED.chain[0].raw)


@pytest.fixture
def agree(verifier, tmp_path):
    """Return a function that compares cases, and counts the results."""

    def count_results(*groups):
        answers = compare(verifier, [case for group in groups for case in group], tmp_path)
        return Counter(answer["result"] for answer in answers)

    return count_results


def test_sound_proofs_from_logs_of_several_sizes_are_verified(agree, draw, tmp_path):
    proofs = []
    for size in (1, 2, 7, 8, 9, 300):
        fleet = ROTATED if size % 2 else SIMPLE
        folder = logs.write_log(tmp_path / str(size), fleet, size)
        indexes = sorted({0, size - 1, draw.randrange(size)})
        proofs += [Proof(logs.get_proof(folder, index), fleet.chain[0].raw) for index in indexes]
    assert agree(*map(cases.sound, proofs)) == {"verified": 3 * len(proofs)}


def test_each_link_of_a_sound_proof_is_verified_or_says_what_to_bring(verifier, rotated):
    bare = rotated.case("only the key", "-", trust=None)
    full, partial = run_browser(verifier, [rotated.sound, bare])
    assert list(full["states"].values()) == ["verified"] * 10
    assert list(partial["states"].values()) == ["verified"] * 5 + ["unchecked"] * 5


def test_nothing_after_a_broken_link_is_called_verified(verifier, rotated):
    forged = {**rotated.bundle, "record": rotated.bundle["record"].replace("POST", "PUT")}
    [answer] = run_browser(verifier, [rotated.case("forged", "tree", forged)])
    assert list(answer["states"].values()) == ["verified"] * 2 + ["failed"] + ["unreached"] * 7


def test_a_tlog_proof_without_its_record_is_not_verified(verifier, simple):
    alone = simple.case("alone", "record", file=simple.bundle["proof"].encode())
    [answer] = run_browser(verifier, [alone])
    assert (answer["result"], answer["link"]) == ("unverifiable", "record")
    assert (answer["states"]["tree"], answer["states"]["checkpoint"]) == ("unchecked", "verified")


def test_missing_and_wrong_inputs(agree, draw, rotated):
    assert len(agree(cases.inputs(rotated, draw))) == 4


def test_files_as_editors_save_them(agree, simple):
    assert agree(cases.saved_files(simple)).keys() == {"verified", "unreadable"}


@pytest.mark.parametrize(("excess", "result"), [(0, "verified"), (1, "unreadable")])
def test_the_size_of_a_file_has_the_same_limit(verifier, simple, tmp_path, excess, result):
    file, size = simple.sound.file, SAVED_MAX_BYTES + excess
    padded = simple.case("padded", "-", file=file.ljust(size))
    assert run_command(padded, tmp_path)["result"] == result
    script = """async ([text, spaces, key]) =>
      (await verifyProof(text + " ".repeat(spaces), { logKeys: [key] })).result"""
    assert verifier.evaluate(script, [file.decode(), size - len(file), logs.LOG_KEY]) == result


def test_the_policy_and_the_routes_in_a_proof(agree, simple):
    results = agree(cases.files(simple, builders.POLICY, builders.ROUTES))
    assert results == {"verified": 3, "failed": 6}


def test_single_bytes(agree, draw, simple, rotated):
    results = agree(cases.any_byte(simple, draw, 8), cases.any_byte(rotated, draw, 8))
    assert results["failed"] > 5 < results["unreadable"]


def test_each_field_of_a_record(agree, draw, simple, tmp_path):
    folder = logs.write_log(tmp_path / "audit", SIMPLE, 5)
    others = [Proof(logs.get_proof(folder, index), None) for index in (2, 4)]
    assert [json.loads(proof.line)["type"] for proof in others] == ["beat", "outcome"]
    results = agree(*(cases.records(proof, draw) for proof in (simple, *others)))
    assert results.keys() >= {"verified", "failed", "unreadable"}


def test_records_that_the_owner_of_the_log_has_forged(agree, simple):
    assert agree(cases.forged_records(simple)).keys() == {"verified", "failed", "unreadable"}


def test_paths_checkpoints_and_cosignatures(agree, rotated):
    assert len(agree(cases.paths(rotated), cases.notes(rotated))) == 4


def test_epochs_and_beats(agree, draw, simple, rotated):
    groups = cases.grounds(simple, SIMPLE, draw, 8), cases.grounds(rotated, ROTATED, draw, 4)
    assert agree(*groups)["failed"] > 30


def test_trust_chains_and_service_entries(agree, draw, rotated):
    assert len(agree(cases.chains(rotated, ROTATED, draw), cases.entries(rotated))) >= 3


def test_a_proof_of_the_first_release(agree, verifier, draw):
    bundle, key = json.loads((OLD / "proof.json").read_bytes()), (OLD / "log.vkey").read_text()
    proof = Proof(bundle, (OLD / "trust.json").read_bytes(), key.strip())
    assert agree(cases.sound(proof), cases.any_byte(proof, draw, 5))["verified"] >= 3
    assert run_browser(verifier, [proof.sound])[0]["states"]["epoch"] == "verified"
