# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# SGLang: inference through its own API and those of OpenAI, Anthropic and Ollama, also over gRPC.
#
# The server has about 50 routes for administration on the same port. Requests that no rule permits
# are denied. The deny rules name the most dangerous routes.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: sglang}
spec:
  failurePolicy: Fail
  rules:
    # The deny rules come first, so that no permit rule below them can permit these routes.
    - name: deny-model-changes
      action: deny
      paths:
        - /update_weights_from_disk
        - /update_weights_from_tensor
        - /update_weights_from_distributed
        - /update_weights_from_ipc
        - /plugin_weight_update
        - /load_lora_adapter
        - /load_lora_adapter_from_tensors
        - /unload_lora_adapter
        - /checkpoint/**
    - name: deny-internals
      action: deny
      paths:
        - /server_info
        - /get_server_info
        - /set_internal_state
        - /get_weights_by_name
        - /dumper/**
    - name: deny-api-docs
      action: deny
      paths: [/docs, /docs/**, /redoc, /openapi.json]

    - name: permit-inference
      action: permit
      methods: [POST, PUT]
      paths:
        - /generate
        - /encode
        - /classify
        - /v1/chat/completions
        - /v1/completions
        - /v1/embeddings
        - /v1/responses
        - /v1/messages
        - /v1/classify
        - /v1/score
        - /v1/rerank
        - /v1/decisions
        - /v1/systemone
        - /v1/audio/transcriptions
        - /v2/embed
        - /api/chat
        - /api/generate
      inFlight: cut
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
    - name: permit-sessions
      action: permit
      methods: [GET, POST]
      paths: [/open_session, /close_session]
      runs: nothing
    - name: permit-text
      action: permit
      methods: [POST]
      paths:
        - /tokenize
        - /detokenize
        - /v1/tokenize
        - /v1/detokenize
        - /v1/messages/count_tokens
        - /parse_function_call
        - /separate_reasoning
      runs: nothing
    - name: permit-model
      action: permit
      methods: [POST]
      paths: [/api/show]
      runs: nothing
    - name: permit-models
      action: permit
      methods: [GET, HEAD]
      paths: [/, /v1/models, /v1/models/**, /model_info, /get_model_info, /api/tags]
      runs: nothing
    # This health check always runs the model, so the route table does not exempt it.
    - name: permit-probe
      action: permit
      methods: [GET]
      paths: [/health_generate]
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/generate, /encode, /classify, /tokenize, /detokenize, /v1/**, /v2/embed, /api/*]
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
        - /sglang.api.v1.SglangService/UpdateWeightsFromDisk
        - /sglang.api.v1.SglangService/UpdateWeightsFromTensor
        - /sglang.api.v1.SglangService/UpdateWeightsFromDistributed
        - /sglang.api.v1.SglangService/UpdateWeightsFromIpc
        - /sglang.api.v1.SglangService/PluginWeightUpdate
        - /sglang.api.v1.SglangService/LoadLoraAdapter
        - /sglang.api.v1.SglangService/LoadLoraAdapterFromTensors
        - /sglang.api.v1.SglangService/UnloadLoraAdapter
        - /sglang.api.v1.SglangService/GetServerInfo
        - /sglang.api.v1.SglangService/SetInternalState
        - /sglang.api.v1.SglangService/GetWeightsByName
        - /sglang.grpc.scheduler.SglangScheduler/LoadLoRAAdapter
        - /sglang.grpc.scheduler.SglangScheduler/UnloadLoRAAdapter
        - /sglang.grpc.scheduler.SglangScheduler/GetServerInfo
    - name: permit-grpc-inference
      action: permit
      methods: [POST]
      paths:
        - /sglang.api.v1.SglangService/Generate
        - /sglang.api.v1.SglangService/OpenAiChatCompletions
        - /sglang.api.v1.SglangService/OpenAiStreamChatCompletions
        - /sglang.api.v1.SglangService/OpenAiCompletions
        - /sglang.api.v1.SglangService/OpenAiStreamCompletions
        - /sglang.api.v1.SglangService/OpenAiEmbeddings
        - /sglang.api.v1.SglangService/OpenAiResponses
        - /sglang.api.v1.SglangService/OpenAiClassify
        - /sglang.api.v1.SglangService/OpenAiScore
        - /sglang.api.v1.SglangService/OpenAiRerank
        - /sglang.api.v1.SglangService/AnthropicMessages
        - /sglang.api.v1.SglangService/AnthropicStreamMessages
        - /sglang.api.v1.SglangService/OllamaChat
        - /sglang.api.v1.SglangService/OllamaGenerate
        - /sglang.grpc.scheduler.SglangScheduler/Generate
        - /sglang.grpc.scheduler.SglangScheduler/Embed
        - /sglang.runtime.v1.SglangService/Generate
        - /sglang.runtime.v1.SglangService/TextGenerate
        - /sglang.runtime.v1.SglangService/Embed
        - /sglang.runtime.v1.SglangService/TextEmbed
        - /sglang.runtime.v1.SglangService/Classify
        - /sglang.runtime.v1.SglangService/ChatComplete
        - /sglang.runtime.v1.SglangService/Complete
        - /sglang.runtime.v1.SglangService/OpenAIEmbed
      inFlight: cut
    - name: permit-grpc-metadata
      action: permit
      methods: [POST]
      paths:
        - /sglang.api.v1.SglangService/GetModelInfo
        - /sglang.api.v1.SglangService/ListModels
        - /sglang.api.v1.SglangService/OpenAiListModels
        - /sglang.api.v1.SglangService/OpenAiTokenize
        - /sglang.api.v1.SglangService/OpenAiDetokenize
        - /sglang.api.v1.SglangService/Detokenize
        - /sglang.api.v1.SglangService/AnthropicCountTokens
        - /sglang.api.v1.SglangService/OllamaShow
        - /sglang.api.v1.SglangService/OllamaTags
        - /sglang.api.v1.SglangService/OpenSession
        - /sglang.api.v1.SglangService/CloseSession
        - /sglang.api.v1.SglangService/ParseFunctionCall
        - /sglang.api.v1.SglangService/SeparateReasoning
        - /sglang.grpc.scheduler.SglangScheduler/GetModelInfo
        - /sglang.grpc.scheduler.SglangScheduler/GetTokenizer
        - /sglang.runtime.v1.SglangService/GetModelInfo
        - /sglang.runtime.v1.SglangService/ListModels
        - /sglang.runtime.v1.SglangService/Tokenize
        - /sglang.runtime.v1.SglangService/Detokenize
      runs: nothing
    # This stream is silent while the health of the server does not change.
    - name: permit-grpc-health-watch
      action: permit
      methods: [POST]
      paths: [/grpc.health.v1.Health/Watch]
      runs: nothing
      streamTimeout: 24h
    # These health checks can generate a token, so the route table does not exempt them.
    - name: permit-grpc-probe
      action: permit
      methods: [POST]
      paths:
        - /sglang.api.v1.SglangService/HealthCheck
        - /sglang.grpc.scheduler.SglangScheduler/HealthCheck
        - /sglang.runtime.v1.SglangService/HealthCheck
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
      - {body: lora_path, means: further}
      - {grpc: /sglang.grpc.scheduler.SglangScheduler/Generate, field: "15", means: further}
      - {grpc: /sglang.runtime.v1.SglangService/Generate, field: "8", means: further}
      - {grpc: /sglang.runtime.v1.SglangService/TextGenerate, field: "9", means: further}
      - {grpc: /sglang.runtime.v1.SglangService/ChatComplete, field: "1", json: model}
      - {grpc: /sglang.runtime.v1.SglangService/ChatComplete, field: "1", json: lora_path, means: further}
      - {grpc: /sglang.runtime.v1.SglangService/Complete, field: "1", json: model}
      - {grpc: /sglang.runtime.v1.SglangService/Complete, field: "1", json: lora_path, means: further}
      - {grpc: /sglang.runtime.v1.SglangService/OpenAIEmbed, field: "1", json: model}
      - {grpc: /sglang.runtime.v1.SglangService/OpenAIEmbed, field: "1", json: lora_path, means: further}
    # A request chooses an adapter with the name BASE:ADAPTER.
    separator: ":"
    # SGLang runs its model under any name, so the route table has to name the model.
    onlyListed: true
  tools: none
