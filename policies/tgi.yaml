# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# Text Generation Inference: its own API and the OpenAI-compatible one.
#
# The API key of the server does not protect /chat_tokenize.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: tgi}
spec:
  failurePolicy: Fail
  rules:
    - name: deny-api-docs
      action: deny
      paths: [/docs, /docs/**, /api-doc/**]
    # Other routes to the same inference, for two cloud platforms. They are denied, so that the
    # rules below see all inference requests.
    - name: deny-side-doors
      action: deny
      methods: [POST]
      paths: [/invocations, /vertex]

    # The clients huggingface_hub and text-generation send their requests to /.
    - name: permit-generation
      action: permit
      methods: [POST]
      paths: [/, /generate, /generate_stream, /v1/chat/completions, /v1/completions]
      inFlight: cut
      validations:
        # With less time left, the response might be cut off before its first token.
        - name: lease-lasts
          expression: lease.remaining > duration('250ms')
          message: this gate is about to close; try another instance
        # Queries are not recorded, and these routes need none.
        - name: no-query
          expression: request.query == ''
          message: these routes take no query
    - name: permit-tokens
      action: permit
      methods: [POST]
      paths: [/tokenize, /chat_tokenize]
      runs: nothing
    - name: permit-model
      action: permit
      methods: [GET, HEAD]
      paths: [/info, /v1/models]
      runs: nothing
    # This health check runs the model while the server counts as unhealthy.
    - name: permit-probe
      action: permit
      methods: [GET, HEAD]
      paths: [/]
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/, /generate, /generate_stream, /tokenize, /chat_tokenize, /info, /v1/**]
      runs: nothing
  auditAnnotations:
    - {key: agent, valueExpression: request.agent}
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
      - {body: parameters.adapter_id, means: further}
    # The server runs its model under any name, so the route table has to name the model.
    onlyListed: true
  tools: none
