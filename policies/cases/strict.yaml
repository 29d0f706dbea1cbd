# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: strict}
spec:
  policies: [../strict.yaml]
  routes: ../strict.routes.yaml
  defaults:
    request:
      method: POST
      path: /v1/chat/completions
      headers: [{name: X-Edge-Verified, value: "true"}]
    lease: live
  cases:
    - {name: chat through the hop, expect: {decision: permit, rule: permit-chat, route: chat}}
    - {name: models through the hop, given: {request: {method: GET, path: /v1/models}}, expect: {decision: permit, rule: permit-models, route: models}}
    - {name: chat past the hop, given: {request: {headers: []}}, expect: {decision: deny, reason: EG204}}
    - {name: another value, given: {request: {headers: [{name: x-edge-verified, value: "false"}]}}, expect: {decision: deny, reason: EG204}}
    - {name: value in upper case, given: {request: {headers: [{name: x-edge-verified, value: "TRUE"}]}}, expect: {decision: deny, reason: EG204}}
    - name: attack by a doubled header
      given:
        request:
          headers: [{name: x-edge-verified, value: "true"}, {name: x-edge-verified, value: "true"}]
      expect: {decision: deny, reason: EG204}
    - name: attack by a second value
      given:
        request:
          headers: [{name: x-edge-verified, value: "true"}, {name: X-Edge-Verified, value: "false"}]
      expect: {decision: deny, reason: EG204}
    - name: attack by a list in one line
      given: {request: {headers: [{name: x-edge-verified, value: "true, false"}]}}
      expect: {decision: deny, reason: EG204}
    - name: attack by an underscore for a dash
      given: {request: {headers: [{name: x_edge_verified, value: "true"}]}}
      expect: {decision: deny, reason: EG204}
    - name: white space around the value is not part of it
      given: {request: {headers: [{name: x-edge-verified, value: " true "}]}}
      expect: {decision: permit, rule: permit-chat}
    - name: other headers do not matter
      given:
        request:
          headers: [{name: accept, value: "*/*"}, {name: x-edge-verified, value: "true"}]
      expect: {decision: permit, rule: permit-chat}
    - {name: completions, given: {request: {path: /v1/completions}}, expect: {decision: deny, reason: EG302}}
    - {name: one model, given: {request: {method: GET, path: /v1/models/x}}, expect: {decision: deny, reason: EG302}}
    - {name: models by HEAD, given: {request: {method: HEAD, path: /v1/models}}, expect: {decision: deny, reason: EG204}}
    - {name: attack by an encoded letter, given: {request: {path: /v1/chat/completion%73}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a double slash, given: {request: {path: /v1/chat//completions}}, expect: {decision: deny, reason: EG302}}
    - {name: health without a lease and past the hop, given: {request: {method: GET, path: /health, headers: []}, lease: none}, expect: {decision: exempt}}
    - {name: metrics are not exempt, given: {request: {method: GET, path: /metrics}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: chat without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}

    # Halts of one model or tool.
    - {name: the halted model, given: {request: {body: {model: big}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v1/models}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {request: {body: {model: big}}, halts: ["tool:wipe"]}, expect: {decision: permit}}
