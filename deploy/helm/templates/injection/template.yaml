# The webhook and `epochgate inject` read what a pod gets from here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-pod-template
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "epochgate.labels" "epochgate-injector" | nindent 4 }}
data:
  pod.yaml: |
    {{- include "epochgate.pod" . | nindent 4 }}
