# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# SGLang: inference through its own API and those of OpenAI, Anthropic and Ollama.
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
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
      - {body: lora_path, means: further}
    # A request chooses an adapter with the name BASE:ADAPTER.
    separator: ":"
    # SGLang runs its model under any name, so the route table has to name the model.
    onlyListed: true
  tools: none
