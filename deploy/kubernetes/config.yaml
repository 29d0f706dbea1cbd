# The configuration of sidecars and authorities, and the trust document that they start with. The two
# configuration files are those in deploy/examples without comments; a test compares them.
apiVersion: v1
kind: ConfigMap
metadata: {name: epochgate-sidecar}
data:
  sidecar.yaml: |
    apiVersion: epochgate.io/v1alpha1
    kind: SidecarConfig
    metadata: {name: example}
    spec:
      service: chat
      region: eu-1
      trust: {file: /etc/epochgate/trust/trust.json}
      state: {dir: /var/lib/epochgate}
      listen:
        inbound: "0.0.0.0:17001"
        status: "0.0.0.0:17011"
      sync:
        peers:
          - {id: peer-1, url: "redis://epochgate-peer-1:6379", username: example/chat, passwordFile: /etc/epochgate/redis/password}
          - {id: peer-2, url: "redis://epochgate-peer-2:6379", username: example/chat, passwordFile: /etc/epochgate/redis/password}
          - {id: peer-3, url: "redis://epochgate-peer-3:6379", username: example/chat, passwordFile: /etc/epochgate/redis/password}
        quorum: 2
        ttl: 4s
        skew: 500ms
        drift: 2000ppm
        poll: 250ms
        timeout: 300ms
      audit: {dir: /var/lib/epochgate/audit, retention: 72h, diskBudget: 8GiB}
      drain: {delay: 5s, timeout: 25s}
      log: {level: info}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: epochgate-authority}
data:
  authority.yaml: |
    apiVersion: epochgate.io/v1alpha1
    kind: AuthorityConfig
    metadata: {name: example}
    spec:
      trust: {file: /etc/epochgate/trust/trust.json}
      state: {dir: /var/lib/epochgate}
      keys: {beat: /run/epochgate/keys/beat.json, log: /run/epochgate/keys/log.json}
      peers:
        - {id: peer-1, url: "redis://epochgate-peer-1:6379", username: writer, passwordFile: /etc/epochgate/redis/writer}
        - {id: peer-2, url: "redis://epochgate-peer-2:6379", username: writer, passwordFile: /etc/epochgate/redis/writer}
        - {id: peer-3, url: "redis://epochgate-peer-3:6379", username: writer, passwordFile: /etc/epochgate/redis/writer}
      beat: {ttl: 4s, interval: 500ms, publish: 100ms}
      listen: {status: "0.0.0.0:17012", public: "0.0.0.0:17013"}
      log: {level: info}
---
# Before you apply this file, insert the trust document of your domain, which `epochgate trust init`
# creates. Somebody who can change this ConfigMap can decide which keys new sidecars trust. Do not give
# this permission to people who deploy services.
apiVersion: v1
kind: ConfigMap
metadata: {name: epochgate-trust}
data:
  trust.json: ""
