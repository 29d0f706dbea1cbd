# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# MLServer: inference and metadata through the Open Inference Protocol, over HTTP and gRPC.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: mlserver}
spec:
  failurePolicy: Fail
  rules:
    # The deny rules come first, so that no permit rule below them can permit these routes.
    - name: deny-repository
      action: deny
      paths: [/v2/repository/**]
    - name: deny-api-docs
      action: deny
      paths:
        - /v2/docs
        - /v2/docs/**
        - /v2/models/*/docs
        - /v2/models/*/versions/*/docs
        - /v2/models/*/docs/**
        - /v2/models/*/versions/*/docs/**

    - name: permit-inference
      action: permit
      methods: [POST]
      paths:
        - /v2/models/*/infer
        - /v2/models/*/versions/*/infer
        - /v2/models/*/infer_stream
        - /v2/models/*/versions/*/infer_stream
        - /v2/models/*/generate
        - /v2/models/*/versions/*/generate
        - /v2/models/*/generate_stream
        - /v2/models/*/versions/*/generate_stream
      inFlight: cut
    - name: permit-metadata
      action: permit
      methods: [GET, HEAD]
      paths:
        - /v2
        - /v2/models/*
        - /v2/models/*/versions/*
        - /v2/models/*/ready
        - /v2/models/*/versions/*/ready
      runs: nothing
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/v2, /v2/models/**]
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
        - /inference.model_repository.ModelRepositoryService/*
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
      - {path: "/v2/models/{model}/**"}
      - {grpc: /inference.GRPCInferenceService/ModelInfer, field: "1"}
      - {grpc: /inference.GRPCInferenceService/ModelStreamInfer, field: "1"}
  tools: none
