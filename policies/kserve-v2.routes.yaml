# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# Servers have a port of their own for metrics: 8002 in Triton, 8082 in MLServer.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: kserve-v2}
spec:
  upstreams:
    model: "127.0.0.1:8000"
    metrics: "127.0.0.1:8002"
  routes:
    - {name: model, paths: [/v2, /v2/**], upstream: model}
  exempt:
    - {target: /v2/health/live, upstream: model}
    - {target: /v2/health/ready, upstream: model}
    - {target: /metrics, upstream: metrics}
