"""Checking the folder of a report."""

import shutil

import pytest

from sidecar.audit_report import check
from sidecar.audit_report.filing import differences
from sidecar.audit_report.request import ReportError
from sidecar.core.objects.trust import Revoked
from tests.audit_report.logs.fleet import Fleet
from tests.audit_report.reports import replace_in, report_of, write_sums_again
from tests.support import builders


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    fleet = Fleet(tmp_path_factory.mktemp("fleet"))
    report_of(fleet)
    return fleet


@pytest.fixture
def folder(original, tmp_path):
    return shutil.copytree(original.folder / "report", tmp_path / "moved")


@pytest.fixture
def wrong(original, folder):
    """Return a function that checks the folder, expects a failure, and returns what differs."""

    def check_folder():
        result = check.check(folder, original.authority.trust_file)
        assert result.result == "failed"
        return "\n".join(result.differences)

    return check_folder


def test_a_moved_folder_verifies_only_with_a_trust_document_from_elsewhere(original, folder):
    assert check.check(folder, original.authority.trust_file).result == "verified"
    assert check.check(folder, None).result == "unverifiable"
    assert check.check(folder, folder / "trust.json").result == "unverifiable"


def test_the_trust_document_of_another_fleet_fails(folder, tmp_path):
    (tmp_path / "other.json").write_bytes(builders.trust_bytes(expires=builders.NOW + 10**9))
    result = check.check(folder, tmp_path / "other.json")
    assert (result.result, "does not belong" in result.differences[0]) == ("failed", True)


def test_a_newer_trust_document_verifies_unless_it_revokes_the_log_key(original, folder, tmp_path):
    authority, newer = original.authority, tmp_path / "newer.json"
    link = {"version": 2, "prev_sha256": authority.trust.sha256}
    newer.write_bytes(builders.trust_bytes(**link))
    assert check.check(folder, newer).result == "verified"
    revoked = Revoked(keyid=authority.signer.key_id, reason="stolen", at=builders.NOW)
    newer.write_bytes(builders.trust_bytes(**link, revoked=(revoked,)))
    assert check.check(folder, newer).result == "unverifiable"


def test_names_each_file_that_was_changed_removed_or_added(folder, wrong):
    replace_in(folder / "request.json", b"\n", b" \n")
    (folder / "VERIFY.md").unlink()
    (folder / "notes").write_text("")
    found = wrong()
    for text in ("request.json was changed", "VERIFY.md is missing", "notes was added"):
        assert text in found


@pytest.mark.parametrize(
    ("name", "old", "new", "said"),
    [
        ("report.json", b'"sent": 6', b'"sent": 5', "total.sent is 5, but the records give 6"),
        ("report.html", b"Ada", b"Bob", "report.html: line"),
        ("verify.py", b"import", b"exit()#", "verify.py: line"),
        ("epochs/1.json", b"payload", b"pAyload", "epochs/1.json: line 1"),
        ("request.json", b'"period"', b'"time"', "cannot be made again"),
    ],
)  # fmt: skip
def test_says_what_differs_although_the_sums_were_written_again(
    folder, wrong, name, old, new, said
):
    replace_in(folder / name, old, new)
    write_sums_again(folder)
    assert said in wrong()


def test_a_log_that_was_removed_later_changes_the_verdict(original, folder, wrong):
    shutil.rmtree(folder / "logs" / original.pods[0].instance)
    write_sums_again(folder)
    assert 'summary.verdict is "complete", but the records give "not complete"' in wrong()


def test_an_added_policy_fails(folder, wrong):
    (folder / "policies" / "other.json").write_text("{}")
    write_sums_again(folder)
    assert "policies/other.json does not follow" in wrong()


def test_a_link_is_not_followed(original, folder, wrong):
    (folder / "trust.json").unlink()
    (folder / "trust.json").symlink_to(original.authority.trust_file)
    assert wrong() == "trust.json is a link or a device"


def test_a_folder_without_a_report_is_an_error(tmp_path):
    with pytest.raises(ReportError, match="contains no report"):
        check.check(tmp_path, None)


def test_a_removed_entry_of_a_list_is_named_without_all_later_ones():
    assert list(differences.of_json("a", b"[1,3,4]", b"[1,2,3,4]")) == [
        "a: the length of the list is 3, but the records give 4",
        "a: [1] is 3, but the records give 2",
    ]


def test_other_words_of_another_version_are_not_called_a_change(original, folder, wrong):
    replace_in(folder / "request.json", b'"version": "', b'"version": "1')
    assert "request.json was changed" in wrong()
    write_sums_again(folder)
    result = check.check(folder, original.authority.trust_file)
    assert (result.result, "summary.version" in result.differences[0]) == ("unverifiable", True)
