# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# SGLang answers /health by generating one token from a fixed input. To keep the model idle while
# the gate is closed, set SGLANG_ENABLE_HEALTH_ENDPOINT_GENERATION=false.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: sglang}
spec:
  upstreams:
    model: "127.0.0.1:30000"
  routes:
    - {name: model, paths: [/**], upstream: model}
  exempt:
    - {target: /health, upstream: model}
    - {target: /ready, upstream: model}
    - {target: /ping, upstream: model}
    - {target: /metrics, upstream: model}
