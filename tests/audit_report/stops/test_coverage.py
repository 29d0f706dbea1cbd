"""Which recorded requests a halt of a model or a tool covers."""

import itertools
import json

import pytest

from sidecar.audit.write import annotations as recorded
from sidecar.audit_report.governance import Governance
from sidecar.audit_report.stops import collector
from sidecar.audit_report.stops.coverage import Coverage
from sidecar.audit_report.stops.stop import Counts
from sidecar.core import canonical
from sidecar.core.decision.partial_halts import PartialHalts
from sidecar.core.log import record
from sidecar.core.objects.halt import Scope
from sidecar.core.request.head import RequestHead
from sidecar.core.rules import policy, routes
from tests.audit_report.builders import Authority, Pod
from tests.audit_report.stops.test_section import collect
from tests.cli.halt.signed_names import LISTED, ONLY, READS_MODEL, READS_TOOLS, files
from tests.support import builders

TRUST = builders.make_trust()
SPLITS = {"model": {**READS_MODEL["model"], "separator": ":"}}
CALL = {"rpc-method": "tools/call"}


def covers(tmp_path, scope, signed, annotations, **fields):
    """Compare a permit with a scope; `signed` is the policy and the route table, or None."""
    rules, table = signed or files()
    epoch = builders.make_epoch(TRUST, policy_blob=rules, routes_blob=table)
    pod = Pod(tmp_path)
    pod.decide(epoch, at=1, annotations=annotations, **fields)
    blobs = {canonical.digest(raw): raw for raw in signed or ()}
    coverage = Coverage({epoch.sha256: epoch.predicate}.get, blobs.get)
    return coverage.covers(Scope(*scope.split(":", 1)), record.parse(pod.lines[-1]))


@pytest.mark.parametrize("route", [{}, LISTED, ONLY], ids=["no list", "list", "only"])
def test_the_result_agrees_with_the_gate(tmp_path, route):
    names = ["big", "Big:latest", "team/big", "x/big", "gpt-4", "down", "small", "small,big", "new"]
    signed = files(READS_MODEL, route)
    sources, table = policy.parse(signed[0]).sources, routes.parse(signed[1])
    head = RequestHead(b"POST", b"/v1/a", b"/v1/a", ((b"content-type", b"application/json"),))
    for halted, name in itertools.product([one for one in names if "," not in one], names):
        found = sources.read(head, json.dumps({"model": name}).encode())
        asked = RequestHead(head.method, head.target, head.path, head.headers, invocation=found)
        halts = PartialHalts(models=frozenset([halted.encode()]))
        objection = halts.check_request(sources, table, table.routes[0], asked)
        said = dict(recorded._model_names(found.models, table.routes[0].models, sources.spelling))
        result = covers(tmp_path, f"model:{halted}", signed, said)
        by_record = covers(tmp_path, f"model:{halted}", None, said)
        if objection is None:
            assert not result, (halted, name)
            assert not by_record, (halted, name)
            assert result is False or "," in name, (halted, name)
        else:
            assert result is (None if objection.message else True), (halted, name)


@pytest.mark.parametrize(
    ("scope", "signed", "annotations", "expected"),
    [
        ("model:big", None, {"requested-model": "BIG:latest"}, True),
        ("model:big", None, {"requested-model": "down,big"}, True),
        ("model:big", None, {"requested-model": "gpt-4", "served-model": "big"}, True),
        ("model:big", None, {"requested-model": "team/big"}, None),
        ("model:big", None, {"requested-model": "a,..."}, None),
        ("model:big", None, {"requested-model": "small"}, False),
        ("model:big", None, {"runs": "nothing"}, False),
        ("model:big", None, {"runs": "stored-output"}, None),
        ("model:big", None, CALL, None),
        ("model:big", files({"model": "none"}), CALL, False),
        ("model:big", files(READS_MODEL), {}, None),
        ("model:base:law", files(SPLITS), {"requested-model": "base,law"}, True),
        ("model:big", files(READS_MODEL, ONLY), {}, True),
        ("model:small", files(READS_MODEL, ONLY), {}, False),
        ("tool:wipe", None, {**CALL, "requested-tool": "search,Wipe"}, True),
        ("tool:wipe", None, {**CALL, "requested-tool": "search"}, False),
        ("tool:wipe", None, {"rpc-method": "tools/list"}, False),
        ("tool:wipe", None, {"runs": "nothing"}, False),
        ("tool:wipe", None, {"requested-model": "big"}, None),
        ("tool:wipe", files({"tools": "none"}), {"requested-model": "big"}, False),
        ("tool:wipe", files(READS_TOOLS), {}, None),
    ],
)
def test_a_record_is_in_the_scope_or_outside_or_does_not_show_it(
    tmp_path, scope, signed, annotations, expected
):
    assert covers(tmp_path, scope, signed, annotations) is expected


def test_get_requests_that_a_policy_lets_pass_are_no_faults(tmp_path):
    assert covers(tmp_path, "tool:wipe", files(READS_TOOLS), {}, method="GET") is False
    resumed = {"runs": "stored-output"}
    assert covers(tmp_path, "tool:wipe", files(READS_TOOLS), resumed, method="GET") is None
    first_form, named = files({"model": {"max_bytes": 99}}), {"requested-model": "big"}
    assert covers(tmp_path, "model:big", first_form, named, method="GET") is None
    assert covers(tmp_path, "model:big", first_form, named) is True


def test_the_variant_of_a_rollout_counts(tmp_path):
    other = json.loads(files({"model": "none"})[0])
    signed = files({"rollout": {"percent": 5, "otherwise": other}})
    assert covers(tmp_path, "model:big", signed, {}, rollout="otherwise") is False
    assert covers(tmp_path, "model:big", signed, {}, rollout="within") is None


def test_the_section_uses_the_files_of_the_governance_log_or_says_that_it_lacks_them(tmp_path):
    authority, pod = Authority(tmp_path / "state"), Pod(tmp_path)
    rules, table = files(READS_MODEL, LISTED)
    epoch = authority.issue_epoch(at=1, policy_blob=rules, routes_blob=table)
    halt = authority.halt(at=1000, scope=Scope("model", "big"))
    for name in ("Big", "gpt-4", "team/big"):
        pod.permit(epoch, at=1010, annotations={"requested-model": name})
    pod.obey(halt, at=1100)
    pod.permit(epoch, at=1200, annotations={"requested-model": "team/big"})
    pod.deny(epoch, at=1300, reason="EG902", route=None, annotations={"requested-model": "new"})
    section = collect(authority.load(), pod)
    assert (section.stops[0].counts, section.faults) == (Counts(refused=1, passed_before=2), ())
    assert collector.WITHOUT_FILES not in section.limits
    section = collect(Governance(), pod)
    assert section.stops[0].counts == Counts(refused=1, passed_before=1, maybe_passed_before=1)
    assert (section.faults, section.limits[-1]) == ((), collector.WITHOUT_FILES)
    pod.permit(epoch, at=1400, annotations={"requested-model": "gpt-4"})
    assert collect(authority.load(), pod).stops[0].counts.passed_during == 1
