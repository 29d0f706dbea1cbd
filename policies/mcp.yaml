# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# An MCP server with the transport "Streamable HTTP" (revision 2025-03-26 to 2026-07-28). Its
# endpoint /mcp accepts POST for messages. Before revision 2026-07-28, it also accepts GET for a
# stream, and DELETE to end a session. The endpoints of the older transport (/sse, /messages) have
# no route.
#
# The policy does not read the body of a message, which names the tool and its arguments.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: mcp}
spec:
  failurePolicy: Fail
  variables:
    - name: accept
      expression: "'accept' in request.headers ? request.headers['accept'] : ''"
    - name: session
      expression: "'mcp-session-id' in request.headers ? request.headers['mcp-session-id'] : ''"
  rules:
    - name: permit-message
      action: permit
      methods: [POST]
      paths: [/mcp]
      inFlight: cut
      validations:
        # The specification requires this header from every client.
        - name: accepts-both
          expression: variables.accept.contains('application/json') && variables.accept.contains('text/event-stream')
          message: accept must list application/json and text/event-stream
    # Clients also ask a server without sessions for a stream, and expect its own answer.
    - name: permit-stream
      action: permit
      methods: [GET]
      paths: [/mcp]
      inFlight: cut
      validations:
        - name: accepts-events
          expression: variables.accept.contains('text/event-stream')
          message: accept must list text/event-stream
    - name: permit-end
      action: permit
      methods: [DELETE]
      paths: [/mcp]
      validations:
        - name: end-of-a-session
          expression: variables.session != ''
          message: mcp-session-id says which session ends
    # Clients read here which authorization server to use.
    - name: permit-discovery
      action: permit
      methods: [GET]
      paths: [/.well-known/oauth-protected-resource, /.well-known/oauth-protected-resource/mcp]
    # A CORS preflight passes only if the validation known-origin accepts its origin.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths:
        - /mcp
        - /.well-known/oauth-protected-resource
        - /.well-known/oauth-protected-resource/mcp
  validations:
    # Prevents DNS rebinding: web pages that reach this server under a name of their own. Clients
    # other than browsers send no Origin header. Add the origins of your own pages here.
    - name: known-origin
      expression: |-
        !('origin' in request.headers)
          || request.headers['origin'] in ['https://assistant.example.com']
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
