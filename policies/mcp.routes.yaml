# yaml-language-server: $schema=schemas/routetable.v1alpha1.json
# MCP defines no health endpoint. If your server has one, add it under `exempt`.
apiVersion: epochgate.io/v1alpha1
kind: RouteTable
metadata: {name: mcp}
spec:
  upstreams:
    tools: "127.0.0.1:8000"
  routes:
    - {name: mcp, paths: [/mcp, /mcp/], upstream: tools}
    - name: discovery
      paths:
        - /.well-known/oauth-protected-resource
        - /.well-known/oauth-protected-resource/mcp
        - /.well-known/oauth-protected-resource/mcp/
      upstream: tools
  # A trusted proxy must set these headers, and remove them from the requests of clients.
  attributes: {agent: x-agent, tenant: x-tenant}
