# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: sglang}
spec:
  policies: [../sglang.yaml]
  routes: ../sglang.routes.yaml
  defaults: {request: {method: POST, path: /generate}}
  cases:
    - {name: inference, expect: {decision: permit, rule: permit-inference}}
    - {name: inference without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: health without a lease, given: {request: {method: GET, path: /ready}, lease: none}, expect: {decision: exempt}}
    - {name: new weights, given: {request: {path: /update_weights_from_tensor}}, expect: {decision: deny, rule: deny-model-changes}}
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /v1/chat/completions, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}
    - {name: a WebSocket, given: {request: {method: GET, path: /v1/realtime, headers: [{name: Connection, value: upgrade}, {name: Upgrade, value: websocket}]}}, expect: {decision: permit, rule: permit-realtime}}

    # Halts of one model or tool.
    - {name: the halted model, given: {request: {body: {model: big}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v1/models}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {request: {body: {model: big}}, halts: ["tool:wipe"]}, expect: {decision: permit}}
    - {name: a cancellation during a halt, given: {request: {path: /v1/responses/resp_1/cancel}, halts: ["model:big"]}, expect: {decision: permit}}

    # gRPC.
    - {name: gRPC inference, given: {request: {grpc: {method: /sglang.api.v1.SglangService/Generate}}}, expect: {decision: permit, rule: permit-grpc-inference, route: grpc}}
    - {name: a watch of the health during a halt, given: {request: {grpc: {method: /grpc.health.v1.Health/Watch}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-health-watch}}
    - {name: gRPC inference without a lease, given: {request: {grpc: {method: /sglang.api.v1.SglangService/Generate}}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: gRPC health without a lease, given: {request: {grpc: {method: /grpc.health.v1.Health/Check}}, lease: none}, expect: {decision: exempt}}
    - {name: gRPC administration, given: {request: {grpc: {method: /sglang.api.v1.SglangService/UpdateWeightsFromDisk}}}, expect: {decision: deny, rule: deny-grpc-administration}}
    - {name: gRPC reflection, given: {request: {grpc: {method: /grpc.reflection.v1.ServerReflection/ServerReflectionInfo}}}, expect: {decision: deny, rule: deny-grpc-reflection}}
    - {name: gRPC metadata during a halt, given: {request: {grpc: {method: /sglang.api.v1.SglangService/GetModelInfo}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-metadata}}
    - {name: gRPC inference by the halted model, given: {request: {grpc: {method: /sglang.api.v1.SglangService/Generate}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: the gRPC health check of the server without a lease, given: {request: {grpc: {method: /sglang.api.v1.SglangService/HealthCheck}}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: the gRPC health check of the scheduler without a lease, given: {request: {grpc: {method: /sglang.grpc.scheduler.SglangScheduler/HealthCheck}}, lease: none}, expect: {decision: deny, reason: EG905}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: SGLang
      version: "1.0.1"
      checked: source
      source: sglang/srt/entrypoints in the wheel on PyPI; for gRPC, the methods in its Rust server and in the wheel smg-grpc-proto
      permitted:
        - GET,HEAD /
        - POST /api/chat
        - POST /api/generate
        - POST /api/show
        - GET /api/tags
        - POST,PUT /classify
        - GET,POST /close_session
        - POST /detokenize
        - POST,PUT /encode
        - POST,PUT /generate
        - GET /get_model_info
        - GET /health
        - GET /health_generate
        - GET /metrics
        - GET /model_info
        - GET,POST /open_session
        - POST /parse_function_call
        - GET /ping
        - GET /ready
        - POST /separate_reasoning
        - POST /tokenize
        - POST /v1/audio/transcriptions
        - POST /v1/chat/completions
        - POST /v1/classify
        - POST /v1/completions
        - POST /v1/decisions
        - POST /v1/detokenize
        - POST /v1/embeddings
        - POST /v1/messages
        - POST /v1/messages/count_tokens
        - GET /v1/models
        - GET /v1/models/{model:path}
        - WS /v1/realtime
        - POST,PUT /v1/rerank
        - POST /v1/responses
        - GET /v1/responses/{response_id}
        - POST /v1/responses/{response_id}/cancel
        - POST /v1/score
        - POST /v1/systemone
        - POST /v1/tokenize
        - POST /v2/embed
        - GRPC /sglang.api.v1.SglangService/Generate
        - GRPC /sglang.api.v1.SglangService/OpenAiChatCompletions
        - GRPC /sglang.api.v1.SglangService/OpenAiStreamChatCompletions
        - GRPC /sglang.api.v1.SglangService/OpenAiCompletions
        - GRPC /sglang.api.v1.SglangService/OpenAiStreamCompletions
        - GRPC /sglang.api.v1.SglangService/OpenAiEmbeddings
        - GRPC /sglang.api.v1.SglangService/OpenAiResponses
        - GRPC /sglang.api.v1.SglangService/OpenAiClassify
        - GRPC /sglang.api.v1.SglangService/OpenAiScore
        - GRPC /sglang.api.v1.SglangService/OpenAiRerank
        - GRPC /sglang.api.v1.SglangService/AnthropicMessages
        - GRPC /sglang.api.v1.SglangService/AnthropicStreamMessages
        - GRPC /sglang.api.v1.SglangService/OllamaChat
        - GRPC /sglang.api.v1.SglangService/OllamaGenerate
        - GRPC /sglang.api.v1.SglangService/GetModelInfo
        - GRPC /sglang.api.v1.SglangService/ListModels
        - GRPC /sglang.api.v1.SglangService/OpenAiListModels
        - GRPC /sglang.api.v1.SglangService/OpenAiTokenize
        - GRPC /sglang.api.v1.SglangService/OpenAiDetokenize
        - GRPC /sglang.api.v1.SglangService/Detokenize
        - GRPC /sglang.api.v1.SglangService/AnthropicCountTokens
        - GRPC /sglang.api.v1.SglangService/OllamaShow
        - GRPC /sglang.api.v1.SglangService/OllamaTags
        - GRPC /sglang.api.v1.SglangService/OpenSession
        - GRPC /sglang.api.v1.SglangService/CloseSession
        - GRPC /sglang.api.v1.SglangService/ParseFunctionCall
        - GRPC /sglang.api.v1.SglangService/SeparateReasoning
        - GRPC /sglang.grpc.scheduler.SglangScheduler/Generate
        - GRPC /sglang.grpc.scheduler.SglangScheduler/Embed
        - GRPC /sglang.grpc.scheduler.SglangScheduler/GetModelInfo
        - GRPC /sglang.grpc.scheduler.SglangScheduler/GetTokenizer
        - GRPC /sglang.api.v1.SglangService/HealthCheck
        - GRPC /sglang.grpc.scheduler.SglangScheduler/HealthCheck
        - GRPC /grpc.health.v1.Health/Check
      leftOut:
        - reason: Pages that describe the API.
          operations:
            - GET /docs
            - GET /openapi.json
            - GET /redoc
        - reason: Changes or reads models.
          operations:
            - POST /add_external_corpus
            - POST /begin_weight_update
            - POST /checkpoint/prepare
            - POST /checkpoint/restore
            - GET /checkpoint/status
            - POST /destroy_weights_update_group
            - POST /end_weight_update
            - GET,POST /get_weights_by_name
            - POST /init_weights_send_group_for_remote_instance
            - POST /init_weights_update_group
            - GET /list_external_corpora
            - POST /load_lora_adapter
            - POST /load_lora_adapter_from_tensors
            - POST /plugin_weight_update
            - POST /remove_external_corpus
            - POST /send_weights_to_remote_instance
            - POST /unload_lora_adapter
            - POST /update_weight_version
            - POST /update_weights_from_disk
            - POST /update_weights_from_distributed
            - POST /update_weights_from_ipc
            - POST /update_weights_from_tensor
            - GET,POST /weights_checker
        - reason: Another route to the same inference, for a cloud platform.
          operations:
            - POST /invocations
            - POST /vertex_generate
        - reason: Debugging, and internals of the server.
          operations:
            - GET,POST /configure_logging
            - GET,POST /dump_expert_distribution_record
            - POST /dumper/{method}
            - GET /get_hicache_l3_cache_layout
            - GET /get_remote_instance_transfer_engine_info
            - GET /get_server_info
            - GET /remote_instance_transfer_engine_info
            - GET /server_info
            - GET,POST /set_trace_level
            - GET,POST /start_expert_distribution_record
            - GET,POST /start_profile
            - GET,POST /stop_expert_distribution_record
            - GET,POST /stop_profile
            - GET /v1/loads
        - reason: Administration of the server.
          operations:
            - POST /abort_request
            - POST /continue_generation
            - GET,POST /flush_cache
            - GET,POST /freeze_gc
            - GET,PUT,DELETE /hicache/storage-backend
            - POST /hicache/storage-backend/clear
            - GET /is_scaling_elastic_ep
            - POST /pause_generation
            - POST /pd_role_switch
            - GET,POST /release_memory_occupation
            - GET,POST /resume_memory_occupation
            - POST /scale_elastic_ep
            - POST,PUT /set_internal_state
            - GET,POST /slow_down
            - PUT,DELETE /unified-cache/external-linker
        - reason: Administration and internals over gRPC.
          operations:
            - GRPC /sglang.api.v1.SglangService/Abort
            - GRPC /sglang.api.v1.SglangService/AddExternalCorpus
            - GRPC /sglang.api.v1.SglangService/AttachHiCacheStorage
            - GRPC /sglang.api.v1.SglangService/BeginWeightUpdate
            - GRPC /sglang.api.v1.SglangService/ClearHiCacheStorage
            - GRPC /sglang.api.v1.SglangService/ConfigureLogging
            - GRPC /sglang.api.v1.SglangService/ContinueGeneration
            - GRPC /sglang.api.v1.SglangService/DestroyWeightsUpdateGroup
            - GRPC /sglang.api.v1.SglangService/DetachHiCacheStorage
            - GRPC /sglang.api.v1.SglangService/DumpExpertDistributionRecord
            - GRPC /sglang.api.v1.SglangService/DumperControl
            - GRPC /sglang.api.v1.SglangService/EndWeightUpdate
            - GRPC /sglang.api.v1.SglangService/FreezeGc
            - GRPC /sglang.api.v1.SglangService/GetElasticEpState
            - GRPC /sglang.api.v1.SglangService/GetHiCacheStorage
            - GRPC /sglang.api.v1.SglangService/GetRemoteInstanceTransferEngineInfo
            - GRPC /sglang.api.v1.SglangService/GetServerInfo
            - GRPC /sglang.api.v1.SglangService/GetWeightsByName
            - GRPC /sglang.api.v1.SglangService/InitWeightsSendGroupForRemoteInstance
            - GRPC /sglang.api.v1.SglangService/InitWeightsUpdateGroup
            - GRPC /sglang.api.v1.SglangService/ListExternalCorpora
            - GRPC /sglang.api.v1.SglangService/LoadLoraAdapter
            - GRPC /sglang.api.v1.SglangService/LoadLoraAdapterFromTensors
            - GRPC /sglang.api.v1.SglangService/PauseGeneration
            - GRPC /sglang.api.v1.SglangService/PdRoleSwitch
            - GRPC /sglang.api.v1.SglangService/PluginWeightUpdate
            - GRPC /sglang.api.v1.SglangService/ReleaseMemoryOccupation
            - GRPC /sglang.api.v1.SglangService/RemoveExternalCorpus
            - GRPC /sglang.api.v1.SglangService/ResumeMemoryOccupation
            - GRPC /sglang.api.v1.SglangService/ScaleElasticEp
            - GRPC /sglang.api.v1.SglangService/SendWeightsToRemoteInstance
            - GRPC /sglang.api.v1.SglangService/SetInternalState
            - GRPC /sglang.api.v1.SglangService/SlowDown
            - GRPC /sglang.api.v1.SglangService/StartExpertDistributionRecord
            - GRPC /sglang.api.v1.SglangService/StartProfile
            - GRPC /sglang.api.v1.SglangService/StopExpertDistributionRecord
            - GRPC /sglang.api.v1.SglangService/StopProfile
            - GRPC /sglang.api.v1.SglangService/UnloadLoraAdapter
            - GRPC /sglang.api.v1.SglangService/UpdateWeightVersion
            - GRPC /sglang.api.v1.SglangService/UpdateWeightsFromDisk
            - GRPC /sglang.api.v1.SglangService/UpdateWeightsFromDistributed
            - GRPC /sglang.api.v1.SglangService/UpdateWeightsFromIpc
            - GRPC /sglang.api.v1.SglangService/UpdateWeightsFromTensor
            - GRPC /sglang.grpc.scheduler.SglangScheduler/Abort
            - GRPC /sglang.grpc.scheduler.SglangScheduler/FlushCache
            - GRPC /sglang.grpc.scheduler.SglangScheduler/GetLoads
            - GRPC /sglang.grpc.scheduler.SglangScheduler/GetServerInfo
            - GRPC /sglang.grpc.scheduler.SglangScheduler/ListLoadedLoRAAdapters
            - GRPC /sglang.grpc.scheduler.SglangScheduler/LoadLoRAAdapter
            - GRPC /sglang.grpc.scheduler.SglangScheduler/StartProfile
            - GRPC /sglang.grpc.scheduler.SglangScheduler/StopProfile
            - GRPC /sglang.grpc.scheduler.SglangScheduler/SubscribeKvEvents
            - GRPC /sglang.grpc.scheduler.SglangScheduler/UnloadLoRAAdapter
