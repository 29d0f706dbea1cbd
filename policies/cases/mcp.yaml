# yaml-language-server: $schema=../schemas/gatepolicytest.v1alpha1.json
apiVersion: epochgate.io/v1alpha1
kind: GatePolicyTest
metadata: {name: mcp}
spec:
  policies: [../mcp.yaml]
  routes: ../mcp.routes.yaml
  defaults:
    request:
      method: POST
      path: /mcp
      headers:
        - {name: Accept, value: "application/json, text/event-stream"}
        - {name: Mcp-Session-Id, value: 1868a90c-8f5a-4c3e}
      agent: planner
  cases:
    - {name: initialize, given: {request: {headers: [{name: Accept, value: "application/json, text/event-stream"}]}}, expect: {decision: permit, rule: permit-message, route: mcp}}
    - name: call a tool
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: Mcp-Session-Id, value: 1868a90c-8f5a-4c3e}
            - {name: MCP-Protocol-Version, value: "2025-06-18"}
      expect: {decision: permit, rule: permit-message}
    - name: call a tool in the revision without sessions
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: MCP-Protocol-Version, value: "2026-07-28"}
            - {name: Mcp-Method, value: tools/call}
            - {name: Mcp-Name, value: add}
      expect: {decision: permit, rule: permit-message}
    - name: open a stream
      given:
        request:
          method: GET
          headers: [{name: Accept, value: text/event-stream}, {name: Mcp-Session-Id, value: 1868a90c-8f5a-4c3e}]
      expect: {decision: permit, rule: permit-stream}
    - name: end a session
      given: {request: {method: DELETE, headers: [{name: Mcp-Session-Id, value: 1868a90c-8f5a-4c3e}]}}
      expect: {decision: permit, rule: permit-end}
    - {name: who authorizes, given: {request: {method: GET, path: /.well-known/oauth-protected-resource/mcp}}, expect: {decision: permit, rule: permit-discovery, route: discovery}}
    - name: a page that may
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: Origin, value: "https://assistant.example.com"}
      expect: {decision: permit, rule: permit-message}

    - name: attack by a page
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: Origin, value: "https://evil.example"}
      expect: {decision: deny, reason: EG204, clause: known-origin, message: not from this origin}
    - name: attack by a page without an origin
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: Origin, value: "null"}
      expect: {decision: deny, clause: known-origin}
    - name: attack by an empty origin
      given:
        request:
          headers: [{name: Accept, value: "application/json, text/event-stream"}, {name: Origin, value: ""}]
      expect: {decision: deny, clause: known-origin}
    - name: attack by two origins
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: Origin, value: "https://assistant.example.com"}
            - {name: Origin, value: "https://evil.example"}
      expect: {decision: deny, clause: known-origin}
    - name: a revision of another time
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: MCP-Protocol-Version, value: "1900-01-01"}
      expect: {decision: deny, clause: known-revision, message: mcp-protocol-version is not known here}
    - name: attack by two sessions
      given:
        request:
          headers:
            - {name: Accept, value: "application/json, text/event-stream"}
            - {name: Mcp-Session-Id, value: mine}
            - {name: Mcp-Session-Id, value: yours}
      expect: {decision: deny, clause: one-session}
    - {name: the server judges the header Accept, given: {request: {headers: [{name: Accept, value: "*/*"}]}}, expect: {decision: permit}}
    - {name: a stream of no session, given: {request: {method: GET, headers: [{name: Accept, value: text/event-stream}]}}, expect: {decision: permit, rule: permit-stream}}
    - {name: end of no session, given: {request: {method: DELETE, headers: []}}, expect: {decision: deny, clause: end-of-a-session}}
    - {name: by PUT, given: {request: {method: PUT}}, expect: {decision: deny, reason: EG204}}
    - {name: the transport before, given: {request: {method: GET, path: /sse}}, expect: {decision: deny, reason: EG302}}
    - {name: a server that is mounted in an application, given: {request: {path: /mcp/}}, expect: {decision: permit, rule: permit-message}}
    - {name: a page on the same machine, given: {request: {headers: [{name: Origin, value: "http://localhost:6274"}]}}, expect: {decision: permit}}
    - {name: attack by a name that begins like a local one, given: {request: {headers: [{name: Origin, value: "http://localhost.evil.example"}]}}, expect: {decision: deny, clause: known-origin}}
    - {name: attack by a second origin after a local one, given: {request: {headers: [{name: Origin, value: "http://localhost:1"}, {name: Origin, value: "https://evil.example"}]}}, expect: {decision: deny, clause: known-origin}}
    - {name: call a tool without a lease, given: {lease: none}, expect: {decision: deny, reason: EG905}}
    - {name: a CORS preflight, given: {request: {method: OPTIONS, path: /mcp, headers: [{name: Origin, value: "https://assistant.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: permit, rule: permit-preflight}}
    - {name: a CORS preflight of another page, given: {request: {method: OPTIONS, path: /mcp, headers: [{name: Origin, value: "https://chat.example.com"}, {name: Access-Control-Request-Method, value: POST}]}}, expect: {decision: deny, clause: known-origin}}

    # Halts of one model or tool.
    - {name: the halted tool, given: {request: {body: {jsonrpc: "2.0", id: 1, method: tools/call, params: {name: wipe}}}, halts: ["tool:wipe"]}, expect: {decision: deny, reason: EG902}}
    - {name: a resumed stream during a halt, given: {request: {method: GET, headers: [{name: Last-Event-ID, value: "7"}]}, halts: ["tool:wipe"]}, expect: {decision: deny, reason: EG902}}
    - {name: a resumed stream, given: {request: {method: GET, headers: [{name: Last-Event-ID, value: "7"}]}}, expect: {decision: permit, rule: permit-resumption}}
    - {name: another tool, given: {request: {body: {jsonrpc: "2.0", id: 1, method: tools/call, params: {name: search}}}, halts: ["tool:wipe"]}, expect: {decision: permit}}
    - {name: a tool during the halt of a model, given: {request: {body: {jsonrpc: "2.0", id: 1, method: tools/call, params: {name: wipe}}}, halts: ["model:big"]}, expect: {decision: permit}}
  # Each operation is a test case. `policy test --openapi FILE` compares them with your server.
  servers:
    - name: MCP SDK for Python
      version: "2.4.1"
      checked: running
      source: mcp/server in the wheel on PyPI
      permitted:
        - GET,POST,DELETE /mcp
        - GET,OPTIONS /.well-known/oauth-protected-resource/mcp
      leftOut:
        - reason: The transport of revision 2024-11-05.
          operations:
            - GET /sse
            - POST /messages/
        - reason: The optional authorization server. Give it a service of its own.
          operations:
            - GET /.well-known/oauth-authorization-server
            - GET,POST /authorize
            - POST /token
            - POST /register
            - POST /revoke
