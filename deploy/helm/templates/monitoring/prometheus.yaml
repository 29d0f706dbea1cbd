{{- $values := .Values.monitoring }}
{{- $has := .Capabilities.APIVersions.Has "monitoring.coreos.com/v1/PodMonitor" }}
{{- if eq (toString $values.prometheus) "auto" | ternary $has (eq (toString $values.prometheus) "true") }}
{{- $labels := merge (deepCopy $values.labels) (include "epochgate.labels" "epochgate" | fromYaml) }}
{{- /*
Alerts about the whole fleet add up all series that differ only in `instance` and `pod`, so no other
label may differ between two authorities. EpochgateTargetDown looks for "epochgate" in `job`.
*/}}
{{- $instance := "{action: replace, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /, targetLabel: instance}" -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: epochgate
  namespace: {{ .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {app.kubernetes.io/part-of: epochgate}
  endpoints:
    {{- range list "status" "records" }}
    - port: {{ . }}
      interval: {{ $values.interval }}
      relabelings:
        - {{ $instance }}
        - {action: labeldrop, regex: service|endpoint|container}
    {{- end }}
---
# The gates, in all namespaces. No Service leads to their status ports.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: epochgate-sidecar
  namespace: {{ .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  namespaceSelector: {any: true}
  selector:
    matchExpressions:
      - {key: epochgate.io/service, operator: Exists}
  podMetricsEndpoints:
    - port: gate-status
      interval: {{ $values.interval }}
      relabelings:
        - {action: replace, replacement: epochgate-sidecar, targetLabel: job}
        - {{ $instance }}
        - {action: labeldrop, regex: endpoint|container}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: epochgate
  namespace: {{ .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "generated/prometheus/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
