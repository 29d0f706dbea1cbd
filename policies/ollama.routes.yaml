# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: ollama}
spec:
  upstreams:
    model: "127.0.0.1:11434"
  routes:
    - {name: native, paths: [/api/**], upstream: model}
    - {name: openai, paths: [/v1/**], upstream: model}
  # The target / only tells that Ollama is running.
  exempt:
    - {target: /, upstream: model}
    - {target: /api/version, upstream: model}
  # A trusted proxy must set these headers, and remove them from the requests of clients.
  attributes: {agent: x-agent, tenant: x-tenant}
