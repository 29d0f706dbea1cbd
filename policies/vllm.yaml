# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# vLLM: inference through its OpenAI-compatible API and over gRPC, without administrative routes.
#
# The API key of vLLM protects only paths below /v1, /v2, /inference and /cohere. Other routes need
# no key, although some run inference (/invocations, /pooling) and others stop the engine (/pause).
# This policy denies them, except those that count tokens or report health. The deny rules give
# these denials a name. They also ensure that a permit rule added below them cannot permit such a
# route by accident.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: vllm}
spec:
  failurePolicy: Fail
  rules:
    - name: deny-adapters
      action: deny
      paths: [/v1/load_lora_adapter, /v1/unload_lora_adapter, /adapters, /adapters/**]
    - name: deny-operations
      action: deny
      paths:
        - /pause
        - /resume
        - /is_paused
        - /abort_requests
        - /scale_elastic_ep
        - /is_scaling_elastic_ep
        - /init_weight_transfer_engine
        - /shutdown_weight_transfer_engine
        - /start_weight_update
        - /start_draft_weight_update
        - /update_weights
        - /finish_weight_update
        - /update_weight_version
        - /weight_info
        - /weight_checker
        - /checkpoint/**
        - /v1/fault_tolerance/**
        - /get_world_size
    # These routes exist only with VLLM_SERVER_DEV_MODE or a profiler, which are not for production.
    - name: deny-development
      action: deny
      paths:
        - /server_info
        - /reset_prefix_cache
        - /reset_mm_cache
        - /reset_encoder_cache
        - /sleep
        - /release_kv_cache_memory
        - /wake_up
        - /is_sleeping
        - /collective_rpc
        - /start_profile
        - /stop_profile
    - name: deny-internals
      action: deny
      paths: [/load, /kv_event_sources, /tokenizer_info, /docs, /docs/**, /redoc, /openapi.json]
    # Other routes to inference. They are denied, so that the rules below see all inference
    # requests. If you serve a model for /classify or /pooling, move this path to permit-inference.
    - name: deny-side-doors
      action: deny
      paths: [/invocations, /inference/**, /generative_scoring, /pooling, /classify, /score, /rerank]

    - name: permit-inference
      action: permit
      methods: [POST]
      paths:
        - /v1/chat/completions
        - /v1/chat/completions/batch
        - /v1/completions
        - /v1/embeddings
        - /v1/responses
        - /v1/messages
        - /v1/messages/count_tokens
        - /v1/decisions
        - /v1/systemone
        - /cohere/v2/chat
        - /v1/score
        - /v1/rerank
        - /v2/embed
        - /v2/rerank
        - /v1/audio/transcriptions
        - /v1/audio/translations
      inFlight: cut
      validations:
        # With less time left, the response might be cut off before its first token.
        - name: lease-lasts
          expression: lease.remaining > duration('250ms')
          message: this gate is about to close; try another instance
        # Queries are not recorded, and these routes need none. Anthropic's clients add beta=true.
        - name: no-query
          expression: request.query in ['', 'beta=true']
          message: these routes take no query except beta=true
    - name: permit-realtime
      action: permit
      methods: [GET]
      paths: [/v1/realtime]
      headers: [{name: upgrade, value: websocket}]
      inFlight: cut
    - name: permit-responses
      action: permit
      methods: [GET]
      paths: [/v1/responses/*]
      runs: stored-output
    - name: permit-cancel
      action: permit
      methods: [POST]
      paths: [/v1/responses/*/cancel]
      runs: nothing
    - name: permit-tokens
      action: permit
      methods: [POST]
      paths: [/tokenize, /detokenize]
      runs: nothing
    - name: permit-models
      action: permit
      methods: [GET, HEAD]
      paths: [/v1/models, /v1/models/*]
      runs: nothing
    # This health check runs the model, so the route table does not exempt it.
    - name: permit-probe
      action: permit
      methods: [GET]
      paths: [/health_generate]
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/v1/**, /v2/*, /cohere/v2/chat, /tokenize, /detokenize]
      runs: nothing

    # gRPC. Clients have their own copy of the API, so only tools such as grpcurl need reflection.
    - name: deny-grpc-reflection
      action: deny
      paths:
        - /grpc.reflection.v1.ServerReflection/ServerReflectionInfo
        - /grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo
    - name: deny-grpc-administration
      action: deny
      paths:
        - /vllm.grpc.engine.VllmEngine/Abort
        - /vllm.grpc.engine.VllmEngine/FlushCache
        - /vllm.grpc.engine.VllmEngine/GetLoads
        - /vllm.grpc.engine.VllmEngine/GetServerInfo
        - /vllm.grpc.engine.VllmEngine/StartProfile
        - /vllm.grpc.engine.VllmEngine/StopProfile
        - /vllm.grpc.engine.VllmEngine/SubscribeKvEvents
        - /vllm.Control/Abort
        - /vllm.Control/GetServerInfo
    - name: permit-grpc-inference
      action: permit
      methods: [POST]
      paths:
        - /vllm.Inference/Generate
        - /vllm.Inference/GenerateStream
        - /vllm.grpc.engine.VllmEngine/Generate
        - /vllm.grpc.engine.VllmEngine/Embed
      inFlight: cut
    - name: permit-grpc-metadata
      action: permit
      methods: [POST]
      paths:
        - /vllm.Control/GetModelInfo
        - /vllm.grpc.engine.VllmEngine/GetModelInfo
        - /vllm.grpc.engine.VllmEngine/GetTokenizer
      runs: nothing
    # This stream is silent while the health of the server does not change.
    - name: permit-grpc-health-watch
      action: permit
      methods: [POST]
      paths: [/grpc.health.v1.Health/Watch]
      runs: nothing
      streamTimeout: 24h
  # The agent comes from a header of the trusted proxy, and is empty if it sent none.
  auditAnnotations:
    - {key: agent, valueExpression: request.agent}
    - {key: model, valueExpression: request.model}
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
      - {grpc: /vllm.Inference/Generate, field: "2"}
      - {grpc: /vllm.Inference/Generate, field: "15", means: further}
      - {grpc: /vllm.Inference/GenerateStream, field: "2"}
      - {grpc: /vllm.Inference/GenerateStream, field: "15", means: further}
  tools: none
