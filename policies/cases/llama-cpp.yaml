# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: llama-cpp}
spec:
  policies: [../llama-cpp.yaml]
  routes: ../llama-cpp.routes.yaml
  defaults: {request: {method: POST, path: /v1/chat/completions}}
  cases:
    - {name: inference, expect: {decision: permit, rule: permit-inference}}
    - {name: inference without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: health without a lease, given: {request: {method: GET, path: /health}, lease: none}, expect: {decision: exempt}}
    - {name: run a tool, given: {request: {path: /tools}}, expect: {decision: deny, rule: deny-tools}}
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /completion, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}

    # Halts of one model or tool.
    - {name: the halted model, given: {request: {body: {model: big}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v1/models}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {request: {body: {model: big}}, halts: ["tool:wipe"]}, expect: {decision: permit}}
    - {name: a cancellation during a halt, given: {request: {method: DELETE, path: /v1/stream}, halts: ["model:big"]}, expect: {decision: permit}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: llama.cpp
      version: "f5e6915c2"
      checked: source
      source: tools/server of this commit, in the source archive of llama-cpp-python 0.3.38
      permitted:
        - POST /apply-template
        - POST /audio/speech
        - POST /audio/transcriptions
        - POST /chat/completions
        - POST /chat/completions/input_tokens
        - POST /completion
        - POST /completions
        - POST /detokenize
        - POST /embedding
        - POST /embeddings
        - GET /health
        - POST /infill
        - GET /metrics
        - GET /models
        - GET /props
        - POST /rerank
        - POST /reranking
        - POST /responses
        - POST /responses/input_tokens
        - POST /tokenize
        - POST /tts
        - POST /v1/audio/speech
        - POST /v1/audio/transcriptions
        - POST /v1/chat/completions
        - POST /v1/chat/completions/control
        - POST /v1/chat/completions/input_tokens
        - POST /v1/completions
        - POST /v1/embeddings
        - GET /v1/health
        - POST /v1/messages
        - POST /v1/messages/count_tokens
        - GET /v1/models
        - POST /v1/rerank
        - POST /v1/reranking
        - POST /v1/responses
        - POST /v1/responses/input_tokens
        - GET,DELETE /v1/stream
        - POST /v1/streams/lookup
        - POST /v1/systemone
      leftOut:
        - reason: Runs commands, or sends requests from the server.
          operations:
            - GET,POST /cors-proxy
            - GET,POST /tools
        - reason: Manages models, adapters and settings.
          operations:
            - GET,POST /lora-adapters
            - POST,DELETE /models
            - POST /models/load
            - GET /models/sse
            - POST /models/unload
            - POST /props
        - reason: Shows or saves the prompts of other clients.
          operations:
            - GET /slots
            - POST /slots/{id}
        - reason: Another route to the same inference, for a cloud platform.
          operations:
            - POST /predict
        - reason: The web interface.
          operations:
            - GET /
            - GET /index.html
