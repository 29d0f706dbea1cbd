{{- /* With a trust document that is not the next of this fleet, no new pod would get a lease. */}}
{{- with (lookup "v1" "ConfigMap" .Release.Namespace "epochgate-trust").data }}
  {{- $old := get (get . "trust.json" | fromJson) "payload" | toString | b64dec | fromJson }}
  {{- $new := include "epochgate.trustBody" $ | fromJson }}
  {{- $advice := "Use the trust.json of this fleet. To begin a new fleet, run `helm uninstall` and delete its volumes and Secrets first" }}
  {{- if not $old.domain }}
  {{- else if ne $old.domain $new.domain }}
    {{- fail (printf "trust: belongs to the domain %s, but the cluster runs %s. %s" $new.domain $old.domain $advice) }}
  {{- else if lt (int $new.version) (int $old.version) }}
    {{- fail (printf "trust: is version %d, but the cluster has version %d, which may have revoked keys. Use the newest trust.json" (int $new.version) (int $old.version)) }}
  {{- else if and (eq (int $new.version) (int $old.version)) (ne (toJson $new) (toJson $old)) }}
    {{- fail (printf "trust: the cluster has another trust document with the version %d; did `epochgate trust init` run twice? %s" (int $old.version) $advice) }}
  {{- end }}
{{- end -}}
# Running authorities get new versions from the peers, so they do not restart when this file changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-trust
  namespace: {{ .Release.Namespace }}
  labels: {{- include "epochgate.labels" "epochgate" | nindent 4 }}
data:
  trust.json: {{ include "epochgate.trust" . | toJson }}
