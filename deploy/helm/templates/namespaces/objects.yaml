{{- $cluster := include "epochgate.cluster" . | fromJson }}
{{- $secret := include "epochgate.credentialsSecret" . | fromYaml }}
{{- $policies := include "epochgate.gatedNetworkPolicies" . | fromYamlArray }}
{{- /* With these, Helm takes an object over if its namespace is added to `namespaces` later. */}}
{{- $owner := dict
  "labels" (dict "app.kubernetes.io/managed-by" "Helm")
  "annotations" (dict "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace)
}}
{{- $items := list }}
{{- range prepend $policies $secret }}
  {{- $items = append $items (merge (deepCopy .) (dict "metadata" $owner)) }}
{{- end -}}
# What `epochgate cluster credentials` creates in a namespace. It fills in the data of the Secret.
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-namespace
  namespace: {{ .Release.Namespace }}
  labels: {{- include "epochgate.labels" "epochgate" | nindent 4 }}
data:
  objects.json: {{ dict "apiVersion" "v1" "kind" "List" "items" $items | toJson | quote }}
  {{- if .Values.peers.password }}
  # The peers on which each service needs an account.
  peers.json: {{ dict
    "domain" (include "epochgate.domain" .)
    "isTrial" (empty .Values.peers.urls)
    "peers" (include "epochgate.peers" (dict "root" . "user" "" "folder" "." "file" "reader") | fromJsonArray)
    | toJson | quote }}
  {{- end }}
{{- /*
All gates hash the names of callers with one key. Without a view of the cluster, the chart makes none,
because each rendering would replace it. A gate without this key uses one of its own.
*/}}
{{- if $cluster.online }}
{{- $found := lookup "v1" "Secret" .Release.Namespace "epochgate-digest-key" }}
{{- $key := dig "data" "digest-key" "" $found }}
{{- if or (not $found) (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $found) .Release.Name) }}
{{- $key = $key | default (randBytes 32 | sha256sum | b64enc) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: epochgate-digest-key
  namespace: {{ .Release.Namespace }}
  labels: {{- include "epochgate.labels" "epochgate" | nindent 4 }}
  # The key is needed for as long as the records are, also after a rollback or an uninstallation.
  annotations: {helm.sh/resource-policy: keep}
data:
  digest-key: {{ $key | quote }}
{{- end }}
{{- if and $key (hasKey $cluster "credentials") }}{{ $_ := set $cluster.credentials "digest-key" $key }}{{ end }}
{{- end }}
{{- range $namespace := .Values.namespaces }}
{{- if not (has $namespace $cluster.missingNamespaces) }}
{{- $objects := $policies }}
{{- /* NetworkPolicies add up, so ours would let in the clients that existing ones keep out. */}}
{{- if and $policies (not $.Values.networkPolicy.clients) (not (lookup "networking.k8s.io/v1" "NetworkPolicy" $namespace "epochgate-gated")) }}
  {{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" $namespace "").items }}
    {{- if has "Ingress" .spec.policyTypes }}
      {{- fail (printf "namespaces: %s already has the NetworkPolicy %s, and that of the chart would open gated pods to everybody. Name the clients in networkPolicy.clients, or set networkPolicy.enabled=false" $namespace .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $copy := lookup "v1" "Secret" $namespace "epochgate-credentials" }}
{{- if and $copy (ne (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $copy) $.Release.Name) }}
  {{- /* The user or a secret manager maintains this Secret. */}}
{{- else if hasKey $cluster "credentials" }}
  {{- $data := $cluster.credentials }}
  {{- /* Only `epochgate cluster drop-shared` takes the shared password away from running gates. */}}
  {{- if $.Values.peers.password }}{{ $data = merge (deepCopy $data) (pick ($copy.data | default dict) "reader") }}{{ end }}
  {{- $objects = append $objects (set (deepCopy $secret) "data" $data) }}
{{- else if $copy }}
  {{- /* While a source is missing, the copy stays as it is, so that new pods can still start. */}}
  {{- $objects = append $objects (set (deepCopy $secret) "data" ($copy.data | default dict)) }}
{{- end }}
{{- range $objects }}
---
{{ merge (deepCopy .) (dict "metadata" (dict "namespace" $namespace)) | toYaml }}
{{- end }}
{{- end }}
{{- end }}
