# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: kserve-v2}
spec:
  policies: [../kserve-v2.yaml]
  routes: ../kserve-v2.routes.yaml
  defaults: {request: {method: POST, path: /v2/models/resnet/infer}, lease: live}
  cases:
    - {name: infer, expect: {decision: permit, rule: permit-inference, route: model}}
    - {name: infer by version, given: {request: {path: /v2/models/resnet/versions/3/infer}}, expect: {decision: permit, rule: permit-inference}}
    - {name: infer a stream, given: {request: {path: /v2/models/resnet/infer_stream}}, expect: {decision: permit, rule: permit-inference}}
    - {name: generate, given: {request: {path: /v2/models/llama/generate}}, expect: {decision: permit, rule: permit-inference}}
    - {name: generate a stream, given: {request: {path: /v2/models/llama/versions/1/generate_stream}}, expect: {decision: permit, rule: permit-inference}}
    - {name: list of models, given: {request: {method: GET, path: /v2/models}}, expect: {decision: permit, rule: permit-server-metadata}}
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /v2/models/resnet/infer, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}
    - {name: server metadata, given: {request: {method: GET, path: /v2}}, expect: {decision: permit, rule: permit-server-metadata}}
    - {name: model metadata, given: {request: {method: GET, path: /v2/models/resnet}}, expect: {decision: permit, rule: permit-model-metadata}}
    - {name: metadata by version, given: {request: {method: GET, path: /v2/models/resnet/versions/3}}, expect: {decision: permit, rule: permit-model-metadata}}
    - {name: model ready, given: {request: {method: GET, path: /v2/models/resnet/ready}}, expect: {decision: permit, rule: permit-model-ready}}
    - {name: model ready by version, given: {request: {method: GET, path: /v2/models/resnet/versions/3/ready}}, expect: {decision: permit, rule: permit-model-ready}}

    - {name: load a model, given: {request: {path: /v2/repository/models/resnet/load}}, expect: {decision: deny, reason: EG204, rule: deny-repository}}
    - {name: unload a model, given: {request: {path: /v2/repository/models/resnet/unload}}, expect: {decision: deny, rule: deny-repository}}
    - {name: index of the repository, given: {request: {path: /v2/repository/index}}, expect: {decision: deny, rule: deny-repository}}
    - {name: register shared memory, given: {request: {path: /v2/systemsharedmemory/region/x/register}}, expect: {decision: deny, rule: deny-shared-memory}}
    - {name: trace settings, given: {request: {path: /v2/models/resnet/trace/setting}}, expect: {decision: deny, rule: deny-settings}}
    - {name: a model named repository, given: {request: {path: /v2/models/repository/infer}}, expect: {decision: permit, rule: permit-inference}}
    - {name: infer by GET, given: {request: {method: GET}}, expect: {decision: deny, reason: EG204}}
    - {name: metadata by POST, given: {request: {path: /v2}}, expect: {decision: deny, reason: EG204}}
    - {name: outside of v2, given: {request: {path: /v1/models/resnet:predict}}, expect: {decision: deny, reason: EG302}}

    - {name: attack by an empty model name, given: {request: {path: /v2/models//infer}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a dot segment, given: {request: {path: /v2/models/../repository/models/x/load}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by a dot segment as model name, given: {request: {path: /v2/models/../infer}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by an encoded slash in the model name, given: {request: {path: "/v2/models/..%2Frepository/infer"}}, expect: {decision: deny, reason: EG302}}
    - {name: attack by an encoded letter, given: {request: {path: /v2/repositor%79/index}}, expect: {decision: deny, reason: EG302}}

    - {name: live without a lease, given: {request: {method: GET, path: /v2/health/live}, lease: none}, expect: {decision: exempt}}
    - {name: ready without a lease, given: {request: {method: GET, path: /v2/health/ready}, lease: none}, expect: {decision: exempt}}
    - {name: metrics without a lease, given: {request: {method: GET, path: /metrics}, lease: none}, expect: {decision: exempt}}
    - {name: health by POST, given: {request: {path: /v2/health/live}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: attack on health by a trailing slash, given: {request: {method: GET, path: /v2/health/live/}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: model ready is governed, given: {request: {method: GET, path: /v2/models/resnet/ready}, lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: infer without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}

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
