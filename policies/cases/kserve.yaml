# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: kserve}
spec:
  policies: [../kserve.yaml]
  routes: ../kserve.routes.yaml
  defaults: {request: {method: POST, path: "/v1/models/iris:predict"}}
  cases:
    - {name: inference, expect: {decision: permit, rule: permit-inference}}
    - {name: inference without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: health without a lease, given: {request: {method: GET, path: /}, lease: none}, expect: {decision: exempt}}
    - {name: load a model, given: {request: {path: /v2/repository/models/iris/load}}, expect: {decision: deny, rule: deny-repository}}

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
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: KServe
      version: "0.21.0"
      checked: running
      source: kserve/protocol in the wheel on PyPI
      permitted:
        - GET /v2
        - GET /v2/health/live
        - GET /v2/health/ready
        - GET /v2/models/{model}
        - GET /v2/models/{model}/versions/{version}
        - GET /v2/models/{model}/ready
        - GET /v2/models/{model}/versions/{version}/ready
        - GET /v2/models
        - GET /
        - GET /metrics
        - GET /v1/models
        - GET /v1/models/{model}
        - GET /openai/v1/models
        - GET /openai/v1/models/{model}
        - GET /v1/timeseries/models
        - POST /v2/models/{model}/infer
        - POST /v2/models/{model}/versions/{version}/infer
        - POST /v1/models/{model}:predict
        - POST /v1/models/{model}:explain
        - POST /openai/v1/chat/completions
        - POST /openai/v1/completions
        - POST /openai/v1/embeddings
        - POST /openai/v1/rerank
        - POST /v1/timeseries/forecast
        - GRPC /inference.GRPCInferenceService/ServerLive
        - GRPC /inference.GRPCInferenceService/ServerReady
        - GRPC /inference.GRPCInferenceService/ModelInfer
        - GRPC /inference.GRPCInferenceService/ServerMetadata
        - GRPC /inference.GRPCInferenceService/ModelMetadata
        - GRPC /inference.GRPCInferenceService/ModelReady
      leftOut:
        - reason: Changes models.
          operations:
            - POST /v2/repository/models/{model}/load
            - POST /v2/repository/models/{model}/unload
        - reason: Pages that describe the API.
          operations:
            - GET /docs
            - GET /openapi.json
        - reason: Manages models over gRPC.
          operations:
            - GRPC /inference.GRPCInferenceService/RepositoryModelLoad
            - GRPC /inference.GRPCInferenceService/RepositoryModelUnload
