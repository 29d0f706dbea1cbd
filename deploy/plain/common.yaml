# What every cluster gets. Do not apply this file itself: render.sh fills it in.
# Generated from deploy/helm by `python -m tests.kubernetes.chart.plain`.
---
apiVersion: v1
kind: Namespace
metadata:
  name: epochgate-system
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: epochgate-authority
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-authority
    app.kubernetes.io/part-of: epochgate
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: epochgate-authority}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 17012, protocol: TCP}]
    - ports: [{port: 17013, protocol: TCP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: epochgate-log-store
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-log-store
    app.kubernetes.io/part-of: epochgate
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: epochgate-log-store}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 17015, protocol: TCP}]
      from:
        - namespaceSelector: {}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: epochgate-peer
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 6379, protocol: TCP}]
      from:
        - namespaceSelector:
            matchLabels:
              epochgate.io/gate: required
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
            - key: epochgate.io/service
              operator: Exists
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: epochgate-authority
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: epochgate-authority
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-authority
    app.kubernetes.io/part-of: epochgate
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-authority}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: epochgate-peer
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  minAvailable: 2
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-authority
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-authority
    app.kubernetes.io/part-of: epochgate
data:
  authority.yaml: |
    apiVersion: epochgate.io/v1alpha1
    kind: AuthorityConfig
    metadata:
      name: epochgate
    spec:
      keys:
        beat: /run/epochgate/keys/beat.json
        log: /run/epochgate/keys/log.json
      listen:
        public: 0.0.0.0:17013
        status: 0.0.0.0:17012
      peers:
      - id: peer-1
        passwordFile: /etc/epochgate/redis/writer
        url: redis://epochgate-peer-1.epochgate-system.svc:6379
        username: writer
      - id: peer-2
        passwordFile: /etc/epochgate/redis/writer
        url: redis://epochgate-peer-2.epochgate-system.svc:6379
        username: writer
      - id: peer-3
        passwordFile: /etc/epochgate/redis/writer
        url: redis://epochgate-peer-3.epochgate-system.svc:6379
        username: writer
      state:
        dir: /var/lib/epochgate
      trust:
        file: /etc/epochgate/trust/trust.json
  # For commands such as `epochgate epoch issue`. The notes of the release save it beside trust.json.
  commands.yaml: |
    apiVersion: epochgate.io/v1alpha1
    kind: AuthorityConfig
    spec:
      keys:
        beat: keys/beat-1.key
      peers:
      - id: peer-1
        passwordFile: ./writer
        url: redis://epochgate-peer-1.epochgate-system.svc:6379
        username: writer
      - id: peer-2
        passwordFile: ./writer
        url: redis://epochgate-peer-2.epochgate-system.svc:6379
        username: writer
      - id: peer-3
        passwordFile: ./writer
        url: redis://epochgate-peer-3.epochgate-system.svc:6379
        username: writer
      state:
        dir: state
      trust:
        file: trust.json
  copy-keys.sh: |
    #!/bin/sh
    # Copy the keys of an authority out of their Secret: copy-keys.sh once|always FROM TO
    # The group can read a mounted Secret, but the authority refuses keys that others can read. With
    # `always`, the script also copies later changes, so that keys are rotated without a restart.
    set -eu
    umask 077

    copy() {
      for file in "$1"/*; do
        key=$(cat "$file")
        target=$2/${file##*/}
        if [ ! -f "$target" ] || [ "$key" != "$(cat "$target")" ]; then
          printf '%s\n' "$key" > "$2/.new"
          mv "$2/.new" "$target"
        fi
      done
      # A kubelet that restarts gives the group access to the files of a volume again.
      chmod 600 "$2"/*
    }

    trap 'exit 0' TERM
    copy "$2" "$3"
    while [ "$1" = always ]; do
      sleep 1
      copy "$2" "$3"
    done
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-log-store
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-log-store
    app.kubernetes.io/part-of: epochgate
data:
  log-store.yaml: |
    apiVersion: epochgate.io/v1alpha1
    kind: LogStoreConfig
    metadata:
      name: epochgate
    spec:
      listen:
        public: 0.0.0.0:17015
      retention: 720h
      state:
        dir: /var/lib/epochgate/store
      tokenFile: /etc/epochgate/log-store/token
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-peer
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
data:
  redis.conf: |
    # One peer: an independent Redis or Valkey server. Do not use replication, Sentinel or Cluster, because
    # the quorum needs servers that fail independently.

    # Refuse writes when the memory is full. If the server evicted keys, sidecars would miss them.
    maxmemory 256mb
    maxmemory-policy noeviction
    # Do not disconnect clients to save memory (the default).
    maxmemory-clients 0

    # A restarted peer can serve its data at once. This is optional: sidecars refuse old data, and an
    # authority writes missing data again.
    appendonly yes
    appendfsync everysec
    save ""

    protected-mode yes
    # render.sh creates this file from users.acl.
    aclfile /run/peer/users.acl

    # There are few connections, which stay open. Sidecars detect dead ones with their own timeout.
    tcp-keepalive 60
    timeout 0
    maxclients 10000
    # Disconnect subscribers that do not read.
    client-output-buffer-limit pubsub 1mb 256kb 10

    enable-debug-command no
    enable-module-command no

    # To use TLS, give the server a certificate and turn off the port without TLS. In the configuration of
    # sidecars and authorities, use rediss:// and caFile.
    # port 0
    # tls-port 6379
    # tls-cert-file /etc/peer/tls.crt
    # tls-key-file /etc/peer/tls.key
    # tls-ca-cert-file /etc/peer/ca.crt
    # tls-auth-clients no
  render.sh: |
    #!/bin/sh
    # Fill in users.acl: render.sh DOMAIN READER_PASSWORD_FILE WRITER_PASSWORD_FILE < users.acl > rendered
    # The result contains only digests of the passwords. Use long random passwords, so that nobody can guess
    # them from the digests: head -c 32 /dev/urandom | base64
    set -eu

    case "$1" in
      "" | *[!a-z0-9._-]*) echo "render.sh: not a domain: $1" >&2; exit 1 ;;
    esac

    export LC_ALL=C
    if command -v sha256sum > /dev/null; then sha256=sha256sum; else sha256="shasum -a 256"; fi

    digest() {
      # The password is the line in the file, without what editors add: a byte order mark, carriage
      # returns, blank lines, and the zero bytes between ASCII characters in UTF-16.
      password=$(tr -d '\r\000\376\377' < "$1" | sed -e "1s/^$(printf '\357\273\277')//" -e '/^[[:space:]]*$/d')
      [ -n "$password" ] || { echo "render.sh: empty or missing: $1" >&2; exit 1; }
      printf %s "$password" | $sha256 | cut -d ' ' -f 1
    }

    reader=$(digest "$2")
    writer=$(digest "$3")
    sed -e '/^#/d' -e "s/@DOMAIN@/$1/g" -e "s/@READER@/$reader/g" -e "s/@WRITER@/$writer/g"
  users.acl: |
    # Accounts of a peer. This is a template: `render.sh` inserts the domain and the digests of the two
    # passwords, and removes these comments, which the server could not parse.
    #
    # reader: for sidecars and read-only tools. It can write only reports and checkpoints of audit logs. Each
    #         of them is valid only with the signature of the instance that it names.
    # writer: for authorities and for commands that publish. It cannot expire, rename or configure anything,
    #         and can delete only reports and proofs of pods that have gone. Somebody with this password could
    #         overwrite a halt, but sidecars would notice, because each beat contains a digest of all halts.
    #         `epochgate check` reads the version, role and eviction policy of the server with INFO.
    #         `epochgate epoch issue` compares its clock with TIME.
    #
    # AUTH needs no permission. The messages on the channel contain no data.
    user default reset
    user reader reset on #@READER@ %R~eg:{@DOMAIN@}:* &eg:{@DOMAIN@}:push -@all +get +hget +hvals +echo +ping +subscribe +unsubscribe (%RW~eg:{@DOMAIN@}:reports %RW~eg:{@DOMAIN@}:heads -@all +hset)
    user writer reset on #@WRITER@ %RW~eg:{@DOMAIN@}:* &eg:{@DOMAIN@}:push -@all +get +hget +hvals +echo +ping +info +time +set +hset +publish (%RW~eg:{@DOMAIN@}:reports -@all +hdel) (%RW~eg:{@DOMAIN@}:proof:* -@all +hdel +del)
---
# Running authorities get new versions from the peers, so they do not restart when this file changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-trust
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate
    app.kubernetes.io/part-of: epochgate
data:
  trust.json: "__TRUST_1__"
---
# The webhook and `epochgate inject` read what a pod gets from here.
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-pod-template
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-injector
    app.kubernetes.io/part-of: epochgate
data:
  pod.yaml: |
    agent:
      args:
      - agent
      env:
      - name: EPOCHGATE_POD_MODE
        value: '{mode}'
      - name: EPOCHGATE_POD_PORTS
        value: '{ports}'
      - name: EPOCHGATE_POD_EXCLUDE
        value: '{exclude}'
      - name: EPOCHGATE_POD_ADDRESSES
        valueFrom:
          fieldRef:
            apiVersion: v1
            fieldPath: status.podIPs
      - name: EPOCHGATE_AGENT_PROBES
        value: '{probes}'
      - name: EPOCHGATE_AGENT_ISTIO_PROBES
        value: '{istioProbes}'
      image: __IMAGE__
      imagePullPolicy: IfNotPresent
      lifecycle:
        preStop:
          exec:
            command:
            - sh
            - -c
            - kill -USR1 1
      name: epochgate-agent
      resources:
        limits:
          cpu: "1"
          memory: 64Mi
        requests:
          cpu: 10m
          memory: 24Mi
      restartPolicy: Always
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
        runAsGroup: 17117
        runAsNonRoot: true
        runAsUser: 17117
        seccompProfile:
          type: RuntimeDefault
      startupProbe:
        failureThreshold: 120
        httpGet:
          path: /started
          port: 17014
        periodSeconds: 1
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
      - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
        name: epochgate-no-token
        readOnly: true
    annotations:
      epochgate.io/config: |-
        apiVersion: epochgate.io/v1alpha1
        kind: SidecarConfig
        metadata:
          name: epochgate
        spec:
          audit:
            diskBudget: 8192MiB
            retention: 72h
            segmentSize: 64MiB
            sinks:
            - kind: log-store
              name: log-store
              tokenFile: /etc/epochgate/credentials/log-store
              url: http://epochgate-log-store.epochgate-system.svc:17015/v1/records
          drain:
            delay: 5s
            timeout: 25s
          limits:
            bodyFiles: 1024MiB
          listen:
            inbound: 127.0.0.1:17001
            status: 0.0.0.0:17011
          region: default
          service: set-by-the-injector
          state:
            dir: /var/lib/epochgate
          sync:
            peers:
            - id: peer-1
              passwordFile: /etc/epochgate/credentials/reader
              url: redis://epochgate-peer-1.epochgate-system.svc:6379
              username: reader
            - id: peer-2
              passwordFile: /etc/epochgate/credentials/reader
              url: redis://epochgate-peer-2.epochgate-system.svc:6379
              username: reader
            - id: peer-3
              passwordFile: /etc/epochgate/credentials/reader
              url: redis://epochgate-peer-3.epochgate-system.svc:6379
              username: reader
          trust:
            file: /etc/epochgate/config/trust.json
      epochgate.io/trust: '__TRUST_0__'
      sidecar.istio.io/rewriteAppHTTPProbers: "false"
    delaySeconds: 5
    excludePattern: ^([1-9][0-9]{0,4}(-[1-9][0-9]{0,4})?(,[1-9][0-9]{0,4}(-[1-9][0-9]{0,4})?)*)?$
    exitSeconds: 15
    gate:
      args:
      - sidecar
      - --config
      - /etc/epochgate/config/sidecar.yaml
      - --exit-delay
      - "20"
      env:
      - name: EPOCHGATE_SERVICE
        value: '{service}'
      - name: EPOCHGATE_LISTEN__INBOUND
        value: '{inbound}'
      - name: EPOCHGATE_LISTEN__TRANSPARENT
        value: '{transparent}'
      - name: EPOCHGATE_LISTEN__STATUS
        value: 127.0.0.1:17011
      - name: EPOCHGATE_POD_MODE
        value: '{mode}'
      - name: EPOCHGATE_POD_PORTS
        value: '{ports}'
      - name: EPOCHGATE_POD_EXCLUDE
        value: '{exclude}'
      - name: EPOCHGATE_POD_ADDRESSES
        valueFrom:
          fieldRef:
            apiVersion: v1
            fieldPath: status.podIPs
      - name: EPOCHGATE_DRAIN__DELAY
        value: '{drainDelay}'
      - name: EPOCHGATE_DRAIN__TIMEOUT
        value: '{drainTimeout}'
      - name: POD_NAME
        valueFrom:
          fieldRef:
            apiVersion: v1
            fieldPath: metadata.name
      - name: POD_NAMESPACE
        valueFrom:
          fieldRef:
            apiVersion: v1
            fieldPath: metadata.namespace
      image: __IMAGE__
      imagePullPolicy: IfNotPresent
      lifecycle:
        preStop:
          exec:
            command:
            - sh
            - -c
            - kill -TERM 1
      livenessProbe:
        failureThreshold: 6
        httpGet:
          path: /livez
          port: 17011
        periodSeconds: 10
        timeoutSeconds: 5
      name: epochgate
      ports:
      - containerPort: 17011
        name: gate-status
        protocol: TCP
      readinessProbe:
        httpGet:
          path: /readyz?local
          port: 17011
        periodSeconds: 2
        timeoutSeconds: 2
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 96Mi
      restartPolicy: Always
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
        runAsGroup: 17117
        runAsNonRoot: true
        runAsUser: 17117
        seccompProfile:
          type: RuntimeDefault
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
      - mountPath: /etc/epochgate/config
        name: epochgate-config
        readOnly: true
      - mountPath: /etc/epochgate/credentials
        name: epochgate-credentials
        readOnly: true
      - mountPath: /var/lib/epochgate
        name: epochgate-state
      - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
        name: epochgate-no-token
        readOnly: true
    intercept:
      command:
      - epochgate
      - intercept
      - install
      - --config
      - /etc/epochgate/config/sidecar.yaml
      env:
      - name: EPOCHGATE_LISTEN__INBOUND
        value: '{inbound}'
      - name: EPOCHGATE_LISTEN__TRANSPARENT
        value: '{transparent}'
      - name: EPOCHGATE_POD_MODE
        value: '{mode}'
      - name: EPOCHGATE_POD_EXCLUDE
        value: '{exclude}'
      image: __IMAGE__
      imagePullPolicy: IfNotPresent
      name: epochgate-intercept
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 100m
          memory: 96Mi
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          add:
          - NET_ADMIN
          drop:
          - ALL
        readOnlyRootFilesystem: true
        runAsNonRoot: false
        runAsUser: 0
        seccompProfile:
          type: RuntimeDefault
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
      - mountPath: /etc/epochgate/config
        name: epochgate-config
        readOnly: true
      - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
        name: epochgate-no-token
        readOnly: true
      workingDir: /
    labels:
      epochgate.io/service: '{service}'
    meshAnnotations:
      config.linkerd.io/skip-inbound-ports: 17011,17014
      traffic.sidecar.istio.io/excludeInboundPorts: 17011,17014
    meshProxies:
      istio-proxy: 1337
      linkerd-proxy: 2102
    modes:
      port:
        containers:
        - gate
        - agent
        inbound: 127.0.0.1:17001
        transparent: "false"
      redirect:
        containers:
        - intercept
        - gate
        - agent
        inbound: '[::]:17001'
        transparent: "true"
    refusals:
      exclude: The annotation epochgate.io/exclude-ports must list ports and ranges with
        commas and without spaces, such as "6379,32768-60999".
      hostNetwork: A pod that uses the network of its node cannot be gated. Remove hostNetwork.
      meshUser: The gate recognises the proxy of a service mesh by its user, which must
        be 1337 for Istio and 2102 for Linkerd, so Istio's interceptionMode TPROXY is
        not possible either. Use the defaults of the mesh, or give the namespace the label
        epochgate.io/mode=port.
      noPort: This namespace does not permit interception, so the gate must know the port
        of the service. Declare it as a containerPort, and let the service listen on 127.0.0.1.
      protocol: This namespace does not permit interception, so a UDP or SCTP port would
        be reachable without the gate. Remove the port, or list it in the annotation epochgate.io/exclude-ports.
      reservedPort: The gate needs the ports 17001, 17011 and 17014 of the pod, and it
        cannot gate the ports of Linkerd and Istio (several from 4140 to 4191 and from
        15000 to 15090). Move the container to another port.
      service: The gate needs the name of the service. Give the pod the label epochgate.io/service,
        app.kubernetes.io/name or app, with a value of lower-case letters, digits, dots,
        hyphens and underscores.
      sharedProcesses: A pod whose containers can see the processes of the gate cannot
        be gated. Remove shareProcessNamespace and hostPID.
      windows: The gate runs only on Linux, so a Windows pod cannot be gated.
    reservedPorts:
    - 17001
    - 17011
    - 17014
    - 4140
    - 4143
    - 4190
    - 4191
    - 15000
    - 15001
    - 15004
    - 15006
    - 15008
    - 15020
    - 15021
    - 15053
    - 15090
    sleepCommand: ^((/usr)?(/bin/)?(ba)?sh -c )?(/usr)?(/bin/)?sleep [0-9]{1,5}$
    timeoutSeconds: 25
    volumes:
    - downwardAPI:
        items:
        - fieldRef:
            apiVersion: v1
            fieldPath: metadata.annotations['epochgate.io/config']
          path: sidecar.yaml
        - fieldRef:
            apiVersion: v1
            fieldPath: metadata.annotations['epochgate.io/trust']
          path: trust.json
      name: epochgate-config
    - name: epochgate-credentials
      secret:
        optional: true
        secretName: epochgate-credentials
    - emptyDir:
        sizeLimit: 10Gi
      name: epochgate-state
    - emptyDir:
        sizeLimit: 1Mi
      name: epochgate-no-token
---
# What `epochgate cluster credentials` creates in a namespace. It fills in the data of the Secret.
apiVersion: v1
kind: ConfigMap
metadata:
  name: epochgate-namespace
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate
    app.kubernetes.io/part-of: epochgate
data:
  objects.json: "{\"apiVersion\":\"v1\",\"items\":[{\"apiVersion\":\"v1\",\"kind\":\"Secret\",\"metadata\":{\"annotations\":{\"meta.helm.sh/release-name\":\"epochgate\",\"meta.helm.sh/release-namespace\":\"epochgate-system\"},\"labels\":{\"app.kubernetes.io/managed-by\":\"Helm\",\"app.kubernetes.io/name\":\"epochgate\",\"app.kubernetes.io/part-of\":\"epochgate\"},\"name\":\"epochgate-credentials\"}},{\"apiVersion\":\"networking.k8s.io/v1\",\"kind\":\"NetworkPolicy\",\"metadata\":{\"annotations\":{\"meta.helm.sh/release-name\":\"epochgate\",\"meta.helm.sh/release-namespace\":\"epochgate-system\"},\"labels\":{\"app.kubernetes.io/managed-by\":\"Helm\",\"app.kubernetes.io/name\":\"epochgate\",\"app.kubernetes.io/part-of\":\"epochgate\"},\"name\":\"epochgate-gated\"},\"spec\":{\"ingress\":[{\"ports\":[{\"endPort\":17001,\"port\":1,\"protocol\":\"TCP\"},{\"endPort\":32767,\"port\":17015,\"protocol\":\"TCP\"}]},{\"ports\":[{\"port\":17011,\"protocol\":\"TCP\"}]}],\"podSelector\":{\"matchExpressions\":[{\"key\":\"epochgate.io/service\",\"operator\":\"Exists\"}]},\"policyTypes\":[\"Ingress\"]}}],\"kind\":\"List\"}"
---
apiVersion: v1
kind: Service
metadata:
  name: epochgate-authority-1
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-authority
    app.kubernetes.io/part-of: epochgate
spec:
  selector: {app.kubernetes.io/name: epochgate-authority, app.kubernetes.io/instance: epochgate-authority-1}
  # The governance log can also be read while the authority signs no beats.
  publishNotReadyAddresses: true
  ports:
    - {name: status, port: 17012, targetPort: status}
    - {name: public, port: 17013, targetPort: public}
---
apiVersion: v1
kind: Service
metadata:
  name: epochgate-authority-2
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-authority
    app.kubernetes.io/part-of: epochgate
spec:
  selector: {app.kubernetes.io/name: epochgate-authority, app.kubernetes.io/instance: epochgate-authority-2}
  # The governance log can also be read while the authority signs no beats.
  publishNotReadyAddresses: true
  ports:
    - {name: status, port: 17012, targetPort: status}
    - {name: public, port: 17013, targetPort: public}
---
apiVersion: v1
kind: Service
metadata:
  name: epochgate-log-store
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-log-store
    app.kubernetes.io/part-of: epochgate
spec:
  selector: {app.kubernetes.io/name: epochgate-log-store}
  ports:
    - {name: records, port: 17015, targetPort: records}
---
apiVersion: v1
kind: Service
metadata:
  name: epochgate-peer-1
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  selector: {app.kubernetes.io/name: epochgate-peer, app.kubernetes.io/instance: epochgate-peer-1}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
apiVersion: v1
kind: Service
metadata:
  name: epochgate-peer-2
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  selector: {app.kubernetes.io/name: epochgate-peer, app.kubernetes.io/instance: epochgate-peer-2}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
apiVersion: v1
kind: Service
metadata:
  name: epochgate-peer-3
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  selector: {app.kubernetes.io/name: epochgate-peer, app.kubernetes.io/instance: epochgate-peer-3}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: epochgate-authority-1
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-authority
    app.kubernetes.io/part-of: epochgate
spec:
  serviceName: epochgate-authority-1
  replicas: 1
  # An upgrade changes all StatefulSets at once. If all authorities restarted, every gate would close.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-authority, app.kubernetes.io/instance: epochgate-authority-1}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: epochgate-authority
        app.kubernetes.io/part-of: epochgate
        app.kubernetes.io/instance: epochgate-authority-1
      annotations:
        kubectl.kubernetes.io/default-container: authority
        checksum/config: 04ae84ea5cbeb97f64d857508f01d2d83b578c2c6f6acf9c9bdedbec794251a2
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {fsGroup: 17117, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-authority}}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-authority}}
      terminationGracePeriodSeconds: 10
      initContainers:
        - name: keys
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/epochgate/config/copy-keys.sh, once, /run/secret, /run/epochgate/keys]
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources:
            requests: {cpu: 5m, memory: 8Mi}
            limits: {memory: 32Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: secret, mountPath: /run/secret, readOnly: true}
            - {name: keys, mountPath: /run/epochgate/keys}
        - name: new-keys
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/epochgate/config/copy-keys.sh, always, /run/secret, /run/epochgate/keys]
          restartPolicy: Always
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources:
            requests: {cpu: 5m, memory: 8Mi}
            limits: {memory: 32Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: secret, mountPath: /run/secret, readOnly: true}
            - {name: keys, mountPath: /run/epochgate/keys}
      containers:
        - name: authority
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
          args: [authority, --config, /etc/epochgate/config/authority.yaml]
          ports:
            - {name: status, containerPort: 17012}
            - {name: public, containerPort: 17013}
          startupProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 1
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /readyz, port: status}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 5
            failureThreshold: 6
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"256Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: trust, mountPath: /etc/epochgate/trust, readOnly: true}
            - {name: redis, mountPath: /etc/epochgate/redis, readOnly: true}
            - {name: keys, mountPath: /run/epochgate/keys, readOnly: true}
            - {name: data, mountPath: /var/lib/epochgate}
      volumes:
        - name: config
          configMap: {name: epochgate-authority}
        - name: trust
          configMap: {name: epochgate-trust}
        - name: redis
          secret: {secretName: epochgate-redis-writer, defaultMode: 0440, optional: false}
        - name: secret
          secret: {secretName: epochgate-authority-1, defaultMode: 0440}
        - name: keys
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "1Gi"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: epochgate-authority-2
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-authority
    app.kubernetes.io/part-of: epochgate
spec:
  serviceName: epochgate-authority-2
  replicas: 1
  # An upgrade changes all StatefulSets at once. If all authorities restarted, every gate would close.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-authority, app.kubernetes.io/instance: epochgate-authority-2}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: epochgate-authority
        app.kubernetes.io/part-of: epochgate
        app.kubernetes.io/instance: epochgate-authority-2
      annotations:
        kubectl.kubernetes.io/default-container: authority
        checksum/config: 04ae84ea5cbeb97f64d857508f01d2d83b578c2c6f6acf9c9bdedbec794251a2
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {fsGroup: 17117, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-authority}}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-authority}}
      terminationGracePeriodSeconds: 10
      initContainers:
        - name: keys
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/epochgate/config/copy-keys.sh, once, /run/secret, /run/epochgate/keys]
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources:
            requests: {cpu: 5m, memory: 8Mi}
            limits: {memory: 32Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: secret, mountPath: /run/secret, readOnly: true}
            - {name: keys, mountPath: /run/epochgate/keys}
        - name: new-keys
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/epochgate/config/copy-keys.sh, always, /run/secret, /run/epochgate/keys]
          restartPolicy: Always
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources:
            requests: {cpu: 5m, memory: 8Mi}
            limits: {memory: 32Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: secret, mountPath: /run/secret, readOnly: true}
            - {name: keys, mountPath: /run/epochgate/keys}
      containers:
        - name: authority
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
          args: [authority, --config, /etc/epochgate/config/authority.yaml]
          ports:
            - {name: status, containerPort: 17012}
            - {name: public, containerPort: 17013}
          startupProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 1
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /readyz, port: status}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /livez, port: status}
            periodSeconds: 5
            failureThreshold: 6
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"256Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: trust, mountPath: /etc/epochgate/trust, readOnly: true}
            - {name: redis, mountPath: /etc/epochgate/redis, readOnly: true}
            - {name: keys, mountPath: /run/epochgate/keys, readOnly: true}
            - {name: data, mountPath: /var/lib/epochgate}
      volumes:
        - name: config
          configMap: {name: epochgate-authority}
        - name: trust
          configMap: {name: epochgate-trust}
        - name: redis
          secret: {secretName: epochgate-redis-writer, defaultMode: 0440, optional: false}
        - name: secret
          secret: {secretName: epochgate-authority-2, defaultMode: 0440}
        - name: keys
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "1Gi"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: epochgate-log-store
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-log-store
    app.kubernetes.io/part-of: epochgate
spec:
  serviceName: epochgate-log-store
  # The process locks its folder. While it restarts, the gates keep their records.
  replicas: 1
  # With the default, an upgrade would never replace a pod that cannot start.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-log-store}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: epochgate-log-store
        app.kubernetes.io/part-of: epochgate
      annotations:
        checksum/config: 27219539fdb50b83007914587f909049646976b7cf8bbcf0fccf1599a60498b3
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {fsGroup: 17117, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: log-store
          image: "__IMAGE__"
          imagePullPolicy: IfNotPresent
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
          securityContext:
            runAsUser: 17117
            runAsGroup: 17117
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"100m","memory":"96Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/epochgate/config, readOnly: true}
            - {name: token, mountPath: /etc/epochgate/log-store, readOnly: true}
            - {name: data, mountPath: /var/lib/epochgate}
      volumes:
        - name: config
          configMap: {name: epochgate-log-store}
        - name: token
          secret: {secretName: epochgate-log-store, defaultMode: 0440}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "50Gi"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: epochgate-peer-1
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  serviceName: epochgate-peer-1
  replicas: 1
  # An upgrade changes all StatefulSets at once. If all peers restarted, every gate would close.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer, app.kubernetes.io/instance: epochgate-peer-1}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: epochgate-peer
        app.kubernetes.io/part-of: epochgate
        app.kubernetes.io/instance: epochgate-peer-1
      annotations:
        checksum/config: 346089b32e91b2c91e220a53dd140c4b58b55b97c02edc754688691b5b0b8ab5
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-peer}}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-peer}}
      initContainers:
        - name: users
          image: "valkey/valkey:8.1"
          command: [sh, -c]
          args:
            - sh /etc/peer/render.sh __DOMAIN__ /etc/reader/reader /etc/writer/writer < /etc/peer/users.acl > /run/peer/users.acl
          securityContext:
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: reader, mountPath: /etc/reader, readOnly: true}
            - {name: writer, mountPath: /etc/writer, readOnly: true}
            - {name: run, mountPath: /run/peer}
      containers:
        - name: peer
          image: "valkey/valkey:8.1"
          command: [valkey-server, /etc/peer/redis.conf, --dir, /data]
          ports:
            - {name: redis, containerPort: 6379}
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 2
          securityContext:
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: run, mountPath: /run/peer}
            - {name: data, mountPath: /data}
      volumes:
        - name: config
          configMap: {name: epochgate-peer}
        - name: reader
          secret: {secretName: epochgate-redis-reader, defaultMode: 0440}
        - name: writer
          secret: {secretName: epochgate-redis-writer, defaultMode: 0440}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "1Gi"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: epochgate-peer-2
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  serviceName: epochgate-peer-2
  replicas: 1
  # An upgrade changes all StatefulSets at once. If all peers restarted, every gate would close.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer, app.kubernetes.io/instance: epochgate-peer-2}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: epochgate-peer
        app.kubernetes.io/part-of: epochgate
        app.kubernetes.io/instance: epochgate-peer-2
      annotations:
        checksum/config: 346089b32e91b2c91e220a53dd140c4b58b55b97c02edc754688691b5b0b8ab5
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-peer}}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-peer}}
      initContainers:
        - name: users
          image: "valkey/valkey:8.1"
          command: [sh, -c]
          args:
            - sh /etc/peer/render.sh __DOMAIN__ /etc/reader/reader /etc/writer/writer < /etc/peer/users.acl > /run/peer/users.acl
          securityContext:
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: reader, mountPath: /etc/reader, readOnly: true}
            - {name: writer, mountPath: /etc/writer, readOnly: true}
            - {name: run, mountPath: /run/peer}
      containers:
        - name: peer
          image: "valkey/valkey:8.1"
          command: [valkey-server, /etc/peer/redis.conf, --dir, /data]
          ports:
            - {name: redis, containerPort: 6379}
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 2
          securityContext:
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: run, mountPath: /run/peer}
            - {name: data, mountPath: /data}
      volumes:
        - name: config
          configMap: {name: epochgate-peer}
        - name: reader
          secret: {secretName: epochgate-redis-reader, defaultMode: 0440}
        - name: writer
          secret: {secretName: epochgate-redis-writer, defaultMode: 0440}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "1Gi"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: epochgate-peer-3
  namespace: epochgate-system
  labels:
    app.kubernetes.io/name: epochgate-peer
    app.kubernetes.io/part-of: epochgate
spec:
  serviceName: epochgate-peer-3
  replicas: 1
  # An upgrade changes all StatefulSets at once. If all peers restarted, every gate would close.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer, app.kubernetes.io/instance: epochgate-peer-3}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: epochgate-peer
        app.kubernetes.io/part-of: epochgate
        app.kubernetes.io/instance: epochgate-peer-3
      annotations:
        checksum/config: 346089b32e91b2c91e220a53dd140c4b58b55b97c02edc754688691b5b0b8ab5
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-peer}}
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: {matchLabels: {app.kubernetes.io/name: epochgate-peer}}
      initContainers:
        - name: users
          image: "valkey/valkey:8.1"
          command: [sh, -c]
          args:
            - sh /etc/peer/render.sh __DOMAIN__ /etc/reader/reader /etc/writer/writer < /etc/peer/users.acl > /run/peer/users.acl
          securityContext:
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: reader, mountPath: /etc/reader, readOnly: true}
            - {name: writer, mountPath: /etc/writer, readOnly: true}
            - {name: run, mountPath: /run/peer}
      containers:
        - name: peer
          image: "valkey/valkey:8.1"
          command: [valkey-server, /etc/peer/redis.conf, --dir, /data]
          ports:
            - {name: redis, containerPort: 6379}
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 2
          securityContext:
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"50m","memory":"64Mi"}}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: run, mountPath: /run/peer}
            - {name: data, mountPath: /data}
      volumes:
        - name: config
          configMap: {name: epochgate-peer}
        - name: reader
          secret: {secretName: epochgate-redis-reader, defaultMode: 0440}
        - name: writer
          secret: {secretName: epochgate-redis-writer, defaultMode: 0440}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: "1Gi"}}
