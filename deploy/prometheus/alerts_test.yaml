# Tests of the alert rules. Run them with: promtool test rules alerts_test.yaml
#
# Each test lists all alerts that fire at a time, so it also fails if an unrelated alert fires.
rule_files: [alerts.yaml]
tests:
  - name: a closed gate is an alert, and a draining sidecar is none
    interval: 1m
    input_series:
      - {series: 'epochgate_gate_state{instance="a", state="running"}', values: '1x4 0x9'}
      - {series: 'epochgate_gate_state{instance="b", state="running"}', values: '0x14'}
      - {series: 'epochgate_gate_state{instance="b", state="draining"}', values: '1x14'}
    promql_expr_test:
      - expr: &firing max without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateGateClosed", instance="a"}'}

  - name: a local hold names its reason, and is no quarantine
    interval: 1m
    input_series:
      - {series: 'epochgate_gate_hold{instance="a", reason="EG702"}', values: '1x4 stale'}
      - {series: 'epochgate_gate_hold{instance="b", reason="EG904"}', values: '1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 0m
        exp_samples: []
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateLocalHold", instance="a", reason="EG702"}'}
      - expr: *firing
        eval_time: 6m
        exp_samples: []

  - name: a halt is one alert for the fleet
    interval: 1m
    input_series:
      - {series: 'epochgate_halts_active{instance="a", scope="global"}', values: '0x4 1x9'}
      - {series: 'epochgate_halts_active{instance="b", scope="global"}', values: '0x4 1x9'}
      - {series: 'epochgate_halts_active{instance="a", scope="model"}', values: '0x14'}
      - {series: 'epochgate_gate_hold{instance="a", reason="EG901"}', values: '_x5 1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateHaltInForce", scope="global"}'}

  - name: a quarantine is one alert for the fleet, at once
    interval: 1m
    input_series:
      - {series: 'epochgate_gate_hold{instance="a", reason="EG803"}', values: '_x5 1x9'}
      - {series: 'epochgate_gate_hold{instance="b", reason="EG803"}', values: '_x5 1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples: &quarantined
          - {value: 1, labels: '{alertname="EpochgateQuarantined"}'}
      - expr: *firing
        eval_time: 9m
        exp_samples: *quarantined

  - name: a lease that is often short is an alert, and one that has expired is left to the closed gate
    interval: 1m
    input_series:
      - {series: 'epochgate_lease_remaining_seconds{instance="a"}', values: '3.4x9 1 3 1 3 1 3 1 3 1 3'}
      - {series: 'epochgate_lease_remaining_seconds{instance="b"}', values: '3.4x9 1.3x9'}
      - {series: 'epochgate_lease_remaining_seconds{instance="c"}', values: '3.4x9 0x9'}
      - {series: 'epochgate_lease_remaining_seconds{instance="d"}', values: '3.4x9 1 3x8'}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateLeaseMarginLow", instance="a"}'}

  - name: a clock that is ahead or behind by more than the limit is an alert
    interval: 1m
    input_series:
      - {series: 'epochgate_clock_offset_seconds{instance="a"}', values: '0x4 3x9'}
      - {series: 'epochgate_clock_offset_seconds{instance="b"}', values: '0x4 -3x9'}
      - {series: 'epochgate_clock_offset_seconds{instance="c"}', values: '0.4x14'}
      - {series: 'epochgate_clock_offset_limit_seconds{instance="a"}', values: '0.5x14'}
      - {series: 'epochgate_clock_offset_limit_seconds{instance="b"}', values: '0.5x14'}
      - {series: 'epochgate_clock_offset_limit_seconds{instance="c"}', values: '0.5x14'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateClockWrong", instance="a"}'}
          - {value: 1, labels: '{alertname="EpochgateClockWrong", instance="b"}'}

  - name: denials count above 5%, but not those of a closed gate, a mirror or an idle sidecar
    interval: 1m
    input_series:
      - {series: 'epochgate_decisions_total{instance="a", decision="permit", reason="none"}', values: '0+940x20'}
      - {series: 'epochgate_decisions_total{instance="b", decision="permit", reason="none"}', values: '0+940x20'}
      - {series: 'epochgate_decisions_total{instance="c", decision="permit", reason="none"}', values: '0+940x20'}
      - {series: 'epochgate_decisions_total{instance="a", decision="deny", reason="EG204"}', values: '0+60x20'}
      - {series: 'epochgate_decisions_total{instance="b", decision="deny", reason="EG204"}', values: '0+40x20'}
      - {series: 'epochgate_decisions_total{instance="c", decision="deny", reason="EG102"}', values: '0+900x20'}
      - {series: 'epochgate_decisions_total{instance="d", decision="deny", reason="EG204"}', values: '0+5x20'}
      - {series: 'epochgate_decisions_total{instance="e", decision="mirror", reason="EG204"}', values: '0+900x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateDenialsHigh", instance="a"}'}

  - name: errors of the upstream count above 5%, but not on an idle sidecar
    interval: 1m
    input_series:
      - {series: 'epochgate_requests_total{instance="a", result="ok"}', values: '0+940x20'}
      - {series: 'epochgate_requests_total{instance="b", result="ok"}', values: '0+940x20'}
      - {series: 'epochgate_requests_total{instance="a", result="upstream_error"}', values: '0+60x20'}
      - {series: 'epochgate_requests_total{instance="b", result="upstream_error"}', values: '0+40x20'}
      - {series: 'epochgate_requests_total{instance="c", result="upstream_error"}', values: '0+5x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateUpstreamErrors", instance="a"}'}

  - name: a single late write is an alert for a quarter of an hour
    interval: 1m
    input_series:
      - {series: 'epochgate_late_writes_total{instance="a"}', values: '0x4 1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateLateWrites", instance="a"}'}
      - expr: *firing
        eval_time: 21m
        exp_samples: []

  - name: a worker that hangs or ends three times is an alert, and one restart is none
    interval: 1m
    input_series:
      - {series: 'epochgate_worker_up{instance="a", worker="0"}', values: '1x4 0x9'}
      - {series: 'epochgate_worker_restarts_total{instance="a", worker="1"}', values: '0x2 1 2 3x9'}
      - {series: 'epochgate_worker_up{instance="a", worker="2"}', values: '1x4 0 1x8'}
      - {series: 'epochgate_worker_restarts_total{instance="a", worker="2"}', values: '0x4 1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateWorkerDown", instance="a", worker="0"}'}
          - {value: 1, labels: '{alertname="EpochgateWorkerDown", instance="a", worker="1"}'}

  - name: a target is down if its job or its earlier metrics are those of Epochgate
    interval: 1m
    input_series:
      - {series: 'up{instance="a", job="epochgate-sidecar"}', values: '1x4 0x20'}
      - {series: 'up{instance="b", job="pods"}', values: '1x4 0x20'}
      - {series: 'epochgate_port_invalid_requests_total{instance="b", job="pods"}', values: '0x4 stale'}
      - {series: 'up{instance="c", job="pods"}', values: '1x4 0x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateTargetDown", instance="a", job="epochgate-sidecar"}'}
          - {value: 1, labels: '{alertname="EpochgateTargetDown", instance="b", job="pods"}'}

  - name: one of three peers leaves no spare peer
    interval: 1m
    input_series:
      - {series: 'epochgate_peer_up{instance="a", peer="p1"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="a", peer="p2"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="a", peer="p3"}', values: '1x4 0x15'}
      - {series: 'epochgate_quorum_required{instance="a"}', values: '2x20'}
      - {series: 'epochgate_peer_up{instance="b", peer="p1"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="b", peer="p2"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="b", peer="p3"}', values: '1x4 0x15'}
      - {series: 'epochgate_quorum_required{instance="b"}', values: '2x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 14m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgatePeerDown", instance="a", peer="p3"}'}
          - {value: 1, labels: '{alertname="EpochgatePeerDown", instance="b", peer="p3"}'}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgatePeerDown", instance="a", peer="p3"}'}
          - {value: 1, labels: '{alertname="EpochgatePeerDown", instance="b", peer="p3"}'}
          - {value: 1, labels: '{alertname="EpochgateQuorumAtRisk"}'}

  - name: one of five peers leaves a spare peer, and a single peer never had one
    interval: 1m
    input_series:
      - {series: 'epochgate_peer_up{instance="a", peer="p1"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="a", peer="p2"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="a", peer="p3"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="a", peer="p4"}', values: '1x20'}
      - {series: 'epochgate_peer_up{instance="a", peer="p5"}', values: '0x20'}
      - {series: 'epochgate_quorum_required{instance="a"}', values: '3x20'}
      - {series: 'epochgate_peer_up{instance="b", peer="p1"}', values: '1x20'}
      - {series: 'epochgate_quorum_required{instance="b"}', values: '1x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgatePeerDown", instance="a", peer="p5"}'}

  - name: an invalid signature is one alert for the peer, and a timeout is none
    interval: 1m
    input_series:
      - {series: 'epochgate_peer_reads_total{instance="a", peer="p1", result="EG601"}', values: '_x5 1+240x9'}
      - {series: 'epochgate_peer_reads_total{instance="b", peer="p1", result="EG601"}', values: '_x5 1+240x9'}
      - {series: 'epochgate_peer_reads_total{instance="a", peer="p2", result="timeout"}', values: '0+240x14'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateSignatureInvalid", peer="p1", result="EG601"}'}

  - name: an authority without beats is an alert, unless it waits for another one with its key
    interval: 1m
    input_series:
      - {series: 'epochgate_authority_beats_committed_total{instance="a"}', values: '0+120x4 480x9'}
      - {series: 'epochgate_authority_beats_committed_total{instance="b"}', values: '0x14'}
      - {series: 'epochgate_authority_condition{instance="b", condition="standby"}', values: '1x14'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateAuthoritySilent", instance="a"}'}
          - {value: 1, labels: '{alertname="EpochgateAuthorityCondition", condition="standby", instance="b"}'}

  - name: first one authority is missing, then both
    interval: 1m
    input_series:
      - {series: 'epochgate_authority_up{instance="a", authority="k1"}', values: '1x4 0x9'}
      - {series: 'epochgate_authority_up{instance="a", authority="k2"}', values: '1x9 0x4'}
      - {series: 'epochgate_authorities_required{instance="a"}', values: '1x14'}
      - {series: 'epochgate_authority_up{instance="b", authority="k1"}', values: '1x4 0x9'}
      - {series: 'epochgate_authority_up{instance="b", authority="k2"}', values: '1x9 0x4'}
      - {series: 'epochgate_authorities_required{instance="b"}', values: '1x14'}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateAuthorityMissing", authority="k1"}'}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateAuthorityMissing", authority="k1"}'}
          - {value: 1, labels: '{alertname="EpochgateNoAuthority"}'}

  - name: a problem of an authority is an alert, and news is none
    interval: 1m
    input_series:
      - {series: 'epochgate_authority_condition{instance="a", condition="governance-lost"}', values: '1x9'}
      - {series: 'epochgate_authority_condition{instance="a", condition="epoch-adopted"}', values: '1x9'}
      - {series: 'epochgate_authority_condition{instance="a", condition="halts-changed"}', values: '1x9'}
      - {series: 'epochgate_authority_condition{instance="a", condition="halted"}', values: '1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateAuthorityCondition", condition="governance-lost", instance="a"}'}

  - name: a forked governance log is an alert at once, and a restored one is none
    interval: 1m
    input_series:
      - {series: 'epochgate_authority_condition{instance="a", condition="governance-forked"}', values: '1x9'}
      - {series: 'epochgate_authority_condition{instance="b", condition="governance-restored"}', values: '1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 0m
        exp_samples: &forked
          - {value: 1, labels: '{alertname="EpochgateGovernanceLogForked", condition="governance-forked", instance="a"}'}
      - expr: *firing
        eval_time: 9m
        exp_samples: *forked

  - name: a limit of which half is used is one alert for all authorities
    interval: 1m
    input_series:
      - {series: 'epochgate_authority_limit_used_ratio{instance="a", limit="orders"}', values: '0.5x20'}
      - {series: 'epochgate_authority_limit_used_ratio{instance="b", limit="orders"}', values: '0.6x20'}
      - {series: 'epochgate_authority_limit_used_ratio{instance="a", limit="peer-memory"}', values: '0.49x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateLimitHalfUsed", limit="orders"}'}

  - name: sidecars that stay behind are one alert, and a rollout is none
    interval: 1m
    input_series:
      - {series: 'epochgate_authority_fleet_diverged{instance="a"}', values: '0 9 0x2 1x9'}
      - {series: 'epochgate_authority_fleet_diverged{instance="b"}', values: '0 9 0x2 1x9'}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateFleetDiverged"}'}

  - name: a budget that will close the gate within 30 days is an alert, but a short peak is not
    interval: 1m
    input_series:
      - {series: 'epochgate_audit_budget_left_seconds{instance="a"}', values: '750000x40'}
      - {series: 'epochgate_audit_prunes_at_budget{instance="a"}', values: '0x40'}
      - {series: 'epochgate_audit_budget_left_seconds{instance="prunes"}', values: '750000x40'}
      - {series: 'epochgate_audit_prunes_at_budget{instance="prunes"}', values: '1x40'}
      - {series: 'epochgate_audit_budget_left_seconds{instance="peak"}', values: '750000x15 9000000x25'}
      - {series: 'epochgate_audit_prunes_at_budget{instance="peak"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 29m
        exp_samples: []
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateAuditBudgetRunningOut", instance="a"}'}

  - name: the warning about audit space gives way to the alert about a full log
    interval: 1m
    input_series:
      - {series: 'epochgate_audit_low_space_logs{instance="a"}', values: '0 1x14'}
      - {series: 'epochgate_audit_full_logs{instance="a"}', values: '0x9 1x5'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateAuditDiskFilling", instance="a"}'}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateAuditDiskFull", instance="a"}'}

  - name: checkpoints that stop are an alert
    interval: 1m
    input_series:
      - {series: 'epochgate_audit_last_checkpoint_timestamp_seconds{instance="a"}', values: '0+60x4 240x9'}
      - {series: 'epochgate_audit_last_checkpoint_timestamp_seconds{instance="b"}', values: '0+60x14'}
    promql_expr_test:
      - expr: *firing
        eval_time: 8m
        exp_samples: []
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateCheckpointStalled", instance="a"}'}

  - name: a sink that falls behind is an alert, and so is a single lost record
    interval: 1m
    input_series:
      - {series: 'epochgate_sink_lag_seconds{instance="a", sink="s"}', values: '0+50x14'}
      - {series: 'epochgate_sink_lag_seconds{instance="a", sink="t"}', values: '59x14'}
      - {series: 'epochgate_sink_dropped_records_total{instance="a", sink="t"}', values: '0x9 1x4'}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: []
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateSinkBehind", instance="a", sink="s"}'}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateSinkBehind", instance="a", sink="s"}'}
          - {value: 1, labels: '{alertname="EpochgateSinkDropsRecords", instance="a", sink="t"}'}

  - name: an epoch first expires soon, then within a day, and then has expired
    interval: 1m
    input_series:
      - {series: 'epochgate_expiry_timestamp_seconds{instance="a", kind="epoch"}', values: '87000x19 1500x9'}
      - {series: 'epochgate_expiry_warning_timestamp_seconds{instance="a", kind="epoch"}', values: '300x29'}
      - {series: 'epochgate_expiry_required{instance="a", kind="epoch"}', values: '1x29'}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateExpiresSoon", kind="epoch"}'}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateExpiresSoon", kind="epoch"}'}
          - {value: 1, labels: '{alertname="EpochgateExpiresWithinADay", kind="epoch"}'}
      - expr: *firing
        eval_time: 26m
        exp_samples:
          - {value: 1, labels: '{alertname="EpochgateExpired", kind="epoch"}'}
