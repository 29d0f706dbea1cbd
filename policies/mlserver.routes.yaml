# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# MLServer serves its metrics on a port of their own.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: mlserver}
spec:
  upstreams:
    model: "127.0.0.1:8080"
    metrics: "127.0.0.1:8082"
  routes:
    - {name: model, paths: [/v2, /v2/**], upstream: model}
  exempt:
    - {target: /v2/health/live, upstream: model}
    - {target: /v2/health/ready, upstream: model}
    - {target: /metrics, upstream: metrics}
