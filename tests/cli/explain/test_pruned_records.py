"""`epochgate explain` says when the record of a decision was pruned, and where copies are."""

import pytest
from click.testing import CliRunner

from sidecar.audit.sinks import cursor, refusals
from sidecar.audit.write import early_prune
from sidecar.cli.explain.commands import explain
from sidecar.core.reason import Reason
from tests.audit import journals
from tests.audit.write.test_disk_monitor import COPY, OTHER, running


def said(decision_id, folder):
    done = CliRunner().invoke(explain, [decision_id, "--audit", str(folder)])
    assert done.exit_code == 1
    return " ".join(done.stderr.split())


async def test_the_sinks_that_got_a_pruned_record_are_named(tmp_path):
    async with running(tmp_path, sinks=(COPY, OTHER)) as rig:
        first, second = rig.deny(Reason.STARTING), rig.deny(Reason.STARTING)
        await rig.fill(0.8)
        rig.confirm(COPY)
        [path] = (tmp_path / cursor.FOLDER / COPY.name).glob("*.json")
        refusals.store(path, [refusals.RefusedRange(2, 2, 1)])
        await rig.settle()
    assert f"the record of the decision {first} was pruned at 20" in said(first, rig.folder)
    assert said(first, rig.folder).endswith("to make room. The sink copy got it.")
    assert said(second, rig.folder).endswith("The sink copy got it, but may have rejected it.")


@pytest.mark.parametrize(
    ("archive", "text"),
    [("old", "/old; give this folder with --audit."), (None, "the log names no archive.")],
)
async def test_the_archive_of_the_command_is_named(tmp_path, archive, text):
    async with running(tmp_path, sinks=()) as rig:
        found = rig.deny(Reason.STARTING)
        await rig.fill(0.5)
        request = early_prune.request_path(tmp_path, rig.log.sequencer.boundaries[2].prev)
        early_prune.write_request(request, archive and tmp_path / archive)
        await rig.settle()
    assert "by `epochgate audit prune`" in said(found, rig.folder)
    assert said(found, rig.folder).endswith(text)


def test_a_log_of_an_earlier_release_does_not_know_the_copies(tmp_path):
    journals.make_pruned(tmp_path)
    text = said(f"{journals.BOOT}-0", tmp_path)
    assert "was pruned at 2027-01-15" in text
    assert "does not say where copies went" in text


def test_a_decision_of_an_unknown_process_may_have_been_pruned(tmp_path):
    _, start = journals.make_pruned(tmp_path)
    assert "may have been pruned" in said("fedcba9876543210-0", tmp_path)
    assert "pruned" not in said(f"fedcba9876543210-{start.pruned}", tmp_path).partition(": no")[2]
