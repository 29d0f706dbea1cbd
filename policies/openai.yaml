# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# Any service with an OpenAI-compatible API, such as vLLM.
#
# Requests that no rule permits are denied anyway. The deny rules give these denials a name. They
# also ensure that a permit rule added below them cannot permit an administrative route by accident.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: openai}
spec:
  failurePolicy: Fail
  rules:
    # Administrative routes, with all methods.
    - name: deny-lora
      action: deny
      paths: [/v1/load_lora_adapter, /v1/unload_lora_adapter]
    - name: deny-sleep
      action: deny
      paths: [/sleep, /wake_up, /is_sleeping, /pause, /resume, /is_paused]
    - name: deny-cache
      action: deny
      paths: [/reset_prefix_cache, /reset_mm_cache, /reset_encoder_cache]
    - name: deny-profiler
      action: deny
      paths: [/start_profile, /stop_profile]
    - name: deny-internals
      action: deny
      paths:
        - /server_info
        - /collective_rpc
        - /update_weights
        - /init_weight_transfer_engine
        - /scale_elastic_ep
        - /is_scaling_elastic_ep
    - name: deny-api-docs
      action: deny
      paths: [/docs, /docs/**, /redoc, /openapi.json]

    - name: permit-inference
      action: permit
      methods: [POST]
      paths:
        - /v1/chat/completions
        - /v1/completions
        - /v1/embeddings
        - /v1/responses
        - /v1/responses/compact
        - /v1/responses/input_tokens
        - /v1/messages
        - /v1/messages/count_tokens
        - /v1/decisions
        - /v1/systemone
        - /v1/moderations
        - /v1/images/*
        - /v1/score
        - /v1/rerank
        - /v1/audio/*
      inFlight: cut
    - name: permit-realtime
      action: permit
      methods: [GET]
      paths: [/v1/realtime, /v1/responses]
      headers: [{name: upgrade, value: websocket}]
      inFlight: cut
    - name: permit-responses
      action: permit
      methods: [GET]
      paths: [/v1/responses/*, /v1/responses/*/input_items]
      runs: stored-output
    - name: permit-cancel
      action: permit
      methods: [POST]
      paths: [/v1/responses/*/cancel]
      runs: nothing
    - name: permit-models
      action: permit
      methods: [GET, HEAD]
      paths: [/v1/models, /v1/models/**]
      runs: nothing
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/v1/**]
      runs: nothing
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
      # Some tools run a model of their own, for example to make images.
      - {body: tools.*.model, means: further}
      # These are not part of OpenAI's API, but some servers choose models or adapters by them.
      - {query: model, means: further}
      - {body: fallbacks, means: further}
      - {body: lora_path, means: further}
    separator: ","
  tools: none
