# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# Any HTTP service. This policy permits every request while the gate is open, including requests for
# administrative paths. Replace the rules by rules for the paths that your clients need.
#
# The gate cannot know what such a service runs, so a halt of any model or tool denies all requests.
# If your service runs no model, add `model: none`. If it runs no MCP tools, add `tools: none`.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: http}
spec:
  failurePolicy: Fail
  rules:
    - name: permit-websocket
      action: permit
      methods: [GET]
      paths: [/, /**]
      headers: [{name: upgrade, value: websocket}]
      inFlight: cut
    - name: permit-all
      action: permit
      paths: [/, /**]
      inFlight: cut
