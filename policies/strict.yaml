# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# Chat completions and the list of models, only for requests that come through a trusted proxy.
#
# The proxy, such as an ingress that authenticates users, must set the header itself and remove any
# that a client sent. If clients can reach the pod without the proxy, they can forge the header, so
# combine this policy with a NetworkPolicy that admits only the proxy. A request that has the header
# twice is denied, which reveals a proxy that appends the header instead of replacing it.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: strict}
spec:
  failurePolicy: Fail
  rules:
    - name: permit-chat
      action: permit
      methods: [POST]
      paths: [/v1/chat/completions]
      headers: [{name: x-edge-verified, value: "true"}]
      inFlight: cut
    - name: permit-models
      action: permit
      methods: [GET]
      paths: [/v1/models]
      headers: [{name: x-edge-verified, value: "true"}]
      runs: nothing
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
  tools: none
