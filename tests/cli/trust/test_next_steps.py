"""The printed commands work as they are printed."""

from pathlib import Path

import pytest

from sidecar.cli.trust.document_files import read_draft
from sidecar.core.objects.trust import Role
from tests.support.builders import signer

pytestmark = pytest.mark.redis


def run_printed(operator, text):
    for line in text.splitlines():
        if line.startswith("  epochgate "):
            line_with_keys = line.replace("ROOT_KEY_1", "root-1.key").replace(
                "ROOT_KEY_2", "root-2.key"
            )
            operator.run(line_with_keys.removeprefix("  epochgate "))
    return read_draft(Path("trust-3.draft.json")).body


def test_the_commands_of_a_rotation_sign_publish_and_revoke_the_old_keys(operator):
    said = operator.run("trust rotate --role epoch --generate 2 --out-keys new PEERS").stdout
    body = run_printed(operator, said)
    assert {item.keyid for item in body.revoked} == operator.fleet.trust.keys[Role.EPOCH].keys()
    assert len(body.roles.epoch.keyids) == 2


def test_the_commands_to_undo_restore_keys_thresholds_quorum_and_limits(operator):
    retired = signer(Role.EPOCH).key_id
    new = "--generate 2 --out-keys new"
    operator.run(f"trust rotate --role epoch {new} --retire {retired} --threshold 4 PEERS")
    operator.run("trust set --read-quorum 3 --ttl-max 9s --skew-max 0s PEERS")
    body = run_printed(operator, operator.enact(2).stdout.split("To undo")[1])
    first = operator.fleet.trust.body
    assert (body.roles, body.quorum, body.limits) == (first.roles, first.quorum, first.limits)
