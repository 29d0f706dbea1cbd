# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: triton}
spec:
  policies: [../triton.yaml]
  routes: ../triton.routes.yaml
  defaults: {request: {method: POST, path: /v2/models/resnet/infer}, lease: {remaining: 3s}}
  cases:
    - {name: infer, expect: {decision: permit, rule: permit-inference, route: model}}
    - {name: infer by version, given: {request: {path: /v2/models/resnet/versions/3/infer}}, expect: {decision: permit, rule: permit-inference}}
    - {name: infer with binary tensors, given: {request: {headers: [{name: Inference-Header-Content-Length, value: "212"}]}}, expect: {decision: permit, rule: permit-inference}}
    - {name: generate, given: {request: {path: /v2/models/llama/generate}}, expect: {decision: permit, rule: permit-generate}}
    - {name: generate a stream, given: {request: {path: /v2/models/llama/versions/1/generate_stream}}, expect: {decision: permit, rule: permit-generate}}
    - {name: server metadata, given: {request: {method: GET, path: /v2}}, expect: {decision: permit, rule: permit-server-metadata}}
    - {name: statistics of all, given: {request: {method: GET, path: /v2/models/stats}}, expect: {decision: permit, rule: permit-statistics}}
    - {name: statistics of one, given: {request: {method: GET, path: /v2/models/resnet/stats}}, expect: {decision: permit, rule: permit-statistics}}
    - {name: model metadata, given: {request: {method: GET, path: /v2/models/resnet}}, expect: {decision: permit, rule: permit-model-metadata}}
    - {name: model configuration, given: {request: {method: GET, path: /v2/models/resnet/config}}, expect: {decision: permit, rule: permit-model-metadata}}
    - {name: model ready, given: {request: {method: GET, path: /v2/models/resnet/ready}}, expect: {decision: permit, rule: permit-model-ready}}

    - {name: binary tensors without JSON, given: {request: {headers: [{name: inference-header-content-length, value: "0"}]}}, expect: {decision: deny, reason: EG204, clause: binary-header, message: inference-header-content-length must be the length of the JSON}}
    - {name: attack by a length that is none, given: {request: {headers: [{name: inference-header-content-length, value: "0x10"}]}}, expect: {decision: deny, reason: EG203, clause: binary-header}}
    - name: attack by two lengths
      given:
        request:
          headers:
            - {name: inference-header-content-length, value: "10"}
            - {name: inference-header-content-length, value: "20"}
      expect: {decision: deny, reason: EG203, clause: binary-header}
    - {name: a generation at the end of a lease, given: {request: {path: /v2/models/llama/generate}, lease: {remaining: 200ms}}, expect: {decision: deny, reason: EG102, clause: lease-lasts}}
    - {name: load a model, given: {request: {path: /v2/repository/models/resnet/load}}, expect: {decision: deny, rule: deny-repository}}
    - {name: register shared memory, given: {request: {path: /v2/systemsharedmemory/region/x/register}}, expect: {decision: deny, rule: deny-shared-memory}}
    - {name: register device memory, given: {request: {path: /v2/cudasharedmemory/region/x/register}}, expect: {decision: deny, rule: deny-shared-memory}}
    - {name: log settings, given: {request: {path: /v2/logging}}, expect: {decision: deny, rule: deny-settings}}
    - {name: trace settings of a model, given: {request: {path: /v2/models/resnet/trace/setting}}, expect: {decision: deny, rule: deny-settings}}
    - {name: infer by GET, given: {request: {method: GET}}, expect: {decision: deny, reason: EG204}}
    - {name: attack by a dot segment, given: {request: {path: /v2/models/../repository/models/x/load}}, expect: {decision: deny, reason: EG302}}
    - {name: live without a lease, given: {request: {method: GET, path: /v2/health/live}, lease: none}, expect: {decision: exempt}}
    - {name: metrics without a lease, given: {request: {method: GET, path: /metrics}, lease: none}, expect: {decision: exempt}}
    - {name: infer without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: Triton answers no CORS preflights, given: {request: {method: OPTIONS, path: /v2/models/resnet/infer, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: deny, reason: EG204}}

    # Halts of one model or tool.
    - {name: the halted model, given: {request: {path: /v2/models/big/infer}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v2/models/big}, halts: ["model:big"]}, expect: {decision: permit}}
    - {name: inference during the halt of a tool, given: {request: {path: /v2/models/big/infer}, halts: ["tool:wipe"]}, expect: {decision: permit}}

    # gRPC.
    - {name: gRPC inference, given: {request: {grpc: {method: /inference.GRPCInferenceService/ModelInfer}}}, expect: {decision: permit, rule: permit-grpc-inference, route: grpc}}
    - {name: a watch of the health during a halt, given: {request: {grpc: {method: /grpc.health.v1.Health/Watch}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-health-watch}}
    - {name: gRPC inference without a lease, given: {request: {grpc: {method: /inference.GRPCInferenceService/ModelInfer}}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: gRPC health without a lease, given: {request: {grpc: {method: /grpc.health.v1.Health/Check}}, lease: none}, expect: {decision: exempt}}
    - {name: gRPC administration, given: {request: {grpc: {method: /inference.GRPCInferenceService/RepositoryModelLoad}}}, expect: {decision: deny, rule: deny-grpc-administration}}
    - {name: gRPC reflection, given: {request: {grpc: {method: /grpc.reflection.v1.ServerReflection/ServerReflectionInfo}}}, expect: {decision: deny, rule: deny-grpc-reflection}}
    - {name: gRPC metadata during a halt, given: {request: {grpc: {method: /inference.GRPCInferenceService/ModelMetadata}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-metadata}}
    - {name: gRPC inference by the halted model, given: {request: {grpc: {method: /inference.GRPCInferenceService/ModelInfer, fields: {"1": big}}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: a gRPC stream that goes on to the halted model, given: {request: {grpc: {method: /inference.GRPCInferenceService/ModelStreamInfer, model: [small, big]}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: Triton
      version: "2.73.0"
      checked: source
      source: the patterns of src/http_server.cc, compared with those in the wheel tritonfrontend on PyPI; for gRPC, the wheel tritonclient
      permitted:
        - GET /v2
        - GET /v2/health/live
        - GET /v2/health/ready
        - GET /v2/models/{model}
        - GET /v2/models/{model}/versions/{version}
        - GET /v2/models/{model}/ready
        - GET /v2/models/{model}/versions/{version}/ready
        - GET /v2/models/{model}/config
        - GET /v2/models/{model}/versions/{version}/config
        - GET /v2/models/{model}/stats
        - GET /v2/models/{model}/versions/{version}/stats
        - GET /v2/models/stats
        - GET /metrics
        - POST /v2/models/{model}/infer
        - POST /v2/models/{model}/versions/{version}/infer
        - POST /v2/models/{model}/generate
        - POST /v2/models/{model}/versions/{version}/generate
        - POST /v2/models/{model}/generate_stream
        - POST /v2/models/{model}/versions/{version}/generate_stream
        - GRPC /inference.GRPCInferenceService/ServerLive
        - GRPC /inference.GRPCInferenceService/ServerReady
        - GRPC /inference.GRPCInferenceService/ModelInfer
        - GRPC /inference.GRPCInferenceService/ModelStreamInfer
        - GRPC /inference.GRPCInferenceService/ServerMetadata
        - GRPC /inference.GRPCInferenceService/ModelMetadata
        - GRPC /inference.GRPCInferenceService/ModelReady
        - GRPC /inference.GRPCInferenceService/ModelConfig
        - GRPC /inference.GRPCInferenceService/ModelStatistics
        - GRPC /grpc.health.v1.Health/Check
      leftOut:
        - reason: Manages models.
          operations:
            - POST /v2/repository/models/{model}/load
            - POST /v2/repository/models/{model}/unload
            - POST /v2/repository/index
        - reason: Reads and writes the server's shared memory.
          operations:
            - GET /v2/systemsharedmemory/status
            - GET /v2/systemsharedmemory/region/{name}/status
            - POST /v2/systemsharedmemory/region/{name}/register
            - POST /v2/systemsharedmemory/region/{name}/unregister
            - POST /v2/systemsharedmemory/unregister
            - GET /v2/cudasharedmemory/status
            - GET /v2/cudasharedmemory/region/{name}/status
            - POST /v2/cudasharedmemory/region/{name}/register
            - POST /v2/cudasharedmemory/region/{name}/unregister
            - POST /v2/cudasharedmemory/unregister
        - reason: Debugging, and internals of the server.
          operations:
            - GET,POST /v2/logging
            - GET,POST /v2/trace/setting
            - GET,POST /v2/models/{model}/trace/setting
            - GET,POST /v2/models/{model}/versions/{version}/trace/setting
        - reason: Manages models, shared memory and settings over gRPC.
          operations:
            - GRPC /inference.GRPCInferenceService/RepositoryIndex
            - GRPC /inference.GRPCInferenceService/RepositoryModelLoad
            - GRPC /inference.GRPCInferenceService/RepositoryModelUnload
            - GRPC /inference.GRPCInferenceService/SystemSharedMemoryRegister
            - GRPC /inference.GRPCInferenceService/SystemSharedMemoryStatus
            - GRPC /inference.GRPCInferenceService/SystemSharedMemoryUnregister
            - GRPC /inference.GRPCInferenceService/CudaSharedMemoryRegister
            - GRPC /inference.GRPCInferenceService/CudaSharedMemoryStatus
            - GRPC /inference.GRPCInferenceService/CudaSharedMemoryUnregister
            - GRPC /inference.GRPCInferenceService/LogSettings
            - GRPC /inference.GRPCInferenceService/TraceSetting
