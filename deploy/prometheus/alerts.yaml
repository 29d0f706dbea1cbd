# Alert rules for Prometheus. Name this file in `rule_files`, and scrape /metrics on the status
# ports of sidecars and authorities. See docs/monitoring.md.
#
# All processes of a fleet know the same epoch and keys, so the expiry rules give one alert for
# each job and not one for each pod.
groups:
  - name: epochgate-expiry
    rules:
      - alert: EpochgateExpiresSoon
        expr: |
          min without (instance, pod) (
            epochgate_expiry_timestamp_seconds - time() > 0
            and epochgate_expiry_warning_timestamp_seconds <= time()
          )
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} expires in {{ $value | humanizeDuration }}"
          description: &advice >-
            {{ if eq $labels.kind "epoch" }}Run `epochgate epoch renew`.
            {{- else if eq $labels.kind "trust" }}Run `epochgate trust renew`.
            {{- else }}Run `epochgate status` to see what to do.{{ end }}
      - alert: EpochgateExpiresWithinADay
        expr: |
          min without (instance, pod) (
            epochgate_expiry_timestamp_seconds - time() > 0 <= 86400
            and epochgate_expiry_warning_timestamp_seconds <= time()
            and epochgate_expiry_required == 1
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} expires in {{ $value | humanizeDuration }}"
          description: *advice
      - alert: EpochgateExpired
        expr: min without (instance, pod) (epochgate_expiry_timestamp_seconds) <= time()
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.name }} has expired"
          description: *advice
  - name: epochgate-gate
    rules:
      - alert: EpochgateGateClosed
        expr: |
          sum without (state) (epochgate_gate_state{state=~"running|draining"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} denies all requests"
          description: Run `epochgate status` to see the reason.
      - alert: EpochgatePeerDown
        expr: epochgate_peer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no valid reply from peer {{ $labels.peer }}"
          description: Run `epochgate check` before another peer fails.
      - alert: EpochgateAuthoritySilent
        expr: rate(epochgate_authority_beats_committed_total[3m]) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} publishes no beats"
          description: Read the log lines of this authority with the event `authority`.
