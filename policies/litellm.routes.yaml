# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# /health is not exempt, because LiteLLM answers it by sending a request to each model.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: litellm}
spec:
  upstreams:
    model: "127.0.0.1:4000"
  routes:
    - {name: model, paths: [/**], upstream: model}
  exempt:
    - {target: /health/liveliness, upstream: model}
    - {target: /health/liveness, upstream: model}
    - {target: /health/readiness, upstream: model}
    - {target: /metrics, upstream: model}
    - {target: /metrics/, upstream: model}
