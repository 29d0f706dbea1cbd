# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# KServe's model server in Python: its protocols V1 and V2, and its routes for OpenAI clients and
# time series. V2 is also permitted over gRPC. For other servers with V2, see kserve-v2.yaml.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: kserve}
spec:
  failurePolicy: Fail
  rules:
    # The deny rules come first, so that no permit rule below them can permit these routes.
    - name: deny-repository
      action: deny
      paths: [/v2/repository/**]
    - name: deny-api-docs
      action: deny
      paths: [/docs, /docs/**, /redoc, /openapi.json]

    # The first path stands for /v1/models/NAME:predict and /v1/models/NAME:explain.
    - name: permit-inference
      action: permit
      methods: [POST]
      paths:
        - /v1/models/*
        - /v2/models/*/infer
        - /v2/models/*/versions/*/infer
        - /openai/v1/chat/completions
        - /openai/v1/completions
        - /openai/v1/embeddings
        - /openai/v1/rerank
        - /v1/timeseries/forecast
      inFlight: cut
    - name: permit-metadata
      action: permit
      methods: [GET, HEAD]
      paths:
        - /v1/models
        - /v1/models/*
        - /v2
        - /v2/models
        - /v2/models/*
        - /v2/models/*/versions/*
        - /v2/models/*/ready
        - /v2/models/*/versions/*/ready
        - /openai/v1/models
        - /openai/v1/models/*
        - /v1/timeseries/models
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
    - name: permit-grpc-inference
      action: permit
      methods: [POST]
      paths: [/inference.GRPCInferenceService/ModelInfer]
      inFlight: cut
    - name: permit-grpc-metadata
      action: permit
      methods: [POST]
      paths:
        - /inference.GRPCInferenceService/ServerMetadata
        - /inference.GRPCInferenceService/ModelMetadata
        - /inference.GRPCInferenceService/ModelReady
      runs: nothing
    # This stream is silent while the health of the server does not change.
    - name: permit-grpc-health-watch
      action: permit
      methods: [POST]
      paths: [/grpc.health.v1.Health/Watch]
      runs: nothing
      streamTimeout: 24h
  model:
    maxBytes: 64KiB
    sources:
      - {path: "/v1/models/{model}:*"}
      - {path: "/v2/models/{model}/**"}
      - {body: model}
      - {grpc: /inference.GRPCInferenceService/ModelInfer, field: "1"}
    anyContentType: true
  tools: none
