{{- with .Values.monitoring.dashboards }}
{{- if .enabled }}
{{- $labels := merge (deepCopy .labels) (include "epochgate.labels" "epochgate" | fromYaml) }}
{{- range $path, $_ := $.Files.Glob "generated/grafana/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-dashboard-{{ base $path | trimSuffix ".json" }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
data:
  epochgate-{{ base $path }}: {{ $.Files.Get $path | quote }}
{{- end }}
{{- end }}
{{- end }}
