# Injection by a webhook. Do not apply this file itself: render.sh fills it in.
# Generated from deploy/helm by `python -m tests.campaigns.kubernetes.chart.plain`.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: epochgate-injector
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-injector
    app.kubernetes.io/part-of: epochgate
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: epochgate-injector}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 17011, protocol: TCP}]
    - ports: [{port: 17443, protocol: TCP}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: epochgate-injector
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-injector
    app.kubernetes.io/part-of: epochgate
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-injector}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-injector
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-injector
    app.kubernetes.io/part-of: epochgate
data:
  injector.yaml: |
    apiVersion: epochgate.io/v1alpha1
    kind: InjectorConfig
    spec:
      template: pod.yaml
      tls: {certFile: ../tls/tls.crt, keyFile: ../tls/tls.key}
---
apiVersion: v1
kind: Service
metadata:
  name: epochgate-injector
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-injector
    app.kubernetes.io/part-of: epochgate
spec:
  selector: {app.kubernetes.io/name: epochgate-injector}
  ports:
    - {name: https, port: 443, targetPort: https}
    - {name: status, port: 17011, targetPort: status}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: epochgate-injector
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-injector
    app.kubernetes.io/part-of: epochgate
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 100%}
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-injector}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: epochgate-injector
        app.kubernetes.io/part-of: epochgate
      annotations:
        # A process reads the template once, so that it never applies one of a newer release.
        epochgate.io/template-sha256: __CHECKSUM__
    spec:
      # The webhook learns all that it needs from the request, and never calls the API server.
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {fsGroup: 17117, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-injector}}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-injector}}
      containers:
        - name: injector
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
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
          resources:
            limits:
              memory: 192Mi
            requests:
              cpu: 20m
              memory: 64Mi
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: tls, mountPath: /etc/epochgate/tls, readOnly: true}
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: epochgate-injector}
              - configMap: {name: epochgate-pod-template}
        - name: tls
          secret: {secretName: "epochgate-injector-tls", defaultMode: 288} # 0440
---
# Webhooks run in the order of the names of their configurations, so this one runs before those of
# Istio and Linkerd, which read the annotations that it sets.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: epochgate-injector
  labels:
    app.kubernetes.io/name: epochgate-injector
    app.kubernetes.io/part-of: epochgate
# A request does not contain the labels of the namespace, so each choice of the mode has an entry.
webhooks:
  - name: redirect.injection.epochgate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    timeoutSeconds: 10
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods], scope: Namespaced}
    namespaceSelector:
      matchExpressions:
        - {key: epochgate.io/gate, operator: In, values: [required]}
        - {key: kubernetes.io/metadata.name, operator: NotIn, values: ["epochgate-system"]}
        - {key: pod-security.kubernetes.io/enforce, operator: NotIn, values: [baseline, restricted]}
        - {key: epochgate.io/mode, operator: NotIn, values: [port]}
    clientConfig:
      service: {name: epochgate-injector, namespace: epochgate-system, port: 443, path: /inject/redirect}
      caBundle: __CERTIFICATE__
  - name: port-by-label.injection.epochgate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    timeoutSeconds: 10
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods], scope: Namespaced}
    namespaceSelector:
      matchExpressions:
        - {key: epochgate.io/gate, operator: In, values: [required]}
        - {key: kubernetes.io/metadata.name, operator: NotIn, values: ["epochgate-system"]}
        - {key: pod-security.kubernetes.io/enforce, operator: NotIn, values: [baseline, restricted]}
        - {key: epochgate.io/mode, operator: In, values: [port]}
    clientConfig:
      service: {name: epochgate-injector, namespace: epochgate-system, port: 443, path: /inject/port}
      caBundle: __CERTIFICATE__
  - name: port-by-standard.injection.epochgate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    timeoutSeconds: 10
    rules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods], scope: Namespaced}
    namespaceSelector:
      matchExpressions:
        - {key: epochgate.io/gate, operator: In, values: [required]}
        - {key: kubernetes.io/metadata.name, operator: NotIn, values: ["epochgate-system"]}
        - {key: pod-security.kubernetes.io/enforce, operator: In, values: [baseline, restricted]}
    clientConfig:
      service: {name: epochgate-injector, namespace: epochgate-system, port: 443, path: /inject/port}
      caBundle: __CERTIFICATE__
