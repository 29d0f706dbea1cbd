"""Section 2: the epochs of a period, and the replay under their policies."""

import msgspec
import pytest

from sidecar.audit_report.governance import Governance
from sidecar.audit_report.governed.collector import Collector
from sidecar.audit_report.period import Period
from sidecar.core import canonical, envelope
from sidecar.core.log import record
from sidecar.core.objects import services
from tests import builders
from tests.builders import NOW
from tests.entries import entry
from tests.observed import OBSERVED_GET, OBSERVING, make_domain

ALWAYS = Period()


@pytest.fixture
def domain(tmp_path):
    return make_domain(tmp_path)


def collect(domain, period=ALWAYS, governance=None):
    collector = Collector(period, governance or domain.authority.load())
    for line in domain.pod.lines:
        collector.add(record.parse(line))
    return collector.section()


def test_each_epoch_has_its_times_word_signers_and_what_it_loosened(domain):
    section = collect(domain)
    assert [(one.from_ms, one.until_ms, one.enforcement) for one in section.epochs] == [
        (NOW + 100, NOW + 200, "enforced"), (NOW + 200, NOW + 300, "observed"),
        (NOW + 300, None, "observed"),
    ]  # fmt: skip
    assert [one.loosened for one in section.epochs] == [
        (), ("policy: mode added: observe",), ("epoch: enforcement changed: enforce -> observe",),
    ]  # fmt: skip
    second = section.epochs[1]
    assert (second.reason, second.policy.name, second.policy.is_kept) == ("trial", "chat", True)
    assert (second.source, second.notes) == ("governance log", ())
    assert second.keys >= len(second.signers) >= second.threshold > 0
    assert (second.first_decision_ms, second.last_decision_ms) == (NOW + 210, NOW + 220)
    replay = section.replay
    assert (replay.agree, replay.differ, replay.not_replayable, replay.observed) == (6, 0, 0, 2)
    assert [group.examples[0] for group in replay.let_through] == domain.get_ids[1:]


def test_only_the_epochs_and_decisions_of_the_period_count(domain):
    section = collect(domain, Period(NOW + 215, NOW + 290))
    assert ([one.seq for one in section.epochs], section.replay.agree) == ([2], 1)


def test_an_epoch_that_only_a_sidecar_knows_is_marked_and_replayed(domain):
    fourth = builders.make_epoch(domain.authority.trust, domain.epochs[-1])
    domain.pod.permit(fourth, at=399)
    domain.pod.adopt(fourth, at=400)
    domain.pod.permit(fourth, at=410)
    section = collect(domain)
    third, last = section.epochs[-2:]
    assert (last.source, last.from_ms, last.enforcement) == ("sidecars", NOW + 400, "enforced")
    assert last.signers
    assert third.until_ms == NOW + 400
    assert (section.replay.agree, section.replay.not_replayable) == (7, 1)


def test_an_epoch_without_valid_signatures_justifies_no_decision(domain):
    made = builders.make_epoch(domain.authority.trust, domain.epochs[-1], enforcement="observe")
    unsigned = canonical.parse(envelope.encode(made.sealed), 100_000)
    unsigned["signatures"] = unsigned["signatures"][:1]
    unsigned["signatures"][0]["sig"] = "A" * 86 + "=="
    detail = {"seq": 4, "sha256": made.sha256, "envelope": canonical.encode(unsigned).decode()}
    domain.pod.add("epoch", detail, at=400)
    domain.pod.permit(made, at=410, **OBSERVED_GET)
    section = collect(domain)
    third, last = section.epochs[-2:]
    assert (last.signers, third.until_ms, section.replay.not_replayable) == ((), None, 1)
    assert "signatures could not be verified" in last.notes[1]


def test_without_governance_nothing_is_called_enforced(domain):
    section = collect(domain, governance=Governance())
    assert [one.enforcement for one in section.epochs] == ["unknown", "unknown", "observed"]
    assert {(one.source, one.policy.is_kept) for one in section.epochs} == {("sidecars", False)}
    assert (section.replay.not_replayable, section.replay.observed) == (6, 2)
    assert "loosened is not known" in section.epochs[1].notes[-1]


def test_the_entry_of_a_service_is_listed_and_decides_its_requests(domain):
    authority = domain.authority
    authority.issue_epoch(at=400)
    reference, index = services.encode({"model": entry(OBSERVING)})
    for raw in index:
        authority.add_blob(raw)
    fifth = authority.issue_epoch(at=500, services=reference)
    domain.pod.permit(fifth, at=510, policy_sha=canonical.digest(OBSERVING), **OBSERVED_GET)
    domain.pod.permit(fifth, at=520)  # with the default policy
    section = collect(domain, Period(NOW + 501))
    (last,) = section.epochs
    assert last.enforcement == "partly observed"
    assert [(one.service, one.enforcement) for one in last.entries] == [("model", "observed")]
    assert last.loosened == ("policy of model: mode added: observe",)
    assert (section.replay.agree, section.replay.differ) == (1, 1)
    assert msgspec.json.decode(msgspec.json.encode(section), type=type(section)) == section
