# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# llama-server listens on port 9931 by default. Earlier builds use 8080.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: llama-cpp}
spec:
  upstreams:
    model: "127.0.0.1:9931"
  routes:
    - {name: model, paths: [/**], upstream: model}
  exempt:
    - {target: /health, upstream: model}
    - {target: /v1/health, upstream: model}
    - {target: /metrics, upstream: model}
