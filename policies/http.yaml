# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# Any HTTP service. This policy permits every request while the gate is open, including requests for
# administrative paths. Replace the rules by rules for the paths that your clients need.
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
