# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: http}
spec:
  policies: [../http.yaml]
  routes: ../http.routes.yaml
  defaults: {request: {method: GET, path: /}, lease: live}
  cases:
    - {name: the root, expect: {decision: permit, rule: permit-all, route: service}}
    - {name: a folder, given: {request: {path: /files/}}, expect: {decision: permit}}
    - {name: any method and path, given: {request: {method: DELETE, path: /a/b/c}}, expect: {decision: permit}}
    - {name: nothing without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: a WebSocket, given: {request: {method: GET, path: /socket, headers: [{name: Connection, value: upgrade}, {name: Upgrade, value: websocket}]}}, expect: {decision: permit, rule: permit-websocket}}

    # Halts of one model or tool.
    - {name: the halt of any tool stops all requests, given: {halts: ["tool:wipe"]}, expect: {decision: deny, reason: EG902}}
