{{- if .Values.networkPolicy.enabled }}
{{- /* The second entry is for pods from `epochgate inject`, whose namespace needs no label. */}}
{{- $gates := list
  (dict "namespaceSelector" (dict "matchLabels" (dict "epochgate.io/gate" "required")))
  (dict "namespaceSelector" dict "podSelector" (dict "matchExpressions" (list (dict "key" "epochgate.io/service" "operator" "Exists"))))
}}
{{- $gates = concat $gates .Values.networkPolicy.otherGates }}
{{- $authorities := dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" "epochgate-authority")) }}
{{- $monitoring := .Values.networkPolicy.monitoring }}
{{- /* Name of the pods -> port -> who may connect. An empty list means everybody. */}}
{{- $parts := dict "epochgate-authority" (dict "17012" $monitoring "17013" list) }}
{{- if not .Values.peers.urls }}
  {{- $_ := set $parts "epochgate-peer" (dict "6379" (append $gates $authorities)) }}
{{- end }}
{{- if .Values.logStore.enabled }}
  {{- /* Its metrics are on the same port, so the list can be closed only if Prometheus is known. */}}
  {{- $_ := set $parts "epochgate-log-store" (dict "17015" (empty $monitoring | ternary (list (dict "namespaceSelector" dict)) (concat $gates $monitoring))) }}
{{- end }}
{{- /* The API server is no pod, and its address differs from cluster to cluster. */}}
{{- if eq (include "epochgate.injectionMode" .) "webhook" }}
  {{- $_ := set $parts "epochgate-injector" (dict "17443" list "17011" $monitoring) }}
{{- end }}
{{- range $name, $ports := $parts }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "epochgate.labels" $name | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  policyTypes: [Ingress]
  ingress:
    {{- range $port, $from := $ports }}
    - ports: [{port: {{ $port }}, protocol: TCP}]
      {{- with $from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
