"""Annotations in the records of decisions."""

from dataclasses import replace
from types import SimpleNamespace

from sidecar.audit.write.recorder import Recorder
from sidecar.core.log import record
from sidecar.core.rules import clauses, routes
from sidecar.core.rules.policy import PolicyVerdict
from tests.audit.journals import BOOT, DENIAL, HEAD, make_permit, make_snapshot
from tests.support import builders
from tests.support.invocations import reading, with_model

PERMIT = make_permit(make_snapshot())
READING = replace(PERMIT, snapshot=reading(PERMIT.snapshot))


def test_the_address_of_a_client_is_an_annotation(journal, recorder):
    """Readers of the first release refuse records with unknown fields."""
    recorder.record_decision(
        PERMIT,
        replace(HEAD, annotations=(("client-address", "10.1.2.3"),)),
        None,
        builders.now(100),
    )
    assert record.parse(journal.unsequenced[-1]).annotations == {"client-address": "10.1.2.3"}
    verdict = PolicyVerdict(annotations={"a": "1", "tier": "gold"})
    recorder.record_decision(
        replace(PERMIT, verdict=verdict),
        replace(HEAD, annotations=(("client-address", "::1"),)),
        None,
        builders.now(100),
    )
    found = record.parse(journal.unsequenced[-1]).annotations
    assert list(found.items()) == [("a", "1"), ("client-address", "::1"), ("tier", "gold")]


def annotations_of(journal, recorder, decision, head):
    recorder.record_decision(decision, head, None, builders.now(100))
    return record.parse(journal.unsequenced[-1]).annotations or {}


def test_permits_and_denials_name_the_requested_model(journal, recorder):
    by_header = routes.parse(builders.routes_bytes(attributes={"model": "x-m"}))
    in_header = replace(DENIAL, snapshot=replace(PERMIT.snapshot, routes=by_header))
    for decision, head in (
        (READING, with_model(HEAD, b"a")),
        (DENIAL, replace(HEAD, path=b"/v2/models/a/infer")),
        (in_header, replace(HEAD, headers=((b"x-m", b"a"),))),
    ):
        assert annotations_of(journal, recorder, decision, head) == {"requested-model": "a"}


def test_the_model_can_be_left_out(journal, recorder):
    silent = Recorder(journal, BOOT, "pod", print, print, bytes(32), records_model=False)
    assert annotations_of(journal, silent, READING, with_model(HEAD, b"a")) == {}
    without_paths = replace(PERMIT.snapshot.profile, omits_paths=True)
    denial = replace(DENIAL, snapshot=replace(PERMIT.snapshot, profile=without_paths))
    assert annotations_of(journal, recorder, denial, replace(HEAD, path=b"/v1/models/ada")) == {}


def test_a_policy_cannot_write_the_annotations_of_the_gate(journal, recorder, monkeypatch):
    monkeypatch.setattr(clauses, "lower", lambda *_: None)
    keys = ("requested-model", "test-request", "q")
    compiled = clauses.compile_annotations(
        tuple(SimpleNamespace(key=key, value_expression=None) for key in keys), {}
    )
    assert [one.key for one in compiled] == ["policy.requested-model", "policy.test-request", "q"]
    posing = replace(PERMIT, verdict=PolicyVerdict(annotations={"client-address": "forged"}))
    head = replace(HEAD, annotations=(("client-address", "::1"),))
    assert annotations_of(journal, recorder, posing, head) == {"client-address": "::1"}


def test_a_policy_cannot_say_what_a_request_runs(monkeypatch):
    monkeypatch.setattr(clauses, "lower", lambda *_: None)
    keys = ("requested-tool", "rpc-method", "runs", "served-model")
    bodies = tuple(SimpleNamespace(key=key, value_expression=None) for key in keys)
    assert [one.key for one in clauses.compile_annotations(bodies, {})] == [
        f"policy.{key}" for key in keys
    ]
