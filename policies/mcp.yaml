# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# An MCP server with the transport "Streamable HTTP" (revision 2025-03-26 to 2026-07-28). Its
# endpoint /mcp accepts POST for messages. Before revision 2026-07-28, it also accepts GET for a
# stream, and DELETE to end a session. The endpoints of the older transport (/sse, /messages) have
# no route.
#
# The gate reads the method and the tool from each message, and never records the arguments. To
# permit only some tools, add a list such as `budgets: {tools: [search, fetch]}`.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: mcp}
spec:
  failurePolicy: Fail
  variables:
    - name: origin
      expression: "'origin' in request.headers ? request.headers['origin'] : ''"
    - name: session
      expression: "'mcp-session-id' in request.headers ? request.headers['mcp-session-id'] : ''"
  rules:
    - name: permit-message
      action: permit
      methods: [POST]
      paths: [/mcp, /mcp/]
      inFlight: cut
    # With this header, a client resumes a stream, which can contain the result of any tool.
    - name: permit-resumption
      action: permit
      methods: [GET]
      paths: [/mcp, /mcp/]
      inFlight: cut
      matchConditions:
        - {name: resumes, expression: "'last-event-id' in request.headers"}
      runs: stored-output
      streamTimeout: 24h
    # Clients also ask a server without sessions for a stream, and expect its own answer.
    - name: permit-stream
      action: permit
      methods: [GET]
      paths: [/mcp, /mcp/]
      inFlight: cut
      runs: nothing
      # This stream is silent while the server has no notifications.
      streamTimeout: 24h
    - name: permit-end
      action: permit
      methods: [DELETE]
      paths: [/mcp, /mcp/]
      validations:
        - name: end-of-a-session
          expression: variables.session != ''
          message: mcp-session-id says which session ends
      runs: nothing
    # Clients read here which authorization server to use.
    - name: permit-discovery
      action: permit
      methods: [GET]
      paths:
        - /.well-known/oauth-protected-resource
        - /.well-known/oauth-protected-resource/mcp
        - /.well-known/oauth-protected-resource/mcp/
      runs: nothing
    # A CORS preflight passes only if the validation known-origin accepts its origin.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths:
        - /mcp
        - /mcp/
        - /.well-known/oauth-protected-resource
        - /.well-known/oauth-protected-resource/mcp
        - /.well-known/oauth-protected-resource/mcp/
      runs: nothing
  validations:
    # Prevents DNS rebinding: web pages that reach this server under a name of their own. Clients
    # other than browsers send no Origin header. Like the SDK's server, this policy accepts pages on
    # the user's own machine. Add the origins of your own pages to the first list.
    - name: known-origin
      expression: |-
        !('origin' in request.headers)
          || variables.origin in ['https://assistant.example.com']
          || !variables.origin.contains(',') && ['http://localhost', 'http://127.0.0.1', 'http://[::1]']
            .exists(site, variables.origin == site || variables.origin.startsWith(site + ':'))
      message: not from this origin
    - name: known-revision
      expression: |-
        !('mcp-protocol-version' in request.headers)
          || request.headers['mcp-protocol-version'] in
            ['2024-11-05', '2025-03-26', '2025-06-18', '2025-11-25', '2026-07-28']
      message: mcp-protocol-version is not known here
    # Several headers of one name are joined by commas. The server might use one of the sessions,
    # and its log another.
    - name: one-session
      expression: "!variables.session.contains(',') && size(variables.session) <= 128"
      message: mcp-session-id must be there once, with at most 128 characters
  # The session id is not recorded, because anybody who knows it can use the session.
  auditAnnotations:
    - {key: agent, valueExpression: request.agent}
    - key: revision
      valueExpression: "'mcp-protocol-version' in request.headers ? request.headers['mcp-protocol-version'] : ''"
  model: none
  tools: {from: jsonrpc, maxBytes: 64KiB}
