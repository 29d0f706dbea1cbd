{{- if .Values.logStore.enabled }}
{{- $values := .Values.logStore }}
{{- $name := "epochgate-log-store" }}
{{- $spec := dict
  "state" (dict "dir" "/var/lib/epochgate/store")
  "listen" (dict "public" "0.0.0.0:17015")
  "masterFile" "/etc/epochgate/log-store-master/master"
  "tokenFile" "/etc/epochgate/log-store/token"
  "retention" $values.retention
  "minRetention" $values.minRetention
}}
{{- $config := dict "apiVersion" "epochgate.io/v1alpha1" "kind" "LogStoreConfig" "metadata" (dict "name" "epochgate") "spec" (mergeOverwrite $spec (deepCopy $values.config)) | toYaml -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "epochgate.labels" $name | nindent 4 }}
data:
  log-store.yaml: | {{- $config | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "epochgate.labels" $name | nindent 4 }}
spec:
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: records, port: 17015, targetPort: records}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "epochgate.labels" $name | nindent 4 }}
spec:
  serviceName: {{ $name }}
  # The process locks its folder. While it restarts, the gates keep their records.
  replicas: 1
  # With the default, an upgrade would never replace a pod that cannot start.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata:
      labels: {{- include "epochgate.labels" $name | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum $config }}
    spec:
      {{- include "epochgate.podSettings" (dict "root" . "name" $name "user" 17117 "values" $values) | nindent 6 }}
      containers:
        - name: log-store
          image: {{ include "epochgate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [log-store, --config, /etc/epochgate/config/log-store.yaml]
          ports:
            - {name: records, containerPort: 17015}
          startupProbe:
            httpGet: {path: /livez, port: records}
            periodSeconds: 1
            failureThreshold: 600
          readinessProbe:
            httpGet: {path: /readyz, port: records}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: records}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext: {{- include "epochgate.securityContext" 17117 | nindent 12 }}
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: master, mountPath: /etc/epochgate/log-store-master, readOnly: true}
            - {name: token, mountPath: /etc/epochgate/log-store, readOnly: true}
            - {name: data, mountPath: /var/lib/epochgate}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        # The store needs one of these. It accepts the shared token only while its Secret exists.
        - name: master
          secret: {secretName: {{ $name }}-master, defaultMode: 0440, optional: true}
        - name: token
          secret: {secretName: {{ $name }}, defaultMode: 0440, optional: true}
  {{- include "epochgate.dataVolume" $values.storage | nindent 2 }}
{{- end }}
