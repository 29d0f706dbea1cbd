# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# The target / is the liveness check of the protocol V1.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: kserve}
spec:
  upstreams:
    model: "127.0.0.1:8080"
  routes:
    - {name: model, paths: [/**], upstream: model}
  exempt:
    - {target: /, upstream: model}
    - {target: /v2/health/live, upstream: model}
    - {target: /v2/health/ready, upstream: model}
    - {target: /metrics, upstream: model}
