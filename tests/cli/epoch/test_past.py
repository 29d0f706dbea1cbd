"""Commands that read earlier epochs and their files from a governance folder."""

import json
import shutil

import pytest
from click.testing import CliRunner

from sidecar.cli.main import epochgate
from sidecar.core import canonical
from tests.support import builders
from tests.support.observed import OBSERVING, make_domain

DIGEST = canonical.digest(OBSERVING)


@pytest.fixture
def domain(tmp_path):
    return make_domain(tmp_path)


def run(*words, code=0):
    done = CliRunner().invoke(epochgate, [str(word) for word in words])
    assert done.exit_code == code, done.output
    return done.output


def test_the_history_has_one_word_from_both_settings(domain):
    listed = json.loads(run("epoch", "history", *domain.authority.options, "-o", "json"))
    assert [(one["enforcement"], one["in_force"]) for one in listed] == [
        ("observe", "observed"), ("enforce", "observed"), ("enforce", "enforced"),
    ]  # fmt: skip
    rows = run("epoch", "history", *domain.authority.options).splitlines()
    assert ["observed" in row for row in rows] == [False, True, True, False]


def test_an_old_epoch_is_shown_by_its_number(domain):
    text = run("epoch", "show", 2, *domain.authority.options)
    assert "observed (a policy has mode: observe)" in text
    assert builders.signer(builders.Role.EPOCH).key_id[:16] in text
    assert "the newest is 3" in run("epoch", "show", 4, *domain.authority.options, code=65)


def test_the_folder_of_a_report_is_read_with_its_own_trust_document(domain, tmp_path):
    report = tmp_path / "report"
    shutil.copytree(domain.authority.folder, report / "governance" / "1")
    shutil.copy(domain.authority.trust_file, report / "trust.json")
    (report / "request.json").write_text("{}")
    text = run("policy", "show", DIGEST[:6], "--governance", report)
    assert "mode: observe" in text
    assert "use --trust" in text


@pytest.fixture
def proved(domain, tmp_path):
    file = tmp_path / "proof.json"
    get = ["proof", "get", domain.pod.folder, domain.get_ids[1], "-O", file]
    run(*get)
    assert set(json.loads(file.read_bytes())["grounds"]) == {"beat", "epoch", "trust"}
    run(*get, "--with-policy", *domain.authority.options)
    return file, ["proof", "verify", file, "--key", domain.pod.key]


def test_a_proof_holds_its_policy_and_says_that_the_request_was_only_observed(domain, proved):
    file, verify = proved
    text = run(*verify, "--trust", domain.authority.trust_file)
    assert "let through, only observed: the policy denies" in text
    assert "this file contains the policy that the record names" in text
    assert "this file contains the route table that the epoch names" in text
    assert "not checked  the route table" in run(*verify)
    assert "mode: observe" in run("proof", "inspect", file)


@pytest.mark.parametrize("name", ["policy", "routes"])
def test_a_proof_with_another_policy_or_route_table_fails(domain, proved, name):
    file, verify = proved
    body = json.loads(file.read_bytes())
    body["grounds"][name] = body["grounds"][name].replace("/v1/", "/v2/")
    file.write_bytes(canonical.encode(body))
    assert "EG706" in run(*verify, "--trust", domain.authority.trust_file, code=80)
