# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: openai}
spec:
  policies: [../openai.yaml]
  routes: ../openai.routes.yaml
  defaults: {request: {method: POST, path: /v1/chat/completions}, lease: live}
  cases:
    # What the service is for.
    - {name: chat, expect: {decision: permit, rule: permit-inference, route: model}}
    - {name: chat with a query, given: {request: {path: "/v1/chat/completions?trace=1"}}, expect: {decision: permit}}
    - {name: completions, given: {request: {path: /v1/completions}}, expect: {decision: permit, rule: permit-inference}}
    - {name: embeddings, given: {request: {path: /v1/embeddings}}, expect: {decision: permit, rule: permit-inference}}
    - {name: responses, given: {request: {path: /v1/responses}}, expect: {decision: permit, rule: permit-inference}}
    - {name: score, given: {request: {path: /v1/score}}, expect: {decision: permit, rule: permit-inference}}
    - {name: rerank, given: {request: {path: /v1/rerank}}, expect: {decision: permit, rule: permit-inference}}
    - {name: transcription, given: {request: {path: /v1/audio/transcriptions}}, expect: {decision: permit, rule: permit-inference}}
    - {name: list of models, given: {request: {method: GET, path: /v1/models}}, expect: {decision: permit, rule: permit-models}}
    - {name: one model, given: {request: {method: GET, path: /v1/models/llama-3.1-8b}}, expect: {decision: permit, rule: permit-models}}
    - {name: a model of an organisation, given: {request: {method: GET, path: /v1/models/Qwen/Qwen3-0.6B}}, expect: {decision: permit, rule: permit-models}}
    - {name: messages of Anthropic's beta client, given: {request: {path: "/v1/messages?beta=true"}}, expect: {decision: permit, rule: permit-inference}}
    - {name: a response later, given: {request: {method: GET, path: /v1/responses/resp_1}}, expect: {decision: permit, rule: permit-responses}}
    - {name: cancel a response, given: {request: {path: /v1/responses/resp_1/cancel}}, expect: {decision: permit, rule: permit-cancel}}

    # Other methods on the same paths.
    - {name: chat by GET, given: {request: {method: GET}}, expect: {decision: deny, reason: EG204}}
    - {name: models by DELETE, given: {request: {method: DELETE, path: /v1/models/llama}}, expect: {decision: deny, reason: EG204}}

    # Operator routes.
    - {name: load an adapter, given: {request: {path: /v1/load_lora_adapter}}, expect: {decision: deny, reason: EG204, rule: deny-lora}}
    - {name: unload an adapter, given: {request: {path: /v1/unload_lora_adapter}}, expect: {decision: deny, reason: EG204, rule: deny-lora}}
    - {name: sleep, given: {request: {path: "/sleep?level=2"}}, expect: {decision: deny, reason: EG204, rule: deny-sleep}}
    - {name: wake up, given: {request: {path: /wake_up}}, expect: {decision: deny, rule: deny-sleep}}
    - {name: pause, given: {request: {path: /pause}}, expect: {decision: deny, rule: deny-sleep}}
    - {name: resume, given: {request: {path: /resume}}, expect: {decision: deny, rule: deny-sleep}}
    - {name: reset of the prefix cache, given: {request: {path: /reset_prefix_cache}}, expect: {decision: deny, rule: deny-cache}}
    - {name: profiler on, given: {request: {path: /start_profile}}, expect: {decision: deny, rule: deny-profiler}}
    - {name: profiler off, given: {request: {path: /stop_profile}}, expect: {decision: deny, rule: deny-profiler}}
    - {name: server info by GET, given: {request: {method: GET, path: /server_info}}, expect: {decision: deny, rule: deny-internals}}
    - {name: remote call into the engine, given: {request: {path: /collective_rpc}}, expect: {decision: deny, rule: deny-internals}}
    - {name: interactive documentation, given: {request: {method: GET, path: /docs}}, expect: {decision: deny, rule: deny-api-docs}}
    - {name: a route that nobody named, given: {request: {path: /v1/files}}, expect: {decision: deny, reason: EG204}}

    # The same path in other bytes is another path, and none that anybody permitted.
    - {name: attack by an encoded letter, given: {request: {path: /v1/chat/%63ompletions}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by an encoded slash, given: {request: {path: /v1%2Fchat/completions}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a dot segment, given: {request: {path: /v1/audio/../load_lora_adapter}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a dot segment in the wildcard, given: {request: {path: /v1/audio/..}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by an encoded dot segment, given: {request: {path: "/v1/audio/%2e%2e"}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a single dot, given: {request: {path: /v1/./chat/completions}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a double slash, given: {request: {path: /v1//chat/completions}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a leading double slash, given: {request: {path: //sleep}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a path parameter, given: {request: {path: /v1/audio/speech;x=1}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a backslash, given: {request: {path: '/v1/audio\sleep'}}, expect: {decision: deny, reason: EG001}}
    - {name: trailing slash, given: {request: {path: /v1/chat/completions/}}, expect: {decision: deny, reason: EG204}}
    - {name: upper case, given: {request: {path: /V1/CHAT/COMPLETIONS}}, expect: {decision: deny, reason: EG204}}
    - {name: wildcard stands for one segment, given: {request: {path: /v1/audio/a/b}}, expect: {decision: deny, reason: EG204}}
    - {name: wildcard stands for no empty segment, given: {request: {path: /v1/audio/}}, expect: {decision: deny, reason: EG204}}

    # Health and metrics, with and without a lease.
    - {name: health, given: {request: {method: GET, path: /health}}, expect: {decision: exempt}}
    - {name: health without a lease, given: {request: {method: GET, path: /health}, lease: none}, expect: {decision: exempt}}
    - {name: metrics by HEAD without a lease, given: {request: {method: HEAD, path: /metrics}, lease: none}, expect: {decision: exempt}}
    - {name: health by POST, given: {request: {path: /health}}, expect: {decision: deny, reason: EG204}}
    - {name: attack on health by a query, given: {request: {method: GET, path: "/health?x=/v1/completions"}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: attack on health by a dot segment, given: {request: {method: GET, path: /health/../v1/models}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: attack on health by a double slash, given: {request: {method: GET, path: //health}, lease: none}, expect: {decision: deny, reason: EG905}}

    # No lease: nothing else is looked at.
    - {name: chat without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: sleep without a lease, given: {request: {path: /sleep}, lease: none}, expect: {decision: deny, reason: EG905}}

    # Browsers and WebSockets.
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /v1/chat/completions, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}
    - {name: a preflight for an operator route, given: {request: {method: OPTIONS, path: /v1/load_lora_adapter, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: deny, rule: deny-lora}}
    - {name: a WebSocket, given: {request: {method: GET, path: "/v1/realtime?model=small", headers: [{name: Connection, value: upgrade}, {name: Upgrade, value: websocket}]}}, expect: {decision: permit, rule: permit-realtime}}

    # Halts of one model or tool.
    - {name: the halted model, given: {request: {body: {model: big}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v1/models}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {request: {body: {model: big}}, halts: ["tool:wipe"]}, expect: {decision: permit}}
    - {name: a cancellation during a halt, given: {request: {path: /v1/responses/resp_1/cancel}, halts: ["model:big"]}, expect: {decision: permit}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: transformers serve
      version: "5.27.1"
      checked: running
      source: transformers/cli/serving/server.py in the wheel on PyPI
      permitted:
        - POST /v1/chat/completions
        - POST /v1/completions
        - POST /v1/responses
        - POST /v1/systemone
        - POST /v1/audio/transcriptions
        - GET,OPTIONS /v1/models
        - GET /health
      leftOut:
        - reason: Changes models.
          operations:
            - POST /load_model
            - POST /reset
