# Running processes notice a new version of this file, so no pod restarts when it changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-trust
  namespace: {{ .Release.Namespace }}
  labels: {{- include "epochgate.labels" "epochgate" | nindent 4 }}
data:
  trust.json: {{ include "epochgate.trust" . | toJson }}
