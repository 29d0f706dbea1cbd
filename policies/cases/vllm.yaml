# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: vllm}
spec:
  policies: [../vllm.yaml]
  routes: ../vllm.routes.yaml
  defaults: {request: {method: POST, path: /v1/chat/completions, model: small, agent: planner}, lease: {remaining: 3s}}
  cases:
    # What the service is for.
    - {name: chat, expect: {decision: permit, rule: permit-inference, route: model}}
    - {name: completions, given: {request: {path: /v1/completions}}, expect: {decision: permit, rule: permit-inference}}
    - {name: embeddings, given: {request: {path: /v1/embeddings}}, expect: {decision: permit, rule: permit-inference}}
    - {name: responses, given: {request: {path: /v1/responses}}, expect: {decision: permit, rule: permit-inference}}
    - {name: messages of Anthropic's interface, given: {request: {path: /v1/messages}}, expect: {decision: permit, rule: permit-inference}}
    - {name: messages of Anthropic's beta client, given: {request: {path: "/v1/messages?beta=true"}}, expect: {decision: permit, rule: permit-inference}}
    - {name: another query behind beta, given: {request: {path: "/v1/messages?beta=true&note=secret"}}, expect: {decision: deny, clause: no-query}}
    - {name: rerank of Cohere's interface, given: {request: {path: /v2/rerank}}, expect: {decision: permit, rule: permit-inference}}
    - {name: transcription, given: {request: {path: /v1/audio/transcriptions}}, expect: {decision: permit, rule: permit-inference}}
    - {name: a response later, given: {request: {method: GET, path: "/v1/responses/resp_1?stream=true"}}, expect: {decision: permit, rule: permit-responses}}
    - {name: cancel a response, given: {request: {path: /v1/responses/resp_1/cancel}}, expect: {decision: permit, rule: permit-cancel}}
    - {name: tokenize, given: {request: {path: /tokenize}}, expect: {decision: permit, rule: permit-tokens}}
    - {name: list of models, given: {request: {method: GET, path: /v1/models}}, expect: {decision: permit, rule: permit-models}}

    # The end of a lease, and what no record would show.
    - {name: the last quarter of a second, given: {lease: {remaining: 250ms}}, expect: {decision: deny, reason: EG102, rule: permit-inference, clause: lease-lasts, message: this gate is about to close; try another instance}}
    - {name: just before it, given: {lease: {remaining: 251ms}}, expect: {decision: permit}}
    - {name: models do not need long, given: {request: {method: GET, path: /v1/models}, lease: {remaining: 1ms}}, expect: {decision: permit}}
    - {name: no lease left, given: {lease: {remaining: 0}}, expect: {decision: deny, reason: EG102}}
    - {name: chat with a query, given: {request: {query: note=secret}}, expect: {decision: deny, clause: no-query, message: these routes take no query except beta=true}}
    - {name: nobody says who asks, given: {request: {method: POST, model: "", agent: ""}}, expect: {decision: permit}}

    # Everything else.
    - {name: chat by GET, given: {request: {method: GET}}, expect: {decision: deny, reason: EG204}}
    - {name: load an adapter, given: {request: {path: /v1/load_lora_adapter}}, expect: {decision: deny, rule: deny-adapters}}
    - {name: pause, given: {request: {path: /pause}}, expect: {decision: deny, rule: deny-operations}}
    - {name: new weights, given: {request: {path: /update_weights}}, expect: {decision: deny, rule: deny-operations}}
    - {name: sleep, given: {request: {path: "/sleep?level=2"}}, expect: {decision: deny, rule: deny-development}}
    - {name: remote call into the engine, given: {request: {path: /collective_rpc}}, expect: {decision: deny, rule: deny-development}}
    - {name: load of the server, given: {request: {method: GET, path: /load}}, expect: {decision: deny, rule: deny-internals}}
    - {name: interactive documentation, given: {request: {method: GET, path: /docs}}, expect: {decision: deny, rule: deny-internals}}
    - {name: inference by SageMaker's route, given: {request: {path: /invocations}}, expect: {decision: deny, rule: deny-side-doors}}
    - {name: inference by tokens, given: {request: {path: /inference/v1/generate}}, expect: {decision: deny, rule: deny-side-doors}}
    - {name: attack by an encoded letter, given: {request: {path: /paus%65}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a dot segment, given: {request: {path: /v1/../pause}}, expect: {decision: deny, reason: EG302}}

    # Probes, with and without a lease.
    - {name: health without a lease, given: {request: {method: GET, path: /health}, lease: none}, expect: {decision: exempt}}
    - {name: metrics without a lease, given: {request: {method: GET, path: /metrics}, lease: none}, expect: {decision: exempt}}
    - {name: chat without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}

    # Browsers and WebSockets.
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /v1/chat/completions, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}
    - {name: a WebSocket, given: {request: {method: GET, path: /v1/realtime, headers: [{name: Connection, value: upgrade}, {name: Upgrade, value: websocket}]}}, expect: {decision: permit, rule: permit-realtime}}

    # Halts of one model or tool.
    - {name: the halted model, given: {request: {model: big, body: {model: big}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v1/models}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {request: {model: big, body: {model: big}}, halts: ["tool:wipe"]}, expect: {decision: permit}}
    - {name: a cancellation during a halt, given: {request: {path: /v1/responses/resp_1/cancel}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: a header that names another model, given: {request: {model: small, body: {model: big}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}

    # gRPC.
    - {name: gRPC inference, given: {request: {grpc: {method: /vllm.Inference/Generate}}}, expect: {decision: permit, rule: permit-grpc-inference, route: grpc}}
    - {name: a watch of the health during a halt, given: {request: {grpc: {method: /grpc.health.v1.Health/Watch}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-health-watch}}
    - {name: gRPC inference without a lease, given: {request: {grpc: {method: /vllm.Inference/Generate}}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: gRPC health without a lease, given: {request: {grpc: {method: /grpc.health.v1.Health/Check}}, lease: none}, expect: {decision: exempt}}
    - {name: gRPC administration, given: {request: {grpc: {method: /vllm.grpc.engine.VllmEngine/FlushCache}}}, expect: {decision: deny, rule: deny-grpc-administration}}
    - {name: gRPC reflection, given: {request: {grpc: {method: /grpc.reflection.v1.ServerReflection/ServerReflectionInfo}}}, expect: {decision: deny, rule: deny-grpc-reflection}}
    - {name: gRPC metadata during a halt, given: {request: {grpc: {method: /vllm.Control/GetModelInfo}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-metadata}}
    - {name: gRPC inference by the halted model, given: {request: {model: big, grpc: {method: /vllm.Inference/Generate, fields: {"2": big}}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: gRPC inference by the halted adapter, given: {request: {grpc: {method: /vllm.Inference/GenerateStream, model: small, fields: {"15": big}}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: vLLM
      version: "0.35.0"
      checked: source
      source: vllm/entrypoints in the wheel on PyPI; for gRPC, rust/proto of its repository and the wheel smg-grpc-proto
      permitted:
        - POST /cohere/v2/chat
        - POST /detokenize
        - GET /health
        - GET /health_generate
        - GET /metrics
        - GET /ping
        - POST /tokenize
        - POST /v1/audio/transcriptions
        - POST /v1/audio/translations
        - POST /v1/chat/completions
        - POST /v1/chat/completions/batch
        - POST /v1/completions
        - POST /v1/decisions
        - POST /v1/embeddings
        - POST /v1/messages
        - POST /v1/messages/count_tokens
        - GET /v1/models
        - WS /v1/realtime
        - POST /v1/rerank
        - POST /v1/responses
        - GET /v1/responses/{response_id}
        - POST /v1/responses/{response_id}/cancel
        - POST /v1/score
        - POST /v1/systemone
        - POST /v2/embed
        - POST /v2/rerank
        - GET /version
        - GRPC /vllm.Inference/Generate
        - GRPC /vllm.Inference/GenerateStream
        - GRPC /vllm.grpc.engine.VllmEngine/Generate
        - GRPC /vllm.grpc.engine.VllmEngine/Embed
        - GRPC /vllm.Control/GetModelInfo
        - GRPC /vllm.grpc.engine.VllmEngine/GetModelInfo
        - GRPC /vllm.grpc.engine.VllmEngine/GetTokenizer
        - GRPC /grpc.health.v1.Health/Check
        - GRPC /vllm.grpc.engine.VllmEngine/HealthCheck
      leftOut:
        - reason: Pages that describe the API.
          operations:
            - GET /docs
            - GET /openapi.json
            - GET /redoc
        - reason: Changes models.
          operations:
            - POST /checkpoint/prepare
            - POST /checkpoint/restore
            - GET /checkpoint/status
            - POST /finish_weight_update
            - POST /init_weight_transfer_engine
            - POST /shutdown_weight_transfer_engine
            - POST /start_draft_weight_update
            - POST /start_weight_update
            - POST /update_weight_version
            - POST /update_weights
            - POST /v1/load_lora_adapter
            - POST /v1/unload_lora_adapter
            - POST /weight_checker
            - GET /weight_info
        - reason: Runs code in the engine.
          operations:
            - POST /collective_rpc
        - reason: Inference that vLLM's API key does not protect.
          operations:
            - POST /classify
            - POST /generative_scoring
            - POST /invocations
            - POST /pooling
            - POST /rerank
            - POST /score
        - reason: Steps of disaggregated serving, which its other parts call.
          operations:
            - POST /cohere/v2/chat/render
            - POST /inference/v1/abort_requests
            - POST /inference/v1/generate
            - POST /v1/chat/completions/derender
            - POST /v1/chat/completions/render
            - POST /v1/completions/derender
            - POST /v1/completions/render
            - POST /v1/messages/render
            - POST /v1/responses/render
        - reason: Debugging, and internals of the server.
          operations:
            - GET /kv_event_sources
            - GET /load
            - GET /server_info
            - POST /start_profile
            - POST /stop_profile
            - GET /tokenizer_info
        - reason: SageMaker's health check; use GET.
          operations:
            - POST /ping
        - reason: Administration of the server.
          operations:
            - POST /abort_requests
            - GET /get_world_size
            - GET /is_paused
            - POST /is_scaling_elastic_ep
            - GET /is_sleeping
            - POST /pause
            - POST /release_kv_cache_memory
            - POST /reset_encoder_cache
            - POST /reset_mm_cache
            - POST /reset_prefix_cache
            - POST /resume
            - POST /scale_elastic_ep
            - POST /sleep
            - POST /v1/fault_tolerance/apply
            - GET /v1/fault_tolerance/status
            - POST /wake_up
        - reason: Controls the engine over gRPC, or shows its internals.
          operations:
            - GRPC /vllm.grpc.engine.VllmEngine/Abort
            - GRPC /vllm.grpc.engine.VllmEngine/FlushCache
            - GRPC /vllm.grpc.engine.VllmEngine/GetLoads
            - GRPC /vllm.grpc.engine.VllmEngine/GetServerInfo
            - GRPC /vllm.grpc.engine.VllmEngine/StartProfile
            - GRPC /vllm.grpc.engine.VllmEngine/StopProfile
            - GRPC /vllm.grpc.engine.VllmEngine/SubscribeKvEvents
            - GRPC /vllm.Control/Abort
            - GRPC /vllm.Control/GetServerInfo
