# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# TensorFlow Serving: inference, status and metadata, through its REST API and over gRPC.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: tensorflow-serving}
spec:
  failurePolicy: Fail
  rules:
    # The last segment ends with :predict, :classify or :regress.
    - name: permit-inference
      action: permit
      methods: [POST]
      paths: [/v1/models/*, /v1/models/*/versions/*, /v1/models/*/labels/*]
      inFlight: cut
    - name: permit-metadata
      action: permit
      methods: [GET]
      paths: [/v1/models/**]
      runs: nothing

    # gRPC. Clients have their own copy of the API, so only tools such as grpcurl need reflection.
    - name: deny-grpc-reflection
      action: deny
      paths:
        - /grpc.reflection.v1.ServerReflection/ServerReflectionInfo
        - /grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo
    - name: deny-grpc-administration
      action: deny
      paths: [/tensorflow.serving.ModelService/HandleReloadConfigRequest]
    - name: permit-grpc-inference
      action: permit
      methods: [POST]
      paths:
        - /tensorflow.serving.PredictionService/Predict
        - /tensorflow.serving.PredictionService/Classify
        - /tensorflow.serving.PredictionService/Regress
        - /tensorflow.serving.PredictionService/MultiInference
      inFlight: cut
    - name: permit-grpc-metadata
      action: permit
      methods: [POST]
      paths:
        - /tensorflow.serving.PredictionService/GetModelMetadata
        - /tensorflow.serving.ModelService/GetModelStatus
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
      - {path: "/v1/models/{model}/**"}
      - {grpc: /tensorflow.serving.PredictionService/Predict, field: "1.1"}
      - {grpc: /tensorflow.serving.PredictionService/Classify, field: "1.1"}
      - {grpc: /tensorflow.serving.PredictionService/Regress, field: "1.1"}
      - {grpc: /tensorflow.serving.PredictionService/MultiInference, field: "1.*.1.1"}
  tools: none
