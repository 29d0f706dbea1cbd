{{- if eq (include "epochgate.injectionMode" .) "webhook" }}
{{- $values := .Values.injection.webhook }}
{{- $name := "epochgate-injector" }}
{{- $labels := include "epochgate.labels" $name }}
{{- $secret := $values.existingSecret | default "epochgate-injector-tls" }}
{{- $ca := $values.caBundle | b64enc }}
{{- if and $values.existingSecret (eq (empty $values.caBundle) (empty $values.certManagerCertificate)) }}
  {{- fail "injection.webhook.existingSecret: the API server must know the CA of this certificate. Set either injection.webhook.caBundle or injection.webhook.certManagerCertificate" }}
{{- else if and (not $values.existingSecret) (or $values.caBundle $values.certManagerCertificate) }}
  {{- fail "injection.webhook.existingSecret: is missing. Name the Secret that belongs to caBundle or certManagerCertificate" }}
{{- end }}
{{- $certificate := "" }}
{{- if not $values.existingSecret }}
{{- /* An upgrade keeps the certificate. With a new one, the API server would distrust the running pods. */}}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $secret).data | default dict }}
{{- if not (and (get $data "ca.crt") (get $data "tls.crt") (get $data "tls.key")) }}
  {{- $host := printf "%s.%s.svc" $name .Release.Namespace }}
  {{- $issuer := genCA "epochgate-injector-ca" 3650 }}
  {{- $issued := genSignedCert $name nil (list $host) 3650 $issuer }}
  {{- $data = dict "ca.crt" (b64enc $issuer.Cert) "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) }}
{{- end }}
{{- $ca = get $data "ca.crt" }}
{{- $certificate = get $data "tls.crt" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
data:
  injector.yaml: |
    apiVersion: epochgate.io/v1alpha1
    kind: InjectorConfig
    spec:
      template: pod.yaml
      tls: {certFile: ../tls/tls.crt, keyFile: ../tls/tls.key}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ $values.replicas }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 100%}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations:
        # A process reads the template once, so that it never applies one of a newer release.
        epochgate.io/template-sha256: {{ print (include "epochgate.pod" .) $certificate | sha256sum }}
    spec:
      # The webhook learns all that it needs from the request, and never calls the API server.
      {{- $settings := merge (dict "spread" "preferred") $values }}
      {{- include "epochgate.podSettings" (dict "root" . "name" $name "user" 17117 "values" $settings) | nindent 6 }}
      containers:
        - name: injector
          image: {{ include "epochgate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [injector, --config, /etc/epochgate/config/injector.yaml]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: EPOCHGATE_LISTEN__WEBHOOK, value: "[$(POD_IP)]:17443"}
            - {name: EPOCHGATE_LISTEN__STATUS, value: "[$(POD_IP)]:17011"}
          ports:
            - {name: https, containerPort: 17443}
            - {name: status, containerPort: 17011}
          startupProbe: {httpGet: {path: /readyz, port: status}, periodSeconds: 1, failureThreshold: 120}
          readinessProbe: {httpGet: {path: /readyz, port: status}, periodSeconds: 2, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /livez, port: status}, timeoutSeconds: 5, failureThreshold: 6}
          resources: {{- toYaml $values.resources | nindent 12 }}
          securityContext: {{- include "epochgate.securityContext" 17117 | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: tls, mountPath: /etc/epochgate/tls, readOnly: true}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: {{ $name }}}
              - configMap: {name: epochgate-pod-template}
        - name: tls
          secret: {secretName: {{ $secret | quote }}, defaultMode: 288} # 0440
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: https, port: 443, targetPort: https}
    - {name: status, port: 17011, targetPort: status}
{{- include "epochgate.disruptionBudget" (dict "root" . "name" $name "count" $values.replicas "needed" 1) }}
---
# Webhooks run in the order of the names of their configurations, so this one runs before those of
# Istio and Linkerd, which read the annotations that it sets.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  {{- with $values.certManagerCertificate }}
  annotations:
    cert-manager.io/inject-ca-from: {{ $.Release.Namespace }}/{{ . }}
  {{- end }}
# A request does not contain the labels of the namespace, so each choice of the mode has an entry.
webhooks:
  {{- range list
    (dict "name" "redirect" "mode" "redirect" "standard" "NotIn" "label" "NotIn")
    (dict "name" "port-by-label" "mode" "port" "standard" "NotIn" "label" "In")
    (dict "name" "port-by-standard" "mode" "port" "standard" "In")
  }}
  - name: {{ .name }}.injection.epochgate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    timeoutSeconds: {{ $values.timeoutSeconds }}
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods], scope: Namespaced}
    namespaceSelector:
      {{- include "epochgate.gatedNamespaces" $ | nindent 6 }}
        - {key: pod-security.kubernetes.io/enforce, operator: {{ .standard }}, values: [baseline, restricted]}
        {{- with .label }}
        - {key: epochgate.io/mode, operator: {{ . }}, values: [port]}
        {{- end }}
    clientConfig:
      service: {name: {{ $name }}, namespace: {{ $.Release.Namespace }}, port: 443, path: /inject/{{ .mode }}}
      {{- with $ca }}
      caBundle: {{ . }}
      {{- end }}
  {{- end }}
{{- end }}
