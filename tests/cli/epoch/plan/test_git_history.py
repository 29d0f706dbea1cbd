"""The files of an epoch are found in the commits of a repository."""

import subprocess
from dataclasses import replace
from pathlib import Path

from sidecar.authority.signing import object_signer
from sidecar.authority.signing.epoch_plan import EpochPlan
from sidecar.cli.epoch.plan import git_history, wanted_files
from sidecar.core import canonical
from sidecar.core.objects import epoch
from sidecar.runtime.host import clock
from tests.cli.epoch.plan.clone import CANARY, OWN, commit, write
from tests.support.entries import policy_bytes


def test_git_has_the_files_of_an_epoch_with_links_and_rollouts(clone):
    write("services/embed/policy.yaml", CANARY % "old.yaml")
    write("services/embed/old.yaml", OWN)
    Path("services/embed/routes.yaml").symlink_to("../../routes.yaml")
    signed = wanted_files.read(Path())
    plan = EpochPlan(signed.policy, signed.routes, 60_000)
    plan = replace(plan, entries=signed.entries(plan.entries))
    raw = object_signer.draft_epoch(plan, clone.fleet.trust, None, clock.now().wall)
    predicate = canonical.load(raw, epoch.Statement, epoch.MAX_BYTES).predicate
    commit()
    write("services/embed/old.yaml", policy_bytes("other"))
    write("policy.yaml", OWN)
    commit()
    found = git_history.find_files(Path(), wanted_files.read(Path()), predicate)
    assert found == (plan.policy, plan.routes, plan.entries)


def test_only_a_clone_that_lacks_commits_is_shallow(files, tmp_path):
    commit()
    subprocess.run(["git", "clone", "-q", "--depth=1", f"file://{tmp_path}", "cut"], check=True)
    assert [git_history.is_shallow(one) for one in (tmp_path, tmp_path / "cut")] == [False, True]
