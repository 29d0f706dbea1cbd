"""Epochs that only the logs of sidecars contain."""

from sidecar.core import canonical, envelope
from tests.audit_report.governed.test_collector import collect
from tests.support import builders
from tests.support.builders import NOW
from tests.support.observed import OBSERVED_GET, make_domain


def test_an_epoch_that_only_a_sidecar_knows_is_marked_and_replayed(tmp_path):
    domain = make_domain(tmp_path)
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


def test_an_epoch_without_valid_signatures_justifies_no_decision(tmp_path):
    domain = make_domain(tmp_path)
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
