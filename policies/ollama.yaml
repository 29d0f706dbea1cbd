# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# Ollama: inference through its own API and those of OpenAI and Anthropic, and the list of models.
#
# Ollama has no authentication, so anybody who reaches its port could replace its models. This
# policy denies all changes of models; pull them when you build the image or the volume.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: ollama}
spec:
  failurePolicy: Fail
  variables:
    - name: origin
      expression: "'origin' in request.headers ? request.headers['origin'] : ''"
  rules:
    - name: deny-model-changes
      action: deny
      paths: [/api/create, /api/copy, /api/delete, /api/pull, /api/push, /api/blobs/**]
    # These routes use the server's account at ollama.com, or send requests to other servers.
    - name: deny-cloud
      action: deny
      paths:
        - /api/me
        - /api/signout
        - /api/balance
        - /api/usage
        - /api/user/**
        - /api/experimental/**
        - /api/codex/**

    - name: permit-inference
      action: permit
      methods: [POST]
      paths:
        - /api/generate
        - /api/chat
        - /api/embed
        - /api/embeddings
        - /v1/chat/completions
        - /v1/completions
        - /v1/embeddings
        - /v1/responses
        - /v1/responses/compact
        - /v1/messages
        - /v1/systemone
        - /v1/audio/transcriptions
      inFlight: cut
      validations:
        # With less time left, the response might be cut off before its first token.
        - name: lease-lasts
          expression: lease.remaining > duration('250ms')
          message: this gate is about to close; try another instance
    - name: permit-model
      action: permit
      methods: [POST]
      paths: [/api/show]
      runs: nothing
    - name: permit-models
      action: permit
      methods: [GET, HEAD]
      paths: [/api/tags, /api/ps, /v1/models, /v1/models/*]
      runs: nothing
    # A CORS preflight passes only if the validation no-web-pages accepts its origin.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/api/*, /v1/**]
      runs: nothing
  validations:
    # Browsers mark most requests of web pages with the header Origin or Sec-Fetch-Site. Like Ollama,
    # this policy accepts desktop applications and pages on the user's own machine. To admit another
    # page, add its origin to the second list, and set OLLAMA_ORIGINS. Several headers of one name
    # are joined by commas.
    - name: no-web-pages
      expression: |-
        'origin' in request.headers
          ? !variables.origin.contains(',') && (
              ['app://', 'file://', 'tauri://', 'vscode-file://', 'vscode-webview://']
                .exists(scheme, variables.origin.startsWith(scheme))
              || ['http://localhost', 'https://localhost', 'http://127.0.0.1', 'https://127.0.0.1']
                .exists(site, variables.origin == site || variables.origin.startsWith(site + ':')))
          : !('sec-fetch-site' in request.headers) || request.headers['sec-fetch-site'] == 'none'
      message: not from this web page; add its origin to the validation no-web-pages
    # Prevents DNS rebinding: a page that reaches this port under a public name of its own can send
    # GET requests without the headers above. Addresses end with a digit or have no dot. Add the
    # ends of your own host names to the first list.
    - name: local-host
      expression: |-
        ['.localhost', '.local', '.internal', '.svc'].exists(end, request.host.endsWith(end))
          || ['0', '1', '2', '3', '4', '5', '6', '7', '8', '9'].exists(end, request.host.endsWith(end))
          || !request.host.contains('.')
      message: not under this host name; add it to the validation local-host
  auditAnnotations:
    - {key: agent, valueExpression: request.agent}
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
      # For transcriptions, Ollama prefers the query to the field of the form.
      - {query: model}
    anyContentType: true
    spelling:
      ignoreCase: true
      prefixes: [registry.ollama.ai/, library/]
      suffixes: [":local", ":latest"]
  tools: none
