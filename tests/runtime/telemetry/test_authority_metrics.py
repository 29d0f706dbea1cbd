"""What an authority shows of itself."""

from prometheus_client.parser import text_string_to_metric_families

from sidecar.authority.issuer_driver import IssuerStatus
from sidecar.core.objects.beat import FleetSummary
from sidecar.runtime.telemetry import exposition
from sidecar.runtime.telemetry.authority_metrics import AuthorityMetrics, peer_lines, state
from tests.runtime.telemetry.test_logs import Lines


def scrape(metrics: AuthorityMetrics) -> dict[tuple[str, ...], float]:
    body, content_type = exposition.render(metrics, "")
    assert content_type.startswith("text/plain")
    return {
        (sample.name, *sample.labels.values()): sample.value
        for family in text_string_to_metric_families(body.decode())
        for sample in family.samples
    }


def test_figures_are_looked_at_anew_for_each_scrape() -> None:
    counts = IssuerStatus()
    metrics = AuthorityMetrics(counts)
    assert scrape(metrics)["epochgate_authority_beats_total",] == 0
    counts.beats, counts.committed, counts.seq, counts.epoch_seq = 3, 2, 9, 4
    counts.acks, counts.issued_at = 2, 1_800_000_000_500
    found = scrape(metrics)
    assert found["epochgate_authority_beats_total",] == 3
    assert found["epochgate_authority_beats_committed_total",] == 2
    assert found["epochgate_authority_beat_number",] == 9
    assert found["epochgate_authority_epoch_number",] == 4
    assert found["epochgate_authority_beat_acks",] == 2
    assert found["epochgate_authority_beat_timestamp_seconds",] == 1_800_000_000.5


def test_invalid_requests_to_a_port_are_counted() -> None:
    assert ("epochgate_port_invalid_requests_total",) in scrape(AuthorityMetrics(IssuerStatus()))


def test_a_condition_is_there_while_it_holds_and_then_gone() -> None:
    counts = IssuerStatus(conditions={"uncommitted": "1 of 2"}, failures={("r1", "timeout"): 5})
    metrics = AuthorityMetrics(counts)
    found = scrape(metrics)
    assert found["epochgate_authority_condition", "uncommitted"] == 1
    assert found["epochgate_authority_peer_failures_total", "timeout", "r1"] == 5
    counts.conditions.clear()
    assert ("epochgate_authority_condition", "uncommitted") not in scrape(metrics)


def test_the_state_is_plain_values() -> None:
    shown = state(
        IssuerStatus(beats=1, failures={("r1", "timeout"): 5}, conditions={"halted": "x"}), []
    )
    assert shown["failures"] == {"r1: timeout": 5}
    assert shown["conditions"] == {"halted": "x"}
    assert shown["beats"] == 1


def test_the_fleet_of_the_latest_beat_is_shown() -> None:
    counts = IssuerStatus()
    metrics = AuthorityMetrics(counts)
    assert scrape(metrics)["epochgate_authority_fleet_size",] == 0
    counts.fleet_summary = FleetSummary(root="0" * 64, size=7, expected=9, diverged=2)
    counts.reports_verified, counts.trust_version = 70, 3
    counts.left_out = {"chat": ["b", "c"]}
    found = scrape(metrics)
    assert found["epochgate_authority_fleet_size",] == 7
    assert found["epochgate_authority_fleet_diverged",] == 2
    assert found["epochgate_authority_fleet_left_out",] == 2
    assert found["epochgate_authority_reports_verified_total",] == 70
    assert found["epochgate_authority_trust_version",] == 3
    assert state(counts, [{"instance": "a"}])["fleet"] == {
        "size": 7, "expected": 9, "diverged": 2, "instances": [{"instance": "a"}],
        "left_out": {"chat": ["b", "c"]},
    }  # fmt: skip


def test_a_peer_that_fails_is_logged_with_the_reason() -> None:
    lines = Lines()
    told = peer_lines(lines.log)
    told("r1", {"result": "refused", "last_success": 1, "problem": "the certificate has expired"})
    told("r1", {"result": "ok", "last_success": 2})
    failed, works = lines.read()
    assert (failed["level"], failed["peer"], failed["result"]) == ("warning", "r1", "refused")
    assert failed["problem"] == "the certificate has expired"
    assert (works["level"], works["result"]) == ("info", "ok")
    assert "problem" not in works


def test_the_state_names_every_peer_with_its_problem() -> None:
    known = {"result": "denied", "last_success": None, "problem": "no password"}
    assert state(IssuerStatus(peers={"r1": known}), [])["peers"] == {"r1": known}
