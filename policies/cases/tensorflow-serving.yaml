# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: tensorflow-serving}
spec:
  policies: [../tensorflow-serving.yaml]
  routes: ../tensorflow-serving.routes.yaml
  defaults: {request: {method: POST, path: "/v1/models/iris:predict"}}
  cases:
    - {name: inference, expect: {decision: permit, rule: permit-inference, route: model}}
    - {name: inference without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: the halted model, given: {request: {path: "/v1/models/big:predict"}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: a label of the halted model, given: {request: {path: "/v1/models/big/labels/stable:classify"}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
    - {name: metadata during a halt, given: {request: {method: GET, path: /v1/models/big/metadata}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-metadata}}

    # gRPC.
    - {name: gRPC inference, given: {request: {grpc: {method: /tensorflow.serving.PredictionService/Predict}}}, expect: {decision: permit, rule: permit-grpc-inference, route: grpc}}
    - {name: a watch of the health during a halt, given: {request: {grpc: {method: /grpc.health.v1.Health/Watch}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-health-watch}}
    - {name: gRPC inference without a lease, given: {request: {grpc: {method: /tensorflow.serving.PredictionService/Predict}}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: gRPC health without a lease, given: {request: {grpc: {method: /grpc.health.v1.Health/Check}}, lease: none}, expect: {decision: exempt}}
    - {name: gRPC administration, given: {request: {grpc: {method: /tensorflow.serving.ModelService/HandleReloadConfigRequest}}}, expect: {decision: deny, rule: deny-grpc-administration}}
    - {name: gRPC reflection, given: {request: {grpc: {method: /grpc.reflection.v1.ServerReflection/ServerReflectionInfo}}}, expect: {decision: deny, rule: deny-grpc-reflection}}
    - {name: gRPC metadata during a halt, given: {request: {grpc: {method: /tensorflow.serving.ModelService/GetModelStatus}}, halts: ["model:big"]}, expect: {decision: permit, rule: permit-grpc-metadata}}
    - {name: gRPC inference by the halted model, given: {request: {grpc: {method: /tensorflow.serving.PredictionService/Predict, fields: {"1.1": big}}}, halts: ["model:big"]}, expect: {decision: deny, reason: EG902}}
  # Each operation is a test case.
  servers:
    - name: TensorFlow Serving
      version: "2.21.0"
      checked: source
      source: the wheel tensorflow-serving-api on PyPI, and the patterns of http_rest_api_util.cc in its repository
      permitted:
        - GET /v1/models/{model}
        - GET /v1/models/{model}/metadata
        - POST /v1/models/{model}:predict
        - POST /v1/models/{model}:classify
        - POST /v1/models/{model}:regress
        - GET /v1/models/{model}/versions/{version}
        - GET /v1/models/{model}/versions/{version}/metadata
        - POST /v1/models/{model}/versions/{version}:predict
        - POST /v1/models/{model}/versions/{version}:classify
        - POST /v1/models/{model}/versions/{version}:regress
        - GET /v1/models/{model}/labels/{label}
        - GET /v1/models/{model}/labels/{label}/metadata
        - POST /v1/models/{model}/labels/{label}:predict
        - POST /v1/models/{model}/labels/{label}:classify
        - POST /v1/models/{model}/labels/{label}:regress
        - GRPC /tensorflow.serving.PredictionService/Predict
        - GRPC /tensorflow.serving.PredictionService/Classify
        - GRPC /tensorflow.serving.PredictionService/Regress
        - GRPC /tensorflow.serving.PredictionService/MultiInference
        - GRPC /tensorflow.serving.PredictionService/GetModelMetadata
        - GRPC /tensorflow.serving.ModelService/GetModelStatus
        - GRPC /grpc.health.v1.Health/Check
      leftOut:
        - reason: Changes which models are served.
          operations:
            - GRPC /tensorflow.serving.ModelService/HandleReloadConfigRequest
