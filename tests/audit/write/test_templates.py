"""Records from templates have the same bytes as those that are encoded in full."""

import random
from dataclasses import replace

import pytest

from sidecar.audit.write import templates
from sidecar.audit.write.recorder import TEMPLATES_MAX, Recorder
from sidecar.core import canonical
from sidecar.core.decision.gate import Denial, Permit
from sidecar.core.log import record
from sidecar.core.reason import Reason
from sidecar.core.request.head import RequestHead
from sidecar.core.request.parent_decision import UNCHECKED
from sidecar.core.rules import policy
from sidecar.core.rules.clauses import Clause
from sidecar.core.rules.policy import PolicyVerdict
from tests.audit.journals import BOOT, DIGEST_KEY, HEAD, make_permit, make_snapshot, open_journal
from tests.support import builders
from tests.support.invocations import reading, with_model

pytestmark = pytest.mark.compiled

SNAPSHOT = make_snapshot()
PERMIT = make_permit(SNAPSHOT)
INSTANCE = 'pod "\0" \\u0000 \u00e9'
PIECES = (
    "a", "/v1/models/", '"', "\\", "\0", "\\u0000", "\n", "\x1b", "\x7f", "\u00e9", "\u2028",
    "\U0001f600", '","seq":0,"x":"', "{", "}", ",", "%b", "x" * 300,
)  # fmt: skip


def snapshots():
    def under(**changes):
        body = canonical.parse(builders.POLICY, policy.MAX_BYTES) | changes
        return replace(SNAPSHOT, policy=policy.parse(canonical.encode(body)))

    return (
        SNAPSHOT,
        reading(SNAPSHOT),
        replace(SNAPSHOT, trust_version=7),
        replace(SNAPSHOT, profile=replace(SNAPSHOT.profile, omits_paths=True)),
        replace(SNAPSHOT, profile=replace(SNAPSHOT.profile, parent_required=True)),
        under(audit={"headers": ["x-tier"], "subject": "x-user"}),
    )


def text(rng):
    return "".join(rng.choices(PIECES, k=rng.randrange(4)))


def raw(rng):
    return text(rng).encode() + rng.choice((b"", b"", b"\xff"))


def any_head(rng):
    head = RequestHead(
        rng.choice((b"POST", raw(rng))), b"/", raw(rng),
        ((b"x-tier", raw(rng)), (b"x-user", rng.choice((b"ada", b"bob")))),
        parent=replace(UNCHECKED, decision_id=text(rng)),
        annotations=rng.choice(((), (("client-address", text(rng)),))),
        is_grpc=rng.random() < 0.3, caller=rng.choice(("", "a.example")),
    )  # fmt: skip
    return with_model(head, text(rng).encode()) if rng.random() < 0.5 else head


def any_decision(rng, snapshot):
    if rng.random() < 0.1:
        return Denial(Reason.POLICY_DENY, snapshot, PERMIT.rule)
    verdicts = (
        None,
        PolicyVerdict(annotations={"a": text(rng), "z": text(rng)}),
        PolicyVerdict(clause=Clause("c", bool)),
    )
    return Permit(
        snapshot,
        replace(PERMIT.route, name=rng.choice(("one", "two"))),
        rng.choice((PERMIT.rule, PERMIT.rule, None)),
        rng.choice((None, None, None, Reason.POLICY_DENY)),
        rng.choice(verdicts),
    )


def write(folder, seed, *, reuses_recorder):
    """Return the records of random requests. A new recorder has no templates yet."""
    rng, journal, recorder = random.Random(seed), open_journal(folder), None

    def next_recorder():
        if reuses_recorder and recorder is not None:
            return recorder
        return Recorder(journal, BOOT, INSTANCE, print, lambda call: call(), DIGEST_KEY)

    for snapshot in snapshots():
        for _ in range(80):
            now, decision = builders.now(rng.randrange(10_000)), any_decision(rng, snapshot)
            recorder = next_recorder()
            trace_id = rng.choice((None, "0" * 32, text(rng)))
            decision_id = recorder.record_decision(decision, any_head(rng), trace_id, now)
            assert decision_id == record.decision_id(BOOT, journal.seq - 1)
            recorder.record_outcome(
                rng.choice((decision_id, text(rng))),
                rng.choice(("permit", "permit", "permit", "abort", "late")),
                rng.choice((None, None, None, Reason.LEASE_EXPIRED)),
                now, dur_ns=rng.randrange(10**13), sent=rng.random() < 0.8,
                status=rng.choice((0, 200, 404)),
                traffic=rng.choice((None, "grpc_status=0", "grpc_status=5", text(rng))),
            )  # fmt: skip
    journal.close()
    return list(journal.unsequenced)


@pytest.mark.parametrize("seed", range(3))
def test_templates_give_the_bytes_of_the_encoder(tmp_path, seed):
    filled = write(tmp_path / "filled", seed, reuses_recorder=True)
    assert filled == write(tmp_path / "encoded", seed, reuses_recorder=False)


def kept(recorder):
    return [*recorder._decision_templates.values(), *recorder._outcome_templates.values()]


def test_templates_keep_nothing_of_a_client(recorder):
    permit = replace(PERMIT, snapshot=reading(SNAPSHOT))
    head = replace(HEAD, method=b"secret", path=b"/secret", caller="secret.example")
    recorder.record_decision(permit, with_model(head, b"secret"), "secret", builders.now())
    for traffic in (None, "secret"):
        recorder.record_outcome(
            "secret", "permit", None, builders.now(), dur_ns=1, sent=True, status=200,
            traffic=traffic,
        )  # fmt: skip
    assert [b"secret" in b"".join(one._parts) for one in kept(recorder)] == [False, False]


def test_the_number_of_templates_is_limited(recorder):
    for number in range(TEMPLATES_MAX + 1):
        permit = replace(PERMIT, route=replace(PERMIT.route, name=f"r{number}"))
        recorder.record_decision(permit, HEAD, None, builders.now())
        recorder.record_outcome(
            "", "permit", None, builders.now(), dur_ns=1, sent=True, status=200 + number
        )
    assert len(kept(recorder)) == 2 * TEMPLATES_MAX


def test_each_field_of_both_records_is_listed_as_fixed_or_varying():
    assert tuple(templates.DECISION_FIELDS) == record.DecisionRecord.__struct_fields__
    assert tuple(templates.OUTCOME_FIELDS) == record.OutcomeRecord.__struct_fields__
