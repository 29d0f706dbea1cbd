# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# If the service has a path_prefix, put it before the targets.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: bentoml}
spec:
  upstreams:
    model: "127.0.0.1:3000"
  routes:
    - {name: model, paths: [/**], upstream: model}
  exempt:
    - {target: /livez, upstream: model}
    - {target: /healthz, upstream: model}
    - {target: /readyz, upstream: model}
    - {target: /metrics, upstream: model}
