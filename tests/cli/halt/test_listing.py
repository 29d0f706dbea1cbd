"""`epochgate halts` on the records of an authority and of sidecars, without peers."""

import json

import pytest
from click.testing import CliRunner

from sidecar.audit.format import segments
from sidecar.cli.halt.listing import halts
from sidecar.core import canonical
from sidecar.core.objects.trust import Role
from sidecar.core.peers import redis_keys
from sidecar.terminal import VERIFICATION_FAILED
from tests.audit_report.builders import Authority, Pod
from tests.cli.halt.signed_names import READS_TOOLS, files
from tests.cli.operator_session import Operator
from tests.support import builders
from tests.support.rotation import with_holders

ADA = f"Ada ({builders.signer(Role.HALT, 1).key_id[:16]})"


@pytest.fixture
def authority(tmp_path):
    trust = builders.make_trust(keys=with_holders({(Role.HALT, 1): "Ada"}))
    return Authority(tmp_path / "state", trust)


@pytest.fixture
def pod(tmp_path, authority):
    epoch, pod = authority.issue_epoch(at=1), Pod(tmp_path / "logs")
    halt = authority.halt(at=1000, requested_by="Bo\x1b[2J", reason="leak")
    pod.permit(epoch, at=1050)
    pod.obey(halt, at=1100)
    pod.deny(epoch, at=1200, reason="EG901"), pod.deny(epoch, at=1300, reason="EG901")
    pod.obey(authority.clear(halt, at=2000, reason="mended"), at=2010)
    pod.add("transition", {"to": "running", "reason": ""}, at=2020)
    pod.write(), authority.write()
    return pod


def run(pod, *options, status=0):
    result = CliRunner().invoke(halts, ["--audit", str(pod.folder.parent), *options])
    assert result.exit_code == status, result.output
    return result


def test_both_orders_are_shown_with_signers_apart_from_typed_names(authority, pod):
    lines = [" ".join(line.split()) for line in run(pod, *authority.options).stdout.splitlines()]
    at = lines.index(f"signed by: {ADA}; 1 of 2 halt keys, 1 needed")
    assert lines[at + 1 : at + 3] == [r"says it is: Bo\x1b[2J", "reason: leak"]
    assert lines[at + 3].startswith("cleared: ")
    assert lines[at + 4].endswith("; 2 of 3 resume keys, 2 needed")
    [row] = [line.split() for line in lines if line.startswith(pod.instance)]
    assert (row[2], row[5:]) == ("100", ["2", "0", "1"])


def test_a_copy_of_a_log_counts_once(authority, pod):
    pod.write(pod.folder.with_name("copy"))
    [stop] = json.loads(run(pod, *authority.options, "-o", "json").stdout)
    assert (stop["scope"], stop["state"], stop["counts"]["refused"]) == ("global", "cleared", 2)
    assert stop["halt"]["signed_by"]["keys"][0]["holder"] == "Ada"


def test_logs_alone_do_not_say_who_signed(pod):
    result = run(pod)
    assert result.stdout.count("not known") == 2
    assert "Nothing shows who signed" in result.stderr


def test_a_changed_log_is_an_error(authority, pod):
    file = pod.folder / segments.name(0)
    file.write_bytes(file.read_bytes().replace(b"EG901", b"EG204", 1))
    assert "does not verify" in run(pod, *authority.options, status=VERIFICATION_FAILED).stderr


def test_a_permit_during_a_halt_is_an_error(authority, pod):
    pod.obey(authority.halt(at=3000), at=3000)
    pod.permit(authority.epoch, at=3100)
    pod.write()
    assert "were permitted after" in run(pod, status=VERIFICATION_FAILED).stderr


@pytest.mark.redis
def test_the_policy_on_the_peers_shows_that_a_service_runs_no_model(valkeys, tmp_path):
    operator = Operator(tmp_path, valkeys)
    (tmp_path / "policy.json").write_bytes(rules := files(READS_TOOLS)[0])
    operator.issue()
    operator.halt("model:big")
    [listed], newest = operator.json("halts"), operator.newest()
    pod = Pod(tmp_path / "logs")
    signed = {"epoch": {"seq": 1, "sha": newest["sha256"]}, "policy_sha": canonical.digest(rules)}
    pod.decide(None, at=listed["issued_at"] - builders.NOW + 1, **signed)
    pod.write()
    assert operator.json("halts", "--audit", pod.folder)[0]["counts"]["maybe_passed_before"] == 0
    operator.on_peers("DEL", redis_keys.blob_key("test", canonical.digest(rules)))
    assert operator.json("halts", "--audit", pod.folder)[0]["counts"]["maybe_passed_before"] == 1
