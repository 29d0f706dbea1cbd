"""The contestants differ only in the question, and latency is compared within a round."""

import json

from benchmarks import delegation


def test_only_an_envoy_that_asks_has_the_filter(tmp_path):
    envoy = delegation.EnvoyAlone(tmp_path, 5)
    alone = json.dumps(envoy.config(0))
    envoy.protocol, envoy.gate = "grpc", 6
    asking = json.dumps(envoy.config(0))
    assert ("failure_mode_allow" in alone, "failure_mode_allow" in asking) == (False, True)
    assert '"port_value": 6}' in asking


def test_added_latency_needs_both_figures_of_a_round():
    results = {
        "direct: one: p50, µs": 30.0,
        "envoy: one: p50, µs": 100.0,
        "envoy: steady: p50, µs": 9,
    }
    delegation.add_latencies(results)
    added = {name: value for name, value in results.items() if "added" in name}
    assert added == {"envoy: one: added p50, µs": 70.0}
