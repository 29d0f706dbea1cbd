# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# llama-server of llama.cpp: inference through its own API and those of OpenAI and Anthropic.
#
# The pages of its web interface are not permitted.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: llama-cpp}
spec:
  failurePolicy: Fail
  rules:
    # The deny rules come first, so that no permit rule below them can permit these routes.
    # With these two, clients could run commands on the server or send requests from it.
    - name: deny-tools
      action: deny
      paths: [/tools, /cors-proxy]
    - name: deny-model-changes
      action: deny
      methods: [POST, DELETE]
      paths: [/models, /models/*, /lora-adapters, /props]
    # Slots hold the prompts of other clients, and can be saved to files.
    - name: deny-slots
      action: deny
      paths: [/slots, /slots/*]

    - name: permit-inference
      action: permit
      methods: [POST]
      paths:
        - /completion
        - /completions
        - /v1/completions
        - /chat/completions
        - /v1/chat/completions
        - /v1/chat/completions/control
        - /responses
        - /v1/responses
        - /v1/messages
        - /v1/systemone
        - /infill
        - /embedding
        - /embeddings
        - /v1/embeddings
        - /rerank
        - /reranking
        - /v1/rerank
        - /v1/reranking
        - /audio/transcriptions
        - /v1/audio/transcriptions
        - /tts
        - /audio/speech
        - /v1/audio/speech
      inFlight: cut
    - name: permit-cancel
      action: permit
      methods: [DELETE]
      paths: [/v1/stream]
      runs: nothing
    - name: permit-resumption
      action: permit
      methods: [GET, POST, DELETE]
      paths: [/v1/stream, /v1/streams/lookup]
      inFlight: cut
      runs: stored-output
    # A server with several models starts the one that these requests name, so halts apply to them.
    - name: permit-tokens
      action: permit
      methods: [POST]
      paths:
        - /tokenize
        - /detokenize
        - /apply-template
        - /chat/completions/input_tokens
        - /v1/chat/completions/input_tokens
        - /responses/input_tokens
        - /v1/responses/input_tokens
        - /v1/messages/count_tokens
    - name: permit-models
      action: permit
      methods: [GET, HEAD]
      paths: [/models, /v1/models, /props]
      runs: nothing
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/**]
      runs: nothing
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
    anyContentType: true
    # A server with one model runs it under any name, so the route table has to name the models.
    onlyListed: true
  tools: none
