# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# Triton: the Open Inference Protocol over HTTP and gRPC, as in kserve-v2.yaml, with Triton's
# extensions.
#
# Requests that load models, register shared memory or change trace settings are denied. Operators
# send them to Triton directly, not through the sidecar.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: triton}
spec:
  failurePolicy: Fail
  rules:
    # The deny rules come first, so that no permit rule below them can permit these routes.
    - name: deny-repository
      action: deny
      paths: [/v2/repository/**]
    - name: deny-shared-memory
      action: deny
      paths: [/v2/systemsharedmemory/**, /v2/cudasharedmemory/**]
    - name: deny-settings
      action: deny
      paths: [/v2/logging, /v2/trace/setting, /v2/models/*/trace/setting]

    - name: permit-inference
      action: permit
      methods: [POST]
      paths: [/v2/models/*/infer, /v2/models/*/versions/*/infer]
      inFlight: cut
      validations:
        # For binary tensors, this header contains the length of the JSON part. If it is not a
        # number or is sent twice, the expression fails and the request is denied with EG203.
        - name: binary-header
          expression: |-
            !('inference-header-content-length' in request.headers)
              || int(request.headers['inference-header-content-length']) > 0
          message: inference-header-content-length must be the length of the JSON
    - name: permit-generate
      action: permit
      methods: [POST]
      paths:
        - /v2/models/*/generate
        - /v2/models/*/generate_stream
        - /v2/models/*/versions/*/generate
        - /v2/models/*/versions/*/generate_stream
      inFlight: cut
      validations:
        # With less time left, the response might be cut off before its first token.
        - name: lease-lasts
          expression: lease.remaining > duration('250ms')
          message: this gate is about to close; try another instance
    - name: permit-server-metadata
      action: permit
      methods: [GET, HEAD]
      paths: [/v2]
      runs: nothing
    - name: permit-statistics
      action: permit
      methods: [GET]
      paths: [/v2/models/stats, /v2/models/*/stats, /v2/models/*/versions/*/stats]
      runs: nothing
    - name: permit-model-metadata
      action: permit
      methods: [GET, HEAD]
      paths:
        - /v2/models/*
        - /v2/models/*/versions/*
        - /v2/models/*/config
        - /v2/models/*/versions/*/config
      runs: nothing
    - name: permit-model-ready
      action: permit
      methods: [GET, HEAD]
      paths: [/v2/models/*/ready, /v2/models/*/versions/*/ready]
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
        - /inference.GRPCInferenceService/RepositoryIndex
        - /inference.GRPCInferenceService/RepositoryModelLoad
        - /inference.GRPCInferenceService/RepositoryModelUnload
        - /inference.GRPCInferenceService/SystemSharedMemoryRegister
        - /inference.GRPCInferenceService/SystemSharedMemoryStatus
        - /inference.GRPCInferenceService/SystemSharedMemoryUnregister
        - /inference.GRPCInferenceService/CudaSharedMemoryRegister
        - /inference.GRPCInferenceService/CudaSharedMemoryStatus
        - /inference.GRPCInferenceService/CudaSharedMemoryUnregister
        - /inference.GRPCInferenceService/LogSettings
        - /inference.GRPCInferenceService/TraceSetting
    - name: permit-grpc-inference
      action: permit
      methods: [POST]
      paths:
        - /inference.GRPCInferenceService/ModelInfer
        - /inference.GRPCInferenceService/ModelStreamInfer
      inFlight: cut
    - name: permit-grpc-metadata
      action: permit
      methods: [POST]
      paths:
        - /inference.GRPCInferenceService/ServerMetadata
        - /inference.GRPCInferenceService/ModelMetadata
        - /inference.GRPCInferenceService/ModelReady
        - /inference.GRPCInferenceService/ModelConfig
        - /inference.GRPCInferenceService/ModelStatistics
      runs: nothing
    # This stream is silent while the health of the server does not change.
    - name: permit-grpc-health-watch
      action: permit
      methods: [POST]
      paths: [/grpc.health.v1.Health/Watch]
      runs: nothing
      streamTimeout: 24h
  auditAnnotations:
    - {key: agent, valueExpression: request.agent}
  model:
    maxBytes: 64KiB
    sources:
      - {path: "/v2/models/{model}/**"}
      - {grpc: /inference.GRPCInferenceService/ModelInfer, field: "1"}
      - {grpc: /inference.GRPCInferenceService/ModelStreamInfer, field: "1"}
  tools: none
