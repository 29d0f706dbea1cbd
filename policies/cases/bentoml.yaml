# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: bentoml}
spec:
  policies: [../bentoml.yaml]
  routes: ../bentoml.routes.yaml
  defaults: {request: {method: POST, path: /summarize}}
  cases:
    - {name: inference, expect: {decision: permit, rule: permit-inference}}
    - {name: inference without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: health without a lease, given: {request: {method: GET, path: /readyz}, lease: none}, expect: {decision: exempt}}
    - {name: attack by a pickled object, given: {request: {headers: [{name: Content-Type, value: "Application/vnd.bentoml+pickle; a=b"}]}}, expect: {decision: deny, rule: deny-pickle}}
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /summarize, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}

    # Halts of one model or tool.
    - {name: a task can be cancelled during a halt, given: {request: {method: PUT, path: /summarize/cancel}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {halts: ["tool:wipe"]}, expect: {decision: permit}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: BentoML
      version: "1.4.40"
      checked: running
      source: _bentoml_impl/server/app.py in the wheel on PyPI
      permitted:
        - POST /{api}
        - POST /{api}/submit
        - POST /{api}/retry
        - GET /{api}/status
        - GET /{api}/get
        - PUT /{api}/cancel
        - GET /schema.json
        - GET /livez
        - GET /healthz
        - GET /readyz
        - GET /metrics
      leftOut:
        - reason: Pages that describe the API.
          operations:
            - GET /
            - GET /docs.json
            - GET /assets/**
            - GET /static_content/**
