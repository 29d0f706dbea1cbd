# Three independent peers. Each has a StatefulSet of its own, so that it has its own volume and is
# updated separately. A quorum protects only against failures that do not affect several peers at once.
# For production, use servers in different clusters, zones or accounts, run by different people.
#
# kustomization.yaml copies redis.conf and users.acl from deploy/redis into the ConfigMap
# epochgate-peer. When its pod starts, a peer gets an account for each password in the Secrets of its
# volume `accounts`. The shared account exists only if the Secret epochgate-redis-reader does.
---
apiVersion: v1
kind: Service
metadata: {name: epochgate-peer-1}
spec:
  selector: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "1"}
  ports:
    - {name: redis, port: 6379, targetPort: 6379, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: epochgate-peer-1}
spec:
  serviceName: epochgate-peer-1
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "1"}
  template:
    metadata:
      labels: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "1"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
      # Two peers on one node would fail together. A peer stays Pending until it has a node of its own.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: epochgate-peer}
      initContainers:
        - name: users
          image: valkey/valkey:8.1
          command: [sh, -c]
          args:
            - |
              shared=/etc/accounts/reader
              test -f $shared || shared=-
              set -- $shared /etc/accounts/writer
              test ! -f /etc/accounts/viewer || set -- "$@" viewer=/etc/accounts/viewer
              for file in /etc/accounts/*.password; do
                test ! -f "$file" || set -- "$@" "service:$(basename "$file" .password)=$file"
              done
              sh /etc/peer/render.sh example "$@" < /etc/peer/users.acl > /run/peer/users.acl
          securityContext: &peer
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: accounts, mountPath: /etc/accounts, readOnly: true}
            - {name: run, mountPath: /run/peer}
      containers:
        - name: peer
          image: valkey/valkey:8.1
          command: [valkey-server, /etc/peer/redis.conf, --dir, /data]
          ports:
            - {name: redis, containerPort: 6379}
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 2
          securityContext: *peer
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: run, mountPath: /run/peer}
            - {name: data, mountPath: /data}
      volumes:
        - name: config
          configMap: {name: epochgate-peer}
        - name: accounts
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: epochgate-redis-writer}
              - secret: {name: epochgate-redis-services}
              - secret: {name: epochgate-redis-viewer, optional: true}
              - secret: {name: epochgate-redis-reader, optional: true}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata: {name: epochgate-peer-2}
spec:
  selector: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "2"}
  ports:
    - {name: redis, port: 6379, targetPort: 6379, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: epochgate-peer-2}
spec:
  serviceName: epochgate-peer-2
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "2"}
  template:
    metadata:
      labels: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "2"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
      # Two peers on one node would fail together. A peer stays Pending until it has a node of its own.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: epochgate-peer}
      initContainers:
        - name: users
          image: valkey/valkey:8.1
          command: [sh, -c]
          args:
            - |
              shared=/etc/accounts/reader
              test -f $shared || shared=-
              set -- $shared /etc/accounts/writer
              test ! -f /etc/accounts/viewer || set -- "$@" viewer=/etc/accounts/viewer
              for file in /etc/accounts/*.password; do
                test ! -f "$file" || set -- "$@" "service:$(basename "$file" .password)=$file"
              done
              sh /etc/peer/render.sh example "$@" < /etc/peer/users.acl > /run/peer/users.acl
          securityContext: &peer
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: accounts, mountPath: /etc/accounts, readOnly: true}
            - {name: run, mountPath: /run/peer}
      containers:
        - name: peer
          image: valkey/valkey:8.1
          command: [valkey-server, /etc/peer/redis.conf, --dir, /data]
          ports:
            - {name: redis, containerPort: 6379}
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 2
          securityContext: *peer
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: run, mountPath: /run/peer}
            - {name: data, mountPath: /data}
      volumes:
        - name: config
          configMap: {name: epochgate-peer}
        - name: accounts
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: epochgate-redis-writer}
              - secret: {name: epochgate-redis-services}
              - secret: {name: epochgate-redis-viewer, optional: true}
              - secret: {name: epochgate-redis-reader, optional: true}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata: {name: epochgate-peer-3}
spec:
  selector: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "3"}
  ports:
    - {name: redis, port: 6379, targetPort: 6379, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: epochgate-peer-3}
spec:
  serviceName: epochgate-peer-3
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "3"}
  template:
    metadata:
      labels: {app.kubernetes.io/name: epochgate-peer, epochgate.io/peer: "3"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
      # Two peers on one node would fail together. A peer stays Pending until it has a node of its own.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: epochgate-peer}
      initContainers:
        - name: users
          image: valkey/valkey:8.1
          command: [sh, -c]
          args:
            - |
              shared=/etc/accounts/reader
              test -f $shared || shared=-
              set -- $shared /etc/accounts/writer
              test ! -f /etc/accounts/viewer || set -- "$@" viewer=/etc/accounts/viewer
              for file in /etc/accounts/*.password; do
                test ! -f "$file" || set -- "$@" "service:$(basename "$file" .password)=$file"
              done
              sh /etc/peer/render.sh example "$@" < /etc/peer/users.acl > /run/peer/users.acl
          securityContext: &peer
            runAsUser: 999
            runAsGroup: 999
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: accounts, mountPath: /etc/accounts, readOnly: true}
            - {name: run, mountPath: /run/peer}
      containers:
        - name: peer
          image: valkey/valkey:8.1
          command: [valkey-server, /etc/peer/redis.conf, --dir, /data]
          ports:
            - {name: redis, containerPort: 6379}
          readinessProbe:
            tcpSocket: {port: redis}
            periodSeconds: 2
          securityContext: *peer
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/peer, readOnly: true}
            - {name: run, mountPath: /run/peer}
            - {name: data, mountPath: /data}
      volumes:
        - name: config
          configMap: {name: epochgate-peer}
        - name: accounts
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: epochgate-redis-writer}
              - secret: {name: epochgate-redis-services}
              - secret: {name: epochgate-redis-viewer, optional: true}
              - secret: {name: epochgate-redis-reader, optional: true}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
---
# When nodes are drained, a quorum of the peers keeps running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: epochgate-peer}
spec:
  minAvailable: 2
  selector:
    matchLabels: {app.kubernetes.io/name: epochgate-peer}
