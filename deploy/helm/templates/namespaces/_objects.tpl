{{- /* The NetworkPolicies of a gated namespace, as a YAML list of objects without a namespace. */}}
{{- define "epochgate.gatedNetworkPolicies" -}}
{{- $values := .Values.networkPolicy }}
{{- if $values.enabled }}
{{- $label := "epochgate.io/service" }}
{{- $status := dict "ports" (list (dict "port" 17011 "protocol" "TCP")) }}
{{- with $values.monitoring }}{{ $_ := set $status "from" . }}{{ end }}
{{- $clients := dict }}
{{- with $values.clients }}{{ $_ := set $clients "from" . }}{{ end }}
{{- $specs := dict }}
{{- $own := list }}
{{- range $name, $service := .Values.services }}
  {{- if or $service.port $service.multiNode }}
    {{- $own = append $own $name }}
    {{- $ports := $values.ports }}
    {{- if $service.port }}
      {{- $ports = list }}
      {{- range concat (list $service.port) ($service.otherPorts | default list) $values.meshPorts }}
        {{- $ports = append $ports (dict "port" (int .) "protocol" "TCP") }}
      {{- end }}
    {{- end }}
    {{- $selector := dict "matchLabels" (dict $label $name) }}
    {{- $rules := list (merge (dict "ports" $ports) $clients) $status }}
    {{- if $service.multiNode }}
      {{- $rules = append $rules (dict "from" (list (dict "podSelector" $selector))) }}
    {{- end }}
    {{- /* The name of a service may contain characters that the name of an object may not. */}}
    {{- $suffix := regexMatch "[._]" $name | ternary (printf "%s-%s" (regexReplaceAll "[._]" $name "-") (sha256sum $name | trunc 8)) $name }}
    {{- $_ := set $specs (printf "epochgate-service-%s" $suffix) (dict "podSelector" $selector "ingress" $rules) }}
  {{- end }}
{{- end }}
{{- $others := list (dict "key" $label "operator" "Exists") }}
{{- with $own }}{{ $others = append $others (dict "key" $label "operator" "NotIn" "values" .) }}{{ end }}
{{- $_ := set $specs "epochgate-gated" (dict "podSelector" (dict "matchExpressions" $others) "ingress" (list (merge (dict "ports" $values.ports) $clients) $status)) }}
{{- range $name, $spec := $specs }}
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata:
    name: {{ $name }}
    labels: {{- include "epochgate.labels" "epochgate" | nindent 6 }}
  spec: {{ set $spec "policyTypes" (list "Ingress") | toJson }}
{{- end }}
{{- else -}}
[]
{{- end }}
{{- end }}

{{- /* The Secret of a gated namespace, without data and namespace. */}}
{{- define "epochgate.credentialsSecret" -}}
apiVersion: v1
kind: Secret
metadata:
  name: epochgate-credentials
  labels: {{- include "epochgate.labels" "epochgate" | nindent 4 }}
{{- end }}

{{- /*
What exists in the cluster, as JSON. `helm template` and Argo CD cannot look, and get online: false.
  missingSecrets     the Secrets of the release's namespace that the user has not created yet
  missingNamespaces  the entries of `namespaces` that do not exist
  credentials        the data of epochgate-credentials; absent until all of it is there
*/}}
{{- define "epochgate.cluster" -}}
{{- $online := not (empty (lookup "v1" "Namespace" "" "kube-system")) }}
{{- $forGates := list }}
{{- $needed := list }}
{{- range until (int .Values.authorities.count) }}
  {{- $needed = append $needed (printf "epochgate-authority-%d" (add1 .)) }}
{{- end }}
{{- if include "epochgate.peersNeedSecret" . }}
  {{- $needed = append $needed "epochgate-redis-writer" }}
  {{- $peers := .Values.peers }}
  {{- $shared := lookup "v1" "Secret" .Release.Namespace "epochgate-redis-reader" }}
  {{- /* Without certificates and without a shared account, gates need nothing from this Secret. */}}
  {{- if or $shared.data $peers.tls.ca $peers.tls.clientCertificate (and (not $shared) (ne $peers.readerUser "reader")) }}
    {{- $forGates = append $forGates "epochgate-redis-reader" }}
  {{- end }}
  {{- /* For the peers of the chart, `epochgate cluster credentials` creates the master secret. */}}
  {{- if and $peers.urls $peers.password (eq $peers.readerUser "reader") (not (dig "data" "reader" "" $shared)) }}
    {{- $needed = append $needed "epochgate-redis-master" }}
  {{- end }}
{{- end }}
{{- if .Values.logStore.enabled }}
  {{- /* Only an installation that has a shared token keeps one. Gates never get the master secret. */}}
  {{- $hasShared := (lookup "v1" "Secret" .Release.Namespace "epochgate-log-store").data }}
  {{- $forGates = append $forGates (empty $hasShared | ternary "epochgate-log-store-master" "epochgate-log-store") }}
{{- end }}
{{- $missing := list }}
{{- $credentials := dict }}
{{- $complete := $online }}
{{- range $name := concat $needed $forGates }}
  {{- $data := (lookup "v1" "Secret" $.Release.Namespace $name).data }}
  {{- if not $data }}
    {{- $missing = append $missing $name }}
    {{- if has $name $forGates }}{{ $complete = false }}{{ end }}
  {{- else if eq $name "epochgate-redis-reader" }}
    {{- range $key := list "writer" "master" "viewer" "operator" }}
      {{- if hasKey $data $key }}
        {{- fail (printf "the Secret %s has the key %s, but every gated namespace gets a copy of it. Remove this key" $name $key) }}
      {{- end }}
    {{- end }}
    {{- $credentials = merge $credentials $data }}
  {{- else if eq $name "epochgate-log-store-master" }}
    {{- $_ := required (printf "the Secret %s in the namespace %s has no key master. Store the secret under this key" $name $.Release.Namespace) $data.master }}
  {{- else if eq $name "epochgate-log-store" }}
    {{- $_ := set $credentials "log-store" (required (printf "the Secret %s in the namespace %s has no key token. Store the token under this key" $name $.Release.Namespace) $data.token) }}
  {{- end }}
{{- end }}
{{- $absent := list }}
{{- range .Values.namespaces }}
  {{- if eq . $.Release.Namespace }}
    {{- fail (printf "namespaces: %s is the namespace of the release. Run the models in another one, because whoever creates pods here can read the keys of the authorities" .) }}
  {{- end }}
  {{- if and $online (ne (dig "status" "phase" "" (lookup "v1" "Namespace" "" .)) "Active") }}
    {{- $absent = append $absent . }}
  {{- end }}
{{- end }}
{{- $found := dict "online" $online "missingSecrets" $missing "missingNamespaces" $absent }}
{{- if $complete }}{{ $_ := set $found "credentials" $credentials }}{{ end }}
{{- toJson $found }}
{{- end }}
