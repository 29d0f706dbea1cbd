# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: mlserver}
spec:
  policies: [../mlserver.yaml]
  routes: ../mlserver.routes.yaml
  defaults: {request: {method: POST, path: /v2/models/iris/infer}}
  cases:
    - {name: inference, expect: {decision: permit, rule: permit-inference}}
    - {name: inference without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: health without a lease, given: {request: {method: GET, path: /v2/health/ready}, lease: none}, expect: {decision: exempt}}
    - {name: load a model, given: {request: {path: /v2/repository/models/iris/load}}, expect: {decision: deny, rule: deny-repository}}
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /v2/models/iris/infer, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}

    # Halts of one model or tool.
    - {name: the halted model, given: {request: {path: /v2/models/big/infer}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v2/models/big}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {request: {path: /v2/models/big/infer}, halts: ["tool:wipe"]}, expect: {decision: permit}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: MLServer
      version: "1.7.1"
      checked: running
      source: mlserver/rest/app.py in the wheel on PyPI
      permitted:
        - GET /v2
        - GET /v2/health/live
        - GET /v2/health/ready
        - GET /v2/models/{model}
        - GET /v2/models/{model}/versions/{version}
        - GET /v2/models/{model}/ready
        - GET /v2/models/{model}/versions/{version}/ready
        - POST /v2/models/{model}/infer
        - POST /v2/models/{model}/versions/{version}/infer
        - POST /v2/models/{model}/infer_stream
        - POST /v2/models/{model}/versions/{version}/infer_stream
        - POST /v2/models/{model}/generate
        - POST /v2/models/{model}/versions/{version}/generate
        - POST /v2/models/{model}/generate_stream
        - POST /v2/models/{model}/versions/{version}/generate_stream
      leftOut:
        - reason: Manages models.
          operations:
            - POST /v2/repository/models/{model}/load
            - POST /v2/repository/models/{model}/unload
            - POST /v2/repository/index
        - reason: Pages that describe the API.
          operations:
            - GET /v2/docs
            - GET /v2/docs/dataplane.json
            - GET /v2/models/{model}/docs
            - GET /v2/models/{model}/versions/{version}/docs
            - GET /v2/models/{model}/docs/dataplane.json
            - GET /v2/models/{model}/versions/{version}/docs/dataplane.json
